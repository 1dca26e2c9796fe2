//! Events, their values for expressions, and patterns for their names.

use expr::Values;
use requests::chain::Chain;
use requests::checks::show_time;
use serde_json::{Value, json};

use crate::creator::Creator;

/// Longest payload, in bytes.
pub(crate) const PAYLOAD_MAX: usize = 1024 * 1024;

/// Something that happened: a step of an order, or what a program submits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    /// The `type` that receivers see.
    pub(crate) kind: &'a str,
    /// Unix milliseconds
    pub(crate) at: i64,
    /// JSON
    pub(crate) payload: &'a str,
    /// The person it is about, if that is known.
    pub(crate) data_subject: Option<&'a str>,
    pub(crate) creator: Creator,
    /// What led to it.
    pub(crate) chain: &'a Chain,
}

impl Event<'_> {
    /// The values for expressions. `data` is null if `Value` cannot represent the payload.
    pub(crate) fn values(&self) -> Values {
        let data = serde_json::from_str(self.payload).unwrap_or_default();
        values(Some(self.kind), Some(self.at), &data)
    }
}

/// What expressions can name: the fields of a message, as receivers of webhooks get it. `payload` is another name of `data`.
pub(crate) const NAMES: [&str; 4] = ["type", "timestamp", "data", "payload"];

/// The values of a message with these fields.
pub(crate) fn values(kind: Option<&str>, at: Option<i64>, data: &Value) -> Values {
    Values::new(&json!({ "type": kind, "timestamp": at.map(show_time), "data": data, "payload": data }))
}

/// Whether `event` has the form of `pattern`, in which `*` stands for any text.
pub(crate) fn matches(pattern: &str, event: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = event.strip_prefix(parts.next().unwrap_or_default()) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, event, fits) in [
            ("delivery_*", "delivery_completed", true),
            ("delivery_*", "delivery", false),
            ("*", "", true),
            ("*_report", "fleet_report", true),
            ("*_report", "fleet_reports", false),
            ("a*b*c", "a__b__c", true),
            ("a*b*b", "ab", false),
            ("report", "report", true),
            ("report", "reports", false),
        ] {
            assert_eq!(matches(pattern, event), fits, "{pattern} {event}");
        }
    }
}
