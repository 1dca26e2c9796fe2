//! The service level objectives (SLOs): which requests or orders count, which of them are good, and how many must be good.
//!
//! Without a file, [`Spec::default`] applies. A file is JSON. Missing fields have their defaults, and unknown fields are rejected:
//!
//! ```json
//! {"long_sec": 3600, "short_sec": 300, "burn_limit": 2, "risk_budget_percent": 25, "min_events": 20,
//!  "objectives": [
//!    {"name": "orders fast", "of": "requests", "method": "POST", "path": "/deliveries", "max_ms": 500, "target_percent": 99.5},
//!    {"name": "assigned", "of": "orders", "until": "assigned", "max_ms": 40000, "target_percent": 95}]}
//! ```

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of objectives in a file.
pub(crate) const OBJECTIVES_MAX: usize = 64;
/// Longest of the two windows, seconds: a week.
pub(crate) const WINDOW_MAX_SEC: u64 = 7 * 86_400;
/// The `TIME_SCALE` at which the built-in objectives allow 40 s for an assignment and 180 s for a delivery.
pub const REFERENCE_TIME_SCALE: f64 = 28.0;
/// Longest time limit of an objective, milliseconds.
const LIMIT_MAX_MS: f64 = 4e8;

/// The objectives, and the limits for warnings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Slo")]
pub struct Spec {
    /// The long window of the burn rate, seconds.
    pub long_sec: u64,
    /// The short window in seconds. It shows whether the budget is still being used up.
    pub short_sec: u64,
    /// An objective is at risk while its burn rate is at least this high in both windows.
    pub burn_limit: f64,
    /// It is also at risk if less than this share of its budget is left.
    pub risk_budget_percent: f64,
    /// The least number of events for a verdict.
    pub min_events: u64,
    /// The objectives.
    pub objectives: Vec<Objective>,
}

/// One objective.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Objective {
    /// Its name.
    pub name: String,
    /// What is counted.
    pub of: Of,
    /// Only requests of this method, in any letter case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Only requests with this path. `/deliveries*` means all paths that begin with `/deliveries`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The state that an order must reach.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Until>,
    /// The longest time of a good event, in milliseconds. Without it, every answer below 500 is good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_ms: Option<f64>,
    /// The percentage that must be good.
    pub target_percent: f64,
}

/// What an objective counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase", try_from = "String")]
#[schemars(inline, !try_from)]
pub enum Of {
    /// Lines of lb's access log.
    Requests,
    /// Orders, as the gateway lists them.
    Orders,
}

/// The state that an order must reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", try_from = "String")]
#[schemars(inline, !try_from)]
pub enum Until {
    /// A drone was assigned.
    Assigned,
    /// The parcel was picked up.
    PickedUp,
    /// The parcel was delivered.
    Delivered,
}

impl TryFrom<String> for Of {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        one_of(&text, &[("requests", Self::Requests), ("orders", Self::Orders)])
    }
}

impl TryFrom<String> for Until {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let all = [("assigned", Self::Assigned), ("picked_up", Self::PickedUp), ("delivered", Self::Delivered)];
        one_of(&text, &all)
    }
}

/// Finds the value for a word, in any letter case and with any separator: `picked_up`, `Picked up`, `pickedUp`.
fn one_of<T: Copy>(text: &str, all: &[(&str, T)]) -> Result<T, String> {
    let plain = |text: &str| -> String {
        let letters = text.chars().filter(|letter| letter.is_alphanumeric());
        letters.flat_map(char::to_lowercase).collect()
    };
    let found = all.iter().find(|(name, _)| plain(name) == plain(text));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|(name, _)| *name).collect();
        format!("got {text:?}; {} is expected", names.join(" or "))
    })
}

/// An SLO file that cannot be used. The text names the field, its value, and what was expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SpecError(String);

impl Default for Spec {
    fn default() -> Self {
        Self::at_time_scale(REFERENCE_TIME_SCALE)
    }
}

impl Spec {
    /// The built-in objectives for a fleet that flies `time_scale` times as fast as the clock. Orders get the same flight time
    /// at any scale, rounded to whole seconds of the clock. The limits of requests do not depend on it.
    #[must_use]
    pub(crate) fn at_time_scale(time_scale: f64) -> Self {
        let requests = |name: &str, max_ms, target_percent| Objective {
            name: name.to_owned(),
            of: Of::Requests,
            method: None,
            path: None,
            until: None,
            max_ms,
            target_percent,
        };
        let orders = |state: &str, until, demo_sec: f64| {
            let max_sec = (demo_sec * REFERENCE_TIME_SCALE / time_scale).round().clamp(1.0, LIMIT_MAX_MS / 1_000.0);
            Objective {
                of: Of::Orders,
                until: Some(until),
                ..requests(&format!("{state} in {max_sec} s"), Some(max_sec * 1_000.0), 95.0)
            }
        };
        Self {
            long_sec: 3_600,
            short_sec: 300,
            burn_limit: 2.0,
            risk_budget_percent: 25.0,
            min_events: 20,
            objectives: vec![
                requests("answered", None, 99.0),
                requests("within 300 ms", Some(300.0), 95.0),
                requests("within 1 s", Some(1_000.0), 99.0),
                orders("assigned", Until::Assigned, 40.0),
                orders("delivered", Until::Delivered, 180.0),
            ],
        }
    }

