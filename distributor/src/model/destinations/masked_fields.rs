//! Hides values of a payload from a destination.
//!
//! A path such as `data.items.price` names fields, and applies to each item of a list on its way. `*` stands for every field or
//! item, and a number for one item.

use api_common::checks::check_texts;
use distributor_api::subscription::ReportType;
use error::{Error, Result};
use expr::Json;

/// What a receiver gets instead of the value.
pub(crate) const MASK: &str = "********";
/// How every path begins.
pub(crate) const ROOT: &str = "data.";

/// Rejects paths that would mask nothing although their author expects them to.
pub(crate) fn check(field: &str, paths: &[String]) -> Result<()> {
    check_texts(field, paths)?;
    let is_name = |name: &str| {
        name == "*" || !(name.is_empty() || name.contains(['*', '[', ']']) || name.trim_matches(' ') != name)
    };
    let is_path = |path: &String| path.strip_prefix(ROOT).is_some_and(|rest| rest.split('.').all(is_name));
    match paths.iter().enumerate().find(|(_, path)| !is_path(path)) {
        None => Ok(()),
        Some((index, path)) => Err(Error::invalid(
            format!("{field}[{index}]"),
            format!("{path:?}; expected `data` and names or * after dots, such as data.items.price, also for lists"),
        )),
    }
}

/// Why a valid path probably masks nothing. It is no error, because a field can have any name.
pub(crate) fn warning(path: &str) -> Option<String> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '.' | '_' | '-');
    let has_second_root = path.match_indices(ROOT).any(|(at, _)| path[..at].ends_with(is_separator));
    let is_invisible =
        |letter: char| (letter.is_whitespace() && letter != ' ') || matches!(letter, '\u{200B}' | '\u{FEFF}');
    let issue = if has_second_root || path.contains([',', ';', '|']) {
        r#"is read as one path, so the fields that it lists are not masked; give each path its own string, as in ["data.a", "data.b"]"#
    } else if path.contains(is_invisible) {
        "has an invisible character, and masks only a field whose name has it too"
    } else {
        return None;
    };
    Some(format!("{path:?} {issue}"))
}

/// Adds the paths at which our own messages of the type `kind` repeat masked fields. A sentence that may quote one is masked whole.
pub(crate) fn with_copies(paths: &[String], kind: &str) -> Vec<String> {
    const DETAIL: &str = "assignment_request.detail";
    let (mut all, report) = (paths.to_vec(), ReportType::from_name(kind));
    let family = kind.split('_').next().unwrap_or_default();
    for field in paths.iter().filter_map(|path| path.strip_prefix(ROOT)) {
        let top = field.split('.').next().unwrap_or(field);
        let copies: &[&str] = match (report, family, field) {
            (Some(ReportType::Risk), _, "drone_id") => &["lost_drones.*"],
            (Some(ReportType::Risk), ..) => &[&format!("orders.*.{field}")],
            (Some(ReportType::Collected), ..) => &[&format!("events.*.{field}")],
            (Some(ReportType::Compliance), _, "tenant") => &["entries.tenant"],
            (Some(ReportType::Performance), _, "tenant") => &["tenants"],
            (_, "delivery", "drone_id") => {
                &["history.drone_id", "assignment_request.drone_id", "assignment_request.releasing", DETAIL]
            }
            (_, "delivery", _) if field.ends_with(".drone_id") => &[DETAIL],
            // The alert of a lost parcel has the id of its order.
            (_, "alert", "id" | "delivery_id") if matches!(kind, "alert_parcel_lost" | "alert_ended") => {
                &["id", "delivery_id", "message"]
            }
            (_, "alert", _) if ["drone_id", "delivery_id", "position", "no_fly_zone", "detail"].contains(&top) => {
                &["message"]
            }
            (_, "destination", "delivery_health" | "delivery_health.last_error") => &["message"],
            _ => &[],
        };
        all.extend(copies.iter().map(|copy| format!("{ROOT}{copy}")));
    }
    all
}

/// Replaces the warnings of a report's filter, which can quote any field of an order.
pub(crate) fn hide_quotes(report: &mut Json) {
    let warnings = report.as_object_mut().and_then(|fields| fields.get_mut("warnings")?.as_array_mut());
    for warning in warnings.into_iter().flatten() {
        if warning.as_str().is_some_and(|text| text.starts_with("when")) {
            *warning =
                "the condition `when` has a warning that may quote a masked value; the subscription shows it".into();
        }
    }
}

/// Masks the values at `paths` in a payload. A path that it does not have is skipped.
pub(crate) fn apply(data: &mut Json, paths: &[String]) {
    for path in paths {
        mask(data, Some(path.strip_prefix(ROOT).unwrap_or(path)));
    }
}

