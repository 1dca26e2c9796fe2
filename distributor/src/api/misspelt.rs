//! Rejects a request that probably misspells or misplaces a field which limits its effect.
//!
//! Other unknown fields only get a warning.

use std::collections::BTreeMap;

use api_common::{nearest, restriction};
use axum::extract::{FromRequest, Request};
use distributor_api::metadata::Metadata;
use schemars::JsonSchema;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use service::http::route::{Input, Route};
use service::http::{ApiError, Json, Warnings};

/// A field or parameter without which a request does more.
#[derive(Debug, Clone, Copy)]
pub(super) struct LimitingField {
    /// Its path.
    field: &'static str,
    /// What other APIs call it: in the singular, in lower case, without separators.
    synonyms: &'static [&'static str],
    /// What would happen without it.
    otherwise: &'static str,
}

/// Names for the event types or the condition of a filter.
const FILTER_SYNONYMS: &[&str] = &[
    "filter",
    "condition",
    "when",
    "where",
    "if",
    "match",
    "event",
    "eventtype",
    "filtertype",
    "datatype",
    "type",
    "topic",
];

pub(super) const DESTINATIONS: LimitingField = LimitingField {
    field: "destinations",
    synonyms: &["to", "target", "recipient", "receiver", "endpoint"],
    otherwise: "everybody who wants this data_type would get it",
};
pub(super) const CONDITIONS: LimitingField =
    LimitingField { field: "conditions", synonyms: FILTER_SYNONYMS, otherwise: "the rule would apply to more events" };
pub(super) const ENABLED: LimitingField =
    LimitingField { field: "enabled", synonyms: &["disabled", "isenabled"], otherwise: "the rule would be enabled" };
pub(super) const FILTERS: LimitingField = LimitingField {
    field: "filters",
    synonyms: FILTER_SYNONYMS,
    otherwise: "the subscription would cover more events",
};
pub(super) const FILTER: LimitingField = LimitingField {
    field: "filter",
    synonyms: &["condition", "when", "where", "if", "eventfilter"],
    otherwise: "the destination would get more events",
};
pub(super) const MASKED_FIELDS: LimitingField = LimitingField {
    field: "transform_config.masked_fields",
    synonyms: &["mask", "masked", "masking", "maskfield", "redact", "redactedfield", "hiddenfield"],
    otherwise: "the values would be sent unmasked",
};
pub(super) const TRANSFORM_CONFIG: LimitingField = LimitingField {
    field: "transform_config",
    synonyms: &["transform", "transformation"],
    otherwise: "the whole payload would be sent unmasked",
};
pub(super) const TEMPLATE: LimitingField = LimitingField {
    field: "transform_config.template",
    synonyms: &["bodytemplate", "payloadtemplate"],
    otherwise: "the whole payload would be sent",
};
pub(super) const SCHEDULE: LimitingField = LimitingField {
    field: "delivery_preferences.schedule",
    synonyms: &["cron"],
    otherwise: "the subscription would send in real time",
};
pub(super) const STATUS: LimitingField =
    LimitingField { field: "status", synonyms: &["paused"], otherwise: "the subscription would be active" };
pub(super) const REPORT_TYPES: LimitingField =
    LimitingField { field: "report_types", synonyms: FILTER_SYNONYMS, otherwise: "the stream would have every type" };
pub(super) const SUBSCRIPTION_ID: LimitingField =
    LimitingField { field: "subscription_id", synonyms: &[], otherwise: "the stream would have everything" };
pub(super) const SUBSCRIPTION: LimitingField = LimitingField {
    field: "subscription_id",
    synonyms: &["subscription", "subscriber", "subscriberid", "targetsubscriber"],
    otherwise: "everybody who wants this type would get it",
};
const EXPIRES_AT: LimitingField = LimitingField {
    field: "expires_at",
    synonyms: &[],
    otherwise: "the message could be sent after that time; each message has its own, beside its payload",
};
pub(super) const SECRET: LimitingField = LimitingField {
    field: "secret",
    synonyms: &["key", "newsecret"],
    otherwise: "the new secret would be a random one",
};
pub(super) const OLD_SECRET_VALID_SEC: LimitingField = LimitingField {
    field: "old_secret_valid_sec",
    synonyms: &["graceperiod", "graceperiodsecond", "overlap", "expiresin"],
    otherwise: "the old secret would sign for 24 more hours",
};