    /// Parses an SLO file.
    ///
    /// # Errors
    /// [`SpecError`] with the field, its value, and what is allowed.
    pub fn parse(text: &str) -> Result<Self, SpecError> {
        let mut reader = serde_json::Deserializer::from_str(text);
        let mut spec: Self = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
            let path = error.path().to_string();
            let inner = error.into_inner();
            // If the text is not JSON, there is no path.
            SpecError(match path.as_str() {
                "." | "?" => format!("an SLO file is JSON; {inner}"),
                _ => format!("{path}: {inner}"),
            })
        })?;
        for objective in &mut spec.objectives {
            objective.method = objective.method.take().map(|method| method.trim().to_ascii_uppercase());
            objective.path = objective.path.take().map(|path| path.trim().to_owned());
        }
        reader.end().map_err(|error| SpecError(format!("after the object: {error}")))?;
        spec.check()?;
        Ok(spec)
    }

    fn check(&self) -> Result<(), SpecError> {
        let seconds = |field: &str, got: u64| {
            let is_good = (1..=WINDOW_MAX_SEC).contains(&got);
            expect(is_good, field, got, &format!("a whole number of seconds from 1 to {WINDOW_MAX_SEC} is expected"))
        };
        seconds("long_sec", self.long_sec)?;
        seconds("short_sec", self.short_sec)?;
        expect(
            self.short_sec <= self.long_sec,
            "short_sec",
            self.short_sec,
            &format!("at most long_sec ({}) is expected", self.long_sec),
        )?;
        expect(
            self.burn_limit > 0.0 && self.burn_limit <= 1_000_000.0,
            "burn_limit",
            self.burn_limit,
            "a number above 0, at most 1000000, is expected",
        )?;
        expect(
            (0.0..=100.0).contains(&self.risk_budget_percent),
            "risk_budget_percent",
            self.risk_budget_percent,
            "a percentage from 0 to 100 is expected",
        )?;
        expect(self.min_events > 0, "min_events", self.min_events, "a whole number of at least 1 is expected")?;
        let count = self.objectives.len();
        expect(
            (1..=OBJECTIVES_MAX).contains(&count),
            "objectives",
            format_args!("{count} objectives"),
            &format!("1 to {OBJECTIVES_MAX} are expected"),
        )?;
        self.objectives.iter().enumerate().try_for_each(|(at, objective)| objective.check(at))
    }
}

impl Objective {
    fn check(&self, at: usize) -> Result<(), SpecError> {
        let field = |name: &str| format!("objectives[{at}].{name}");
        expect(!self.name.trim().is_empty(), &field("name"), "an empty text", "a name is expected")?;
        // The step is a ten-thousandth of a percent, so the allowed share of failures must be at least that.
        let is_target = (0.0001..=99.9999).contains(&self.target_percent);
        expect(
            is_target,
            &field("target_percent"),
            self.target_percent,
            "a percentage from 0.0001 to 99.9999 is expected",
        )?;
        if let Some(max_ms) = self.max_ms {
            expect(
                max_ms > 0.0 && max_ms <= LIMIT_MAX_MS,
                &field("max_ms"),
                max_ms,
                "milliseconds above 0, at most 400000000, are expected",
            )?;
        }
        if let Some(path) = &self.path {
            expect(
                path.starts_with('/'),
                &field("path"),
                format_args!("{path:?}"),
                "a path that begins with / is expected",
            )?;
            // Paths in the log have no query and never contain a star, so such an objective would count nothing.
            expect(
                !path.contains('?') && !path.trim_end_matches('*').contains('*'),
                &field("path"),
                format_args!("{path:?}"),
                "a path without a query, with * at its end only, is expected",
            )?;
        }
        if let Some(method) = &self.method {
            expect(
                !method.is_empty() && method.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'),
                &field("method"),
                format_args!("{method:?}"),
                "one method such as GET is expected",
            )?;
        }
        match self.of {
            Of::Requests => {
                expect(self.until.is_none(), &field("until"), "a value", "it is for \"of\": \"orders\" only")
            }
            Of::Orders => {
                expect(
                    self.until.is_some(),
                    &field("until"),
                    "nothing",
                    "assigned, picked_up or delivered is expected",
                )?;
                expect(
                    self.max_ms.is_some(),
                    &field("max_ms"),
                    "nothing",
                    "the time in which orders get there is expected",
                )?;
                let has_filter = self.method.is_some() || self.path.is_some();
                expect(!has_filter, &field("path"), "a filter of requests", "orders have neither method nor path")
            }
        }
    }

    /// The allowed failures per million.
    #[must_use]
    pub(crate) fn allowed_ppm(&self) -> u64 {
        per_million(100.0 - self.target_percent).max(1)
    }
}

