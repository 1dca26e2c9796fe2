//! How messages are found: by the reference in their payload, by status, and page by page.

use distributor_api::distribution::DeliveryStatus;
use distributor_api::message::StatusFilter;
use domain::order::REFERENCE_MAX_BYTES;
use error::{Error, Result};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::model::lists::Position;

/// The `reference` at the top of a payload, if it is a number or a text that an order could have.
pub(crate) fn reference_of(payload: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Fields<'a> {
        #[serde(borrow)]
        reference: &'a RawValue,
    }
    // Searching is much faster than parsing.
    if !payload.starts_with('{') || !payload.contains(r#""reference""#) {
        return None;
    }
    let json = serde_json::from_str::<Fields<'_>>(payload).ok()?.reference.get();
    let reference = if json.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
        json.to_owned()
    } else {
        serde_json::from_str(json).ok()?
    };
    (1..=REFERENCE_MAX_BYTES).contains(&reference.len()).then_some(reference)
}

/// The names of the statuses that the parameter `status` selects.
pub(crate) fn statuses(filter: &str) -> Result<Vec<&'static str>> {
    match StatusFilter::from_name(filter) {
        Some(StatusFilter::Waiting) => Ok(waiting_statuses()),
        Some(status) => Ok(vec![status.name()]),
        None => {
            let names: Vec<_> = StatusFilter::ALL.iter().map(|status| status.name()).collect();
            let issue = format!("{filter:?}; expected {}", names.join(", "));
            Err(Error::invalid("status", issue))
        }
    }
}

/// The names of the statuses of messages that have not ended.
pub(crate) fn waiting_statuses() -> Vec<&'static str> {
    let open = DeliveryStatus::ALL.iter().filter(|status| !status.has_ended());
    open.map(|status| status.name()).collect()
}

/// The `next` of a page that ends here. It stays valid if that message is deleted.
pub(crate) fn cursor(last: &Position) -> String {
    format!("{}.{}", last.created_at, last.id)
}

/// Reads the parameter `before`.
pub(crate) fn parse_cursor(text: &str) -> Result<Position> {
    let parse = || {
        let (time, id) = text.split_once('.')?;
        let is_id = |c: char| c == '-' || c.is_ascii_digit() || c.is_ascii_lowercase();
        let fits = time.len() <= 18 && time.chars().all(|c| c.is_ascii_digit()) && !id.is_empty();
        let (created_at, id) = (time.parse().ok()?, id.to_owned());
        (fits && id.chars().all(is_id)).then_some(Position { created_at, id })
    };
    parse().ok_or_else(|| {
        Error::invalid("before", format!("{text:?}; expected the value of `next` from the previous page"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_is_a_short_text_or_a_number_at_the_top() {
        let long = format!(r#"{{"reference":"{}"}}"#, "x".repeat(REFERENCE_MAX_BYTES + 1));
        for (payload, reference) in [
            (r#"{"a":[1],"reference": "A\u002d1"}"#, Some("A-1")),
            (r#"{"reference":12345678901234567890123}"#, Some("12345678901234567890123")),
            (r#"{"order":{"reference":"A"}}"#, None),
            (r#"{"reference":{"a":1}}"#, None),
            (r#"{"reference":null}"#, None),
            (r#"{"reference":""}"#, None),
            (r#"["reference"]"#, None),
            (&long, None),
        ] {
            assert_eq!(reference_of(payload).as_deref(), reference, "{payload}");
        }
    }
}