/// The body of a request that takes terms. It has no misspelt or misplaced `expires_at`.
#[derive(Debug)]
pub(super) struct JsonWithTerms<T>(pub(super) T);

impl<T: JsonSchema> Input for JsonWithTerms<T> {
    fn describe<S>(route: Route<S>) -> Route<S> {
        Json::<T>::describe(route)
    }
}

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequest<S> for JsonWithTerms<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        let body = Json::<T>::checked(request, |_, text, warnings| {
            EXPIRES_AT.reject(warnings)?;
            // This saves parsing a file twice.
            if warnings.unknown_paths().is_empty() {
                return Ok(());
            }
            EXPIRES_AT.reject_nested(&serde_json::from_slice(text).unwrap_or_default(), warnings)
        });
        Ok(Self(body.await?.0))
    }
}

/// Rejects a change that names a tenant, as reading does. It would hit the row of the same name in the caller's own tenant.
pub(super) fn reject_tenant(warnings: &Warnings) -> Result<(), ApiError> {
    warnings.parameters(&[]);
    let is_tenant = |path: &String| ["tenant", "all_tenants"].contains(&path.as_str());
    let Some(path) = warnings.unknown_paths().into_iter().find(is_tenant) else {
        return Ok(());
    };
    let detail = format!("{path:?} is only for reading; a key changes only what its own tenant has. Nothing was done");
    Err(ApiError::malformed(detail).with_field(path))
}

/// `metadata` takes any fields. This warns of one that resembles ours, and rejects one that was meant to protect the message.
pub(super) fn check_metadata(prefix: &str, metadata: &Metadata, warnings: &Warnings) -> Result<(), ApiError> {
    const LIMITS: [&str; 3] = ["encryption_required", "target_subscribers", "delivery_channels"];
    // These may be the sender's own labels, such as the subscription that an invoice is for.
    const LABELS: [&str; 4] = ["routing", "subscription_id", "subscriber_id", "expires_at"];
    for name in metadata.others.keys() {
        let fields: BTreeMap<String, IgnoredAny> = metadata.get(name).unwrap_or_default();
        if let Some(limit) = LIMITS.iter().find(|limit| fields.contains_key(**limit)) {
            let path = format!("{prefix}metadata.{name}.{limit}");
            let detail = format!("{path:?} would have no effect inside metadata. Nothing was done");
            return Err(ApiError::malformed(detail).with_field(path));
        }
        if LABELS.iter().any(|label| plain(label) == plain(name)) {
            warnings.add(format!(
                "{prefix}metadata.{name} is only a label; routing, subscription_id and expires_at work beside metadata"
            ));
        }
        // `target` or `delivery` is no abbreviation here.
        if let Some(meant) = nearest(name, &LIMITS).filter(|meant| name.len() + 3 > meant.len()) {
            let (path, place) =
                (format!("{prefix}metadata.{name}"), if meant == LIMITS[0] { "metadata" } else { "routing" });
            let detail = format!("{path:?} would have no effect; did you mean \"{place}.{meant}\"? Nothing was done");
            return Err(ApiError::malformed(detail).with_field(path));
        }
        if nearest(name, &Metadata::FIELDS).is_some() || restriction::is_dry_run(name) {
            warnings.unknown(&format!("{prefix}metadata"), name, &Metadata::FIELDS);
        }
    }
    warnings.check()
}

