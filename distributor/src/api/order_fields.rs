//! Warns of names in a destination's filter, masks and template that look like a misspelt field of an order.
//!
//! Such a filter drops every event, and such a mask reveals the value. Submissions can have any fields, so these are no errors.

use std::sync::LazyLock;

use api_common::nearest;
use domain::delivery::Delivery;
use serde_json::Value;
use service::http::Warnings;

static FIELDS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let schema = schemars::schema_for!(Delivery);
    let fields = schema.get("properties").and_then(Value::as_object);
    fields.into_iter().flatten().map(|(name, _)| name.clone()).collect()
});

/// `text` is the value of the request's `field`: a path, an expression or a template.
pub(super) fn warn(field: &str, text: &str, warnings: &Warnings) {
    for (name, meant) in misspelt(text) {
        warnings.add(format!("{field}: orders have no data.{name}; did you mean data.{meant}?"));
    }
}

/// The doubtful names after `data.`, each with the field that it resembles.
fn misspelt(text: &str) -> Vec<(&str, &'static str)> {
    let known: Vec<&'static str> = FIELDS.iter().map(String::as_str).collect();
    let paths = text.split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '.'));
    let names = paths.filter_map(|path| path.strip_prefix("data.")?.split('.').next());
    let unknown = names.filter(|name| !name.is_empty() && !known.contains(name));
    unknown.filter_map(|name| Some((name, nearest(name, &known)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_resemble_a_field_are_doubtful() {
        assert_eq!(misspelt("data.refrence"), [("refrence", "reference")]);
        assert_eq!(
            misspelt(r#"{"a":"${data.wieght*2} ${data.orign.lat}"}"#),
            [("wieght", "weight"), ("orign", "origin")]
        );
        assert_eq!(misspelt("data.reference data.*.email data.invoice metadata.wieght data.origin.lat"), []);
    }
}