/// Converts a percentage to parts per million, rounded.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "checked percentages are between 0 and 100"
)]
pub(crate) fn per_million(percent: f64) -> u64 {
    (percent * 10_000.0).round() as u64
}

fn expect(holds: bool, field: &str, got: impl std::fmt::Display, expected: &str) -> Result<(), SpecError> {
    if holds { Ok(()) } else { Err(SpecError(format!("{field}: got {got}; {expected}"))) }
}

#[cfg(test)]
mod tests {
    use super::{Of, Spec, Until};

    #[test]
    fn missing_fields_have_defaults() {
        assert_eq!(Spec::parse("{}").unwrap(), Spec::default());
        let text = r#"{"short_sec":60,"objectives":[{"name":"a","of":"orders","until":"picked_up","max_ms":5000,"target_percent":99.95}]}"#;
        let spec = Spec::parse(text).unwrap();
        assert_eq!((spec.short_sec, spec.long_sec, spec.objectives.len()), (60, 3_600, 1));
        let objective = &spec.objectives[0];
        assert_eq!((objective.of, objective.until, objective.allowed_ppm()), (Of::Orders, Some(Until::PickedUp), 500));
    }

    #[test]
    fn the_defaults_round_trip_through_json() {
        let text = serde_json::to_string(&Spec::default()).unwrap();
        assert_eq!(Spec::parse(&text).unwrap(), Spec::default());
    }

    #[test]
    fn only_the_limits_of_orders_follow_the_time_scale() {
        let real = Spec::at_time_scale(1.0);
        let limits: Vec<_> = real.objectives.iter().map(|objective| objective.max_ms).collect();
        assert_eq!(limits, [None, Some(300.0), Some(1e3), Some(1_120e3), Some(5_040e3)]);
        assert_eq!(real.objectives[4].name, "delivered in 5040 s");
        for extreme in [1e-9, 1e9] {
            assert_eq!(Spec::at_time_scale(extreme).check(), Ok(()));
        }
    }

    #[test]
    fn spellings_do_not_matter() {
        let text = r#"{"objectives":[{"name":"a","of":"Orders","until":"Picked up","max_ms":1,"target_percent":99},
            {"name":"b","of":"ORDERS","until":"pickedUp","max_ms":1,"target_percent":99},
            {"name":"c","of":"Requests","method":" get","target_percent":99}]}"#;
        let spec = Spec::parse(text).unwrap();
        let read: Vec<_> = spec.objectives.iter().map(|objective| (objective.of, objective.until)).collect();
        let orders = (Of::Orders, Some(Until::PickedUp));
        assert_eq!(read, [orders, orders, (Of::Requests, None)]);
        assert_eq!(spec.objectives[2].method.as_deref(), Some("GET"));
    }

    #[test]
    fn errors_name_the_invalid_field() {
        let objective =
            |fields: &str| format!(r#"{{"objectives":[{{"name":"a","of":"requests","target_percent":99{fields}}}]}}"#);
        for (text, parts) in [
            ("3".to_owned(), ["invalid type", "struct Spec"]),
            ("// all\n{}".to_owned(), ["an SLO file is JSON", "line 1"]),
            ("{} x".to_owned(), ["after the object", "trailing"]),
            (r#"{"long_sec":0}"#.to_owned(), ["long_sec: got 0", "from 1"]),
            (r#"{"long":1}"#.to_owned(), ["unknown field `long`", "long_sec"]),
            (r#"{"short_sec":4000}"#.to_owned(), ["short_sec: got 4000", "at most long_sec (3600)"]),
            (r#"{"burn_limit":0}"#.to_owned(), ["burn_limit: got 0", "above 0"]),
            (r#"{"risk_budget_percent":101}"#.to_owned(), ["risk_budget_percent: got 101", "0 to 100"]),
            (r#"{"min_events":0}"#.to_owned(), ["min_events: got 0", "at least 1"]),
            (r#"{"objectives":[]}"#.to_owned(), ["objectives: got 0", "1 to 64"]),
            (objective(r#","max_ms":"x""#), ["objectives[0].max_ms", "invalid type"]),
            (objective(r#","max_ms":-1"#), ["objectives[0].max_ms: got -1", "above 0"]),
            (objective(r#","path":"x""#), ["objectives[0].path: got \"x\"", "begins with /"]),
            (objective(r#","path":"/a?b=1""#), ["objectives[0].path: got", "without a query"]),
            (objective(r#","path":"/a/*/b""#), ["objectives[0].path: got", "at its end only"]),
            (objective(r#","method":"GET, POST""#), ["objectives[0].method: got", "such as GET"]),
            (objective(r#","until":"assigned""#), ["objectives[0].until", "orders"]),
            (objective("").replace("99", "100"), ["objectives[0].target_percent: got 100", "99.9999"]),
            (objective("").replace("requests", "orders"), ["objectives[0].until: got nothing", "picked_up"]),
            (objective("").replace("requests", "parcels"), ["objectives[0].of", "parcels"]),
        ] {
            let error = Spec::parse(&text).unwrap_err().to_string();
            assert!(parts.iter().all(|part| error.contains(part)), "{text}: {error}");
        }
    }
}