/// The value at a path such as `distributions[0].options`. A name may itself contain brackets.
fn value_at<'a>(body: &'a Value, path: &str) -> &'a Value {
    let item = |part: &'a Value, step: &str| step.parse().map_or(&part[step], |index: usize| &part[index]);
    path.split('.').fold(body, |part, name| {
        let steps = name.split(['[', ']']).filter(|step| !step.is_empty());
        part.get(name).unwrap_or_else(|| steps.fold(part, item))
    })
}

fn plain(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

impl LimitingField {
    /// Rejects the request if one of its unknown names probably stands for this field.
    pub(super) fn reject(self, warnings: &Warnings) -> Result<(), ApiError> {
        // Query parameters count too. This does nothing if the handler has declared its own.
        warnings.parameters(&[]);
        // Rejects a request whose unknown names are too many to be listed.
        warnings.reject_misspelt(&[])?;
        let meant = warnings.unknown_paths().into_iter().find(|path| self.is_meant_by(path));
        meant.map_or(Ok(()), |path| Err(self.rejection(path)))
    }

    /// Rejects a request that has this field inside an unknown one, whatever that is called.
    pub(super) fn reject_nested(self, body: &Value, warnings: &Warnings) -> Result<(), ApiError> {
        warnings.unknown_paths().into_iter().try_for_each(|path| {
            let inside = self.path_in(value_at(body, &path));
            inside.map_or(Ok(()), |inside| Err(self.rejection(format!("{path}{inside}"))))
        })
    }

    /// The rest of the path to the first name inside `value` that resembles this field.
    fn path_in(self, value: &Value) -> Option<String> {
        match value {
            Value::Object(fields) => fields.iter().find_map(|(name, value)| {
                let rest = self.resembles(name).then(String::new).or_else(|| self.path_in(value))?;
                Some(format!(".{name}{rest}"))
            }),
            Value::Array(items) => {
                (items.iter().enumerate()).find_map(|(index, item)| Some(format!("[{index}]{}", self.path_in(item)?)))
            }
            _ => None,
        }
    }

    fn rejection(self, path: String) -> ApiError {
        let Self { field, otherwise, .. } = self;
        let detail = format!("{path:?} is unknown; did you mean {field:?}? Nothing was done, because {otherwise}");
        ApiError::malformed(detail).with_field(path)
    }

    fn is_meant_by(self, path: &str) -> bool {
        let (parent, name) = path.rsplit_once('.').unwrap_or(("", path));
        // Metadata describe the payload, which may have a destination of its own.
        let is_in_destination = parent.contains("destinations[") && self.field != EXPIRES_AT.field;
        if parent.ends_with("metadata") || is_in_destination {
            return false;
        }
        self.resembles(name) || self.synonyms.contains(&plain(name).trim_end_matches('s'))
    }

    fn resembles(self, name: &str) -> bool {
        let own_name = self.field.rsplit('.').next().unwrap_or(self.field);
        nearest(name, &[own_name]).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_leads_through_lists_and_odd_names() {
        let body = serde_json::json!({ "list": [0, { "a": 1 }], "x/y": 1, "x~1": 1, "x[0]": 1 });
        for path in ["list[1].a", "x/y", "x~1", "x[0]"] {
            assert_eq!(value_at(&body, path), 1, "{path}");
        }
    }

    #[test]
    fn names_that_stand_for_a_limiting_field() {
        for (limiting, path, is_meant) in [
            (DESTINATIONS, "destination", true),
            (DESTINATIONS, "Recipients", true),
            (DESTINATIONS, "options.destinations", true),
            (DESTINATIONS, "distributions[3].destination_ids", true),
            (DESTINATIONS, "description", false),
            (DESTINATIONS, "distribution_id", false),
            (DESTINATIONS, "metadata.destination", false),
            (DESTINATIONS, "destinations[0].to", false),
            (EXPIRES_AT, "destinations[0].expires_at", true),
            (CONDITIONS, "eventTypes", true),
            (CONDITIONS, "rule_type", false),
            (FILTERS, "subscriber_type", false),
            (SCHEDULE, "schedule", true),
        ] {
            assert_eq!(limiting.is_meant_by(path), is_meant, "{path}");
        }
    }
}
