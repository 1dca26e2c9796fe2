//! What a rule's template has made a payload from.
//!
//! The template can copy a masked value to any place, so it is filled in again for a destination with masks. That happens in each
//! attempt, because new masks also apply to waiting and replayed messages.

use std::collections::BTreeMap;

use expr::{Json, Template, expression_end};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::diagnostics::Diagnostics;
use crate::model::destinations::masked_fields::{self, MASK};
use crate::model::events::event::Inputs;
use crate::model::events::fields::{expressions, in_payload};
use crate::model::messages::webhook::Envelope;

/// Units of work for all texts of a template: as many as it has when it is filled in at once.
const UNITS_MAX: usize = 48 * 1024 * 1024;

/// The column `rule_input` of a payload.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RuleInput {
    template: Json,
    /// JSON. It has only the top-level fields that the template reads, so a rule still keeps the others out of the database.
    pub(crate) data: String,
}

impl RuleInput {
    /// None if the template does not read the payload.
    pub(crate) fn new(template: &Json, parsed: &Template, payload: &str) -> Option<Self> {
        let paths = parsed.paths();
        in_payload(&paths).next()?;
        let only_read = || {
            let read: Vec<_> = in_payload(&paths).map(<[_]>::first).collect::<Option<_>>()?;
            let mut fields: BTreeMap<String, &RawValue> = serde_json::from_str(payload).ok()?;
            fields.retain(|name, _| read.contains(&name));
            serde_json::to_string(&fields).ok()
        };
        Some(Self { template: template.clone(), data: only_read().unwrap_or_else(|| payload.to_owned()) })
    }

    /// Fills in the template with masked values. What it computes from one is masked too, instead of failing or being wrong.
    pub(crate) fn render_masked(mut self, masks: &[String], envelope: Envelope<'_>) -> serde_json::Result<Json> {
        let mut data = self.data.parse()?;
        masked_fields::apply(&mut data, masks);
        let inputs = Inputs::numbered(Some(envelope.kind), Some(envelope.at), envelope.sequence, &data.to_string());
        let (values, mut units_left) = (inputs.values(&mut Diagnostics::default()), UNITS_MAX);
        let mut evaluate = |expression: &str| {
            let parsed = Template::stored(&expression.into());
            let rendered = parsed.render_within(values, units_left);
            units_left = units_left.saturating_sub(rendered.work);
            let reads_mask = in_payload(&parsed.paths()).any(|names| is_masked(&data, names));
            let usable = rendered.result.ok().filter(|value| !reads_mask || shows_mask(value));
            usable.unwrap_or_else(|| MASK.into())
        };
        for text in expressions(&mut self.template) {
            *text = fill(&text.take().into_text(), &mut evaluate);
        }
        Ok(self.template)
    }
}

/// Fills in a text of a template, one `${…}` at a time.
fn fill(text: &str, mut evaluate: impl FnMut(&str) -> Json) -> Json {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((plain, begun)) = rest.split_once("${")
        && let Some(end) = expression_end(begun)
    {
        let expression = format!("${{{}}}", &begun[..end]);
        if expression == text {
            return evaluate(text);
        }
        filled.extend([plain, &evaluate(&expression).into_text()]);
        rest = &begun[end + 1..];
    }
    (filled + rest).into()
}

/// Whether an expression has passed the mask on. Multiplying repeats it.
fn shows_mask(value: &Json) -> bool {
    let text = value.to_string();
    text.contains(MASK) && !text.contains(&MASK.repeat(2))
}

/// Whether a path leads to a masked value, or into one.
fn is_masked(data: &Json, names: &[String]) -> bool {
    *data == MASK
        || names.split_first().is_some_and(|(name, rest)| match name.parse::<usize>() {
            Ok(index) if data.is_array() => is_masked(&data[index], rest),
            _ => is_masked(&data[name.as_str()], rest),
        })
}

#[cfg(test)]
mod tests {
    use clock::Timestamp;

    use super::*;

    #[test]
    fn only_what_depends_on_a_masked_value_changes() {
        let payload = r#"{"weight":7,"to":{"name":"Anna"},"lines":[{"price":2}],"total":1.10,"unread":1}"#;
        let masks = ["data.weight", "data.to", "data.lines.price"].map(str::to_owned);
        let envelope = Envelope { kind: "parcel", at: Timestamp::EPOCH, sequence: Some(3), is_for_people: false };
        for (text, expected) in [
            ("${type} ${sequence}: ${payload.weight} kg", r#""parcel 3: X kg""#),
            ("${data.total}", "1.10"),
            ("${data.lines}", r#"[{"price":"X"}]"#),
            ("${data.lines|length}", "1"),
            ("${data.lines|map(attribute='price')|sum}", r#""X""#),
            ("${data.weight / 2}", r#""X""#),
            ("${data.weight * 2}", r#""X""#),
            ("${data.weight > 5}", r#""X""#),
            ("Dear ${data.to.name}${data.none}!", r#""Dear X!""#),
            ("${'heavy' if data.weight > 5 else 'light'}", r#""X""#),
            ("${[data.to, data.total]}", r#"["X",1.10]"#),
            ("${data.to|length}", r#""X""#),
        ] {
            let input = RuleInput::new(&text.into(), &Template::stored(&text.into()), payload).unwrap();
            assert!(!input.data.contains("unread"));
            let rendered = input.render_masked(&masks, envelope).unwrap();
            assert_eq!(rendered.to_string(), expected.replace('X', MASK), "{text}");
        }
    }
}