/// Without a path, `value` itself is meant. Each value is visited at most once.
fn mask(value: &mut Json, path: Option<&str>) {
    let Some(path) = path else {
        *value = MASK.into();
        return;
    };
    let (first, rest) = path.split_once('.').map_or((path, None), |(first, rest)| (first, Some(rest)));
    match value {
        Json::Object(fields) => {
            for (name, value) in fields {
                // The whole name is compared, because it may contain dots.
                match path.strip_prefix(name.as_str()) {
                    _ if first == "*" => mask(value, rest),
                    Some("") => mask(value, None),
                    Some(after) if after.starts_with('.') => mask(value, Some(&after[1..])),
                    _ => {}
                }
            }
        }
        Json::Array(items) => match first.parse::<usize>() {
            Ok(index) => items.get_mut(index).into_iter().for_each(|item| mask(item, rest)),
            Err(_) if first == "*" => items.iter_mut().for_each(|item| mask(item, rest)),
            Err(_) => items.iter_mut().for_each(|item| mask(item, Some(path))),
        },
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_go_through_objects_and_lists() {
        for (path, payload, expected) in [
            ("data.a", r#"{"a":{"b":1},"ab":1.10}"#, r#"{"a":X,"ab":1.10}"#),
            ("data.a", r#"{"a":null}"#, r#"{"a":X}"#),
            ("data.a", r#"[{"a":1},2,{"b":3}]"#, r#"[{"a":X},2,{"b":3}]"#),
            ("data.a.b", r#"{"a":[[{"b":1}],{"b":[2]}]}"#, r#"{"a":[[{"b":X}],{"b":X}]}"#),
            ("data.a.b", r#"{"a":"text","a.b":1}"#, r#"{"a":"text","a.b":X}"#),
            ("data.a.1", r#"{"a":[1,2,3]}"#, r#"{"a":[1,X,3]}"#),
            ("data.a.7", r#"{"a":[1]}"#, r#"{"a":[1]}"#),
            ("data.a.*.b", r#"{"a":[{"b":1,"c":2}]}"#, r#"{"a":[{"b":X,"c":2}]}"#),
            ("data.*.b", r#"{"a":{"b":1},"b":2,"c":[{"b":3}]}"#, r#"{"a":{"b":X},"b":2,"c":[{"b":X}]}"#),
            ("data.a", r#"{"\u0061":1,"a":2}"#, r#"{"a":X}"#),
        ] {
            let (mut data, paths): (Json, _) = (payload.parse().unwrap(), [path.to_owned()]);
            check("masked_fields", &paths).unwrap();
            apply(&mut data, &paths);
            assert_eq!(data.to_string(), expected.replace('X', "\"********\""), "{path}");
        }
    }

    #[test]
    fn the_alert_of_a_lost_parcel_repeats_no_masked_value() {
        let point = serde_json::json!({ "lat": 41.125, "lon": 12.5 });
        let order = serde_json::json!({ "id": "#order#", "status": "failed", "reason": domain::delivery::REASON_DRONE_LOST,
            "drone_id": "#drone#", "reference": "#reference#", "origin": point, "destination": point, "weight": 1, "timestamp": 0 });
        let alert = domain::alert::Alert::of_lost_parcel(
            &serde_json::from_value(order).unwrap(),
            serde_json::from_value(point).unwrap(),
        );
        for kind in ["alert_parcel_lost", "alert_ended"] {
            for (path, marker) in [
                ("data.drone_id", "#drone#"),
                ("data.id", "#order#"),
                ("data.delivery_id", "#order#"),
                ("data.reference", "#reference#"),
                ("data.position.lat", "41.125"),
            ] {
                let mut data = Json::from_serialize(&alert).unwrap();
                assert!(data.to_string().contains(marker));
                apply(&mut data, &with_copies(&[path.to_owned()], kind));
                assert!(!data.to_string().contains(marker), "{path}: {data}");
            }
        }
    }

    #[test]
    fn several_paths_in_one_string_cause_a_warning() {
        for rest in [", data.b", ",b", " data.b", "; b", "\ndata.b", "+data.b", " and data.b", ","] {
            assert!(warning(&format!("data.a{rest}")).unwrap().contains("one path"), "{rest}");
        }
        assert!(warning("data.a\u{A0}").unwrap().contains("invisible"));
        for path in ["data.first name", "data.data.a", "data.metadata.a", "data.user_data.*"] {
            assert_eq!(warning(path), None);
        }
    }

    #[test]
    fn paths_that_cannot_be_meant_are_rejected() {
        for path in ["email", "data", "data.", "payload.a", "data..a", "data.a[0]", "data.a*", "data.a "] {
            assert!(check("masked_fields", &[path.to_owned()]).is_err(), "{path}");
        }
    }
}
