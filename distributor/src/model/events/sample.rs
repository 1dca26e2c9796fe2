//! Made-up payloads for test messages.

use clock::Timestamp;
use domain::delivery::DeliveryStatus;
use expr::{Json, Template};
use serde_json::{Map, Value, json};

use super::event::Inputs;
use super::event_types::order_events;
use super::fields::{alternatives, expressions, in_payload, type_of};
use crate::model::routing::diagnostics::Diagnostics;

/// The type of test messages. It is never that of the sample, so that no receiver acts on made-up data.
pub(crate) const TEST: &str = "test";
/// The `sequence` of a test message with a sample.
pub(crate) const SEQUENCE: u32 = 1;
/// Most subschemas in a sample, and how deep they nest. References can form circles.
const VALUES_MAX: u32 = 1_000;
const DEPTH_MAX: usize = 12;
/// Longest example that is taken from a schema, in bytes.
const EXAMPLE_MAX: usize = 256;
/// Most fields whose type is guessed.
const GUESSES_MAX: usize = 32;
/// Units of work for all trials of a template, and for one of its texts.
const UNITS_MAX: usize = 16 * 1024 * 1024;
const UNITS_PER_TEXT: usize = 256 * 1024;

/// The payload of a test message.
pub(crate) fn labelled(mut sample: Value) -> String {
    if let Some(fields) = sample.as_object_mut() {
        fields.entry("message").or_insert("This is a test.".into());
    }
    sample.to_string()
}

/// A payload of the type `kind` with all fields of its schema, also the optional ones.
pub(crate) fn of_type(kind: &str, schema: &Value, now: Timestamp) -> Value {
    let mut sample = Sampler { root: schema, now, count: 0 }.value(schema, 0);
    if order_events().any(|each| each == kind) {
        sample["status"] = json!(match kind.trim_start_matches("delivery_") {
            "completed" => DeliveryStatus::Delivered.name(),
            "picked_up" => DeliveryStatus::InFlight.name(),
            status => status,
        });
    }
    sample
}

struct Sampler<'a> {
    root: &'a Value,
    now: Timestamp,
    count: u32,
}

impl Sampler<'_> {
    fn value(&mut self, schema: &Value, depth: usize) -> Value {
        self.count += 1;
        if self.count > VALUES_MAX || depth > DEPTH_MAX {
            return Value::Null;
        }
        let mut given = [&schema["const"], &schema["enum"][0], &schema["examples"][0]].into_iter();
        if let Some(value) = given.find(|value| !value.is_null() && value.to_string().len() <= EXAMPLE_MAX) {
            return value.clone();
        }
        let mut fields = Map::new();
        for (name, each) in schema["properties"].as_object().into_iter().flatten() {
            if self.count < VALUES_MAX && name.len() <= EXAMPLE_MAX {
                fields.insert(name.clone(), self.value(each, depth + 1));
            }
        }
        for each in alternatives(self.root, schema) {
            match self.value(each, depth + 1) {
                Value::Object(more) => fields = more.into_iter().chain(fields).collect(),
                other if fields.is_empty() && !other.is_null() => return other,
                _ => {}
            }
        }
        match type_of(schema) {
            // Numbers differ, so that a template can divide by a difference.
            Some("number" | "integer") => self.count.into(),
            Some("string") if schema["format"] == "date-time" => self.now.to_string().into(),
            Some("string") => TEST.into(),
            Some("boolean") => true.into(),
            Some("array") => json!([self.value(&schema["items"], depth + 1)]),
            _ => fields.into(),
        }
    }
}

/// Tries a template on samples.
pub(crate) struct Trial {
    texts: Vec<Template>,
    now: Timestamp,
    units_left: usize,
}

impl Trial {
    pub(crate) fn new(mut template: Json, now: Timestamp) -> Self {
        let texts = expressions(&mut template).into_iter();
        Self { texts: texts.map(|text| Template::stored(text)).collect(), now, units_left: UNITS_MAX }
    }

    /// How many of its texts cannot be filled in.
    pub(crate) fn failures(&mut self, sample: &Value) -> usize {
        let inputs = Inputs::numbered(Some(TEST), Some(self.now), Some(SEQUENCE), &sample.to_string());
        let values = inputs.values(&mut Diagnostics::default());
        let fails = |text: &&Template| {
            let rendered = text.render_within(values, self.units_left.min(UNITS_PER_TEXT));
            self.units_left = self.units_left.saturating_sub(rendered.work);
            rendered.result.is_err()
        };
        self.texts.iter().filter(fails).count()
    }

    /// A payload of a type without a schema. It has the fields that the template reads, with values that it can use.
    pub(crate) fn guess(&mut self) -> Value {
        let mut paths: Vec<_> = self.texts.iter().flat_map(Template::paths).collect();
        paths.sort();
        paths.dedup();
        let fields = in_payload(&paths).filter(|names| (1..=DEPTH_MAX).contains(&names.len()));
        let (fields, mut sample): (Vec<_>, _) = (fields.collect(), json!({}));
        for names in &fields {
            *place(&mut sample, names) = json!(1);
        }
        let mut failures = self.failures(&sample);
        for names in fields.iter().take(GUESSES_MAX) {
            for value in [json!([]), json!(TEST), json!(self.now.to_string()), json!({})] {
                let mut changed = sample.clone();
                *place(&mut changed, names) = value;
                let left = self.failures(&changed);
                if left < failures {
                    (sample, failures) = (changed, left);
                }
            }
        }
        sample
    }
}

/// The value at a path. It creates the objects and lists on the way.
fn place<'a>(value: &'a mut Value, names: &[String]) -> &'a mut Value {
    names.iter().fold(value, |value, name| {
        if let Ok(index) = name.parse::<u8>().map(usize::from) {
            let mut items = value.as_array().cloned().unwrap_or_default();
            items.resize(items.len().max(index + 1), Value::Null);
            *value = items.into();
            return &mut value[index];
        }
        if !value.is_object() {
            *value = json!({});
        }
        &mut value[name]
    })
}

#[cfg(test)]
mod tests {
    use domain::delivery::Delivery;

    use super::*;
    use crate::model::events::event_types::built_in;

    #[test]
    fn the_sample_of_each_step_is_an_order() {
        for each in built_in().iter().filter(|each| each.name.starts_with("delivery_")) {
            let sample = of_type(each.name, &each.schema.clone().into(), Timestamp::EPOCH);
            serde_json::from_value::<Delivery>(sample).unwrap();
        }
    }

    #[test]
    fn a_recursive_schema_has_a_small_sample() {
        let again = json!({ "$ref": "#" });
        let schema = json!({ "properties": { "a": again, "b": again }, "anyOf": [again, again] });
        assert!(of_type("tree", &schema, Timestamp::EPOCH).to_string().len() < 20_000);
    }
}
