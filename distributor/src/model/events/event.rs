//! Events, their values for expressions, and patterns for their names.

use api_common::chain::Chain;
use clock::Timestamp;
use distributor_api::{Creator, DistributionId};
use expr::{Json, Values};

use crate::model::messages::terms::{NO_TERMS, Terms};
use crate::model::routing::diagnostics::Diagnostics;

/// Longest payload, in bytes.
pub(crate) const PAYLOAD_MAX: usize = 1024 * 1024;
/// The type of the event that is published when a report has been delivered.
pub(crate) const REPORT_DISTRIBUTED: &str = "report_distributed";

/// Something that happened: a step of an order, or what a program submits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    /// The `type` that receivers see.
    pub(crate) kind: &'a str,
    /// The type whose generation a receiver must have. For the end of an alert it is that of the start, so nobody gets only the end.
    pub(crate) admitted_as: &'a str,
    pub(crate) at: Timestamp,
    /// For a step of an order: its number among that order's events, from 1.
    pub(crate) sequence: Option<u32>,
    /// JSON
    pub(crate) payload: &'a str,
    /// Its distribution, if that has an id before the event is routed.
    pub(crate) distribution_id: Option<&'a DistributionId>,
    /// The person it is about, if that is known.
    pub(crate) data_subject: Option<&'a str>,
    /// The order whose step it is.
    pub(crate) order_id: Option<&'a str>,
    /// The alert whose start or end it is.
    pub(crate) alert_id: Option<&'a str>,
    pub(crate) creator: Creator,
    /// What led to it.
    pub(crate) chain: &'a Chain,
    /// The label that its sender gave it.
    pub(crate) tenant_id: Option<&'a str>,
    pub(crate) terms: &'a Terms,
}

impl<'a> Event<'a> {
    /// An event that is about no person.
    pub(crate) fn new(kind: &'a str, at: Timestamp, payload: &'a str, creator: Creator, chain: &'a Chain) -> Self {
        Self {
            kind,
            admitted_as: kind,
            at,
            sequence: None,
            payload,
            distribution_id: None,
            data_subject: None,
            order_id: None,
            alert_id: None,
            creator,
            chain,
            tenant_id: None,
            terms: &NO_TERMS,
        }
    }

    /// The event as it was submitted on these terms, to be stored under `id`.
    pub(crate) fn submitted(self, id: &'a DistributionId, terms: &'a Terms) -> Self {
        let (data_subject, tenant_id) = (terms.metadata.data_subject.as_deref(), terms.tenant_id.as_deref());
        Self { distribution_id: Some(id), data_subject, tenant_id, terms, ..self }
    }

    pub(crate) fn inputs(&self) -> Inputs {
        Inputs::numbered(Some(self.kind), Some(self.at), self.sequence, self.payload)
    }
}

/// What expressions can name: the fields of a message, as receivers of webhooks get it. `payload` is another name of `data`.
pub(crate) const NAMES: [&str; 6] = ["type", "timestamp", "timestamp_ms", "sequence", "data", "payload"];

/// The values of a message, for expressions. Numbers keep their text.
#[derive(Debug)]
pub(crate) struct Inputs {
    values: Values,
    payload_len: usize,
    /// Why `data` is null: the payload is nested too deeply, or has an invalid escape.
    unreadable: Option<serde_json::Error>,
}

impl Inputs {
    /// `payload` is JSON.
    pub(crate) fn new(kind: Option<&str>, at: Option<Timestamp>, payload: &str) -> Self {
        Self::numbered(kind, at, None, payload)
    }

    /// Like [`Self::new`], for a message that may have a `sequence`.
    pub(crate) fn numbered(kind: Option<&str>, at: Option<Timestamp>, sequence: Option<u32>, payload: &str) -> Self {
        let (data, unreadable) = match payload.parse::<Json>() {
            Ok(data) => (data, None),
            Err(error) => (Json::Null, Some(error)),
        };
        let message = Json::object([
            ("type", Json::from(kind)),
            ("timestamp", Json::from(at.map(|at| at.to_string()))),
            ("timestamp_ms", Json::from(at.map(Timestamp::as_millis))),
            ("sequence", Json::from(sequence)),
            ("payload", data.clone()),
            ("data", data),
        ]);
        Self { values: Values::from_json(&message), payload_len: payload.len(), unreadable }
    }

    /// In bytes of JSON.
    pub(crate) fn payload_len(&self) -> usize {
        self.payload_len
    }

    /// Why `data` is null although the payload is not.
    pub(crate) fn unreadable(&self) -> Option<&serde_json::Error> {
        self.unreadable.as_ref()
    }

    /// The values for one evaluation.
    pub(crate) fn values(&self, diagnostics: &mut Diagnostics) -> &Values {
        if let Some(error) = &self.unreadable {
            diagnostics.add(format!("a payload cannot be read, so data was null: {error}"));
        }
        &self.values
    }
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
