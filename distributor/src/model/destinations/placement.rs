//! Where a message goes in Kafka: its topic, key and partition.

use api_common::checks::hash_of;
use serde::Deserialize;
use workflow_api::progress::ProgressType;

use crate::model::events::event::REPORT_DISTRIBUTED;

/// Longest name of a topic that Kafka accepts.
pub(crate) const TOPIC_MAX: usize = 249;

/// It follows from the stored message, so that a destination's template or field mapping does not move the record.
#[derive(Debug, Default)]
pub(crate) struct Placement {
    /// The order, alert or workflow that the message is about.
    subject: Option<String>,
    /// For `report_distributed`, the type of the report.
    report_type: Option<String>,
}

impl Placement {
    /// `payload` is JSON.
    pub(crate) fn new(kind: &str, order_id: Option<String>, payload: &str) -> Self {
        #[derive(Default, Deserialize)]
        struct Payload {
            id: Option<String>,
            report_data: Option<ReportData>,
        }
        #[derive(Deserialize)]
        struct ReportData {
            report_type: String,
        }
        let parsed = || serde_json::from_str::<Payload>(payload).unwrap_or_default();
        let has_id = kind.starts_with("alert_") || ProgressType::NAMES.contains(&kind);
        let payload_id = || has_id.then(parsed)?.id;
        let report = (kind == REPORT_DISTRIBUTED).then(parsed).and_then(|payload| payload.report_data);
        Self { subject: order_id.or_else(payload_id), report_type: report.map(|report| report.report_type) }
    }

    /// The topic of a message of type `kind`. `chosen` is the topic in the destination's endpoint.
    pub(crate) fn topic(&self, chosen: Option<&str>, kind: &str) -> String {
        match (&self.report_type, chosen) {
            (Some(report_type), _) => {
                let name = topic_part(report_type).to_ascii_lowercase();
                format!("reporting.{}.delivered", name.strip_suffix("_report").unwrap_or(&name))
            }
            (None, Some(chosen)) => chosen.to_owned(),
            (None, None) => format!("dronedispatch.{}", topic_part(kind)),
        }
    }

    /// The key of the message with this `id` and `body`.
    pub(crate) fn key(&self, id: &str, body: &str) -> String {
        match &self.subject {
            Some(subject) if body.contains(subject.as_str()) => subject.clone(),
            // The destination masks or omits the subject, so the key must not reveal it.
            Some(subject) => hash_of(subject),
            None => id.to_owned(),
        }
    }

    /// The partition that Kafka's Java producer would choose for the subject, so that topics can be joined. `count` is positive.
    pub(crate) fn partition(&self, id: &str, count: i32) -> i32 {
        (murmur2(self.subject.as_deref().unwrap_or(id).as_bytes()).cast_signed() & i32::MAX) % count
    }
}

pub(crate) fn is_topic(name: &str) -> bool {
    name.len() <= TOPIC_MAX && !matches!(name, "" | "." | "..") && name.chars().all(is_allowed)
}

fn is_allowed(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '.' | '_' | '-')
}

/// Writes slashes as dots, and other characters that Kafka forbids as hyphens.
fn topic_part(text: &str) -> String {
    let allowed = |letter| match letter {
        '/' => '.',
        letter if is_allowed(letter) => letter,
        _ => '-',
    };
    text.chars().map(allowed).collect()
}

/// `MurmurHash2` with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const FACTOR: u32 = 0x5bd1_e995;
    let (words, rest) = key.as_chunks::<4>();
    let mut hash = SEED ^ u32::try_from(key.len()).unwrap_or(u32::MAX);
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ (word >> 24)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let word = rest.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(FACTOR);
    hash ^ (hash >> 15)
}
