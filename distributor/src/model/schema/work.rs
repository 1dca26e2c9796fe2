//! Bounds the work of a check before it begins, by visiting each pair of subschema and value that the check might compare.
//!
//! It visits all alternatives, also those that the check would skip, and stops once the budget is used up.

use error::{Error, Result};
use serde_json::Value;

use super::outline::{Index, Outline};
use super::units::{STEPS_PER_UNIT, size};

/// The units of one request. Comparing a subschema with a value costs about as many units as the value has parts, so a
/// payload of the largest size can pass through a dozen subschemas even if it is nothing but digits and commas.
const REQUEST_UNITS: u64 = 8_000_000;
/// The units for following the references of all subschemas of a schema.
const REFERENCE_UNITS: u64 = 500_000;
/// Most subschemas that are applied within each other: two for each of the 128 levels of a payload, and some to spare.
const DEPTH_MAX: usize = 300;

#[derive(Debug, Clone, Copy)]
pub(super) enum TooMuch {
    Work,
    Depth,
}

/// The work that the checks of a request may still do.
#[derive(Debug)]
pub(crate) struct Budget {
    units: u64,
}

impl Budget {
    pub(crate) fn of_request() -> Self {
        Self { units: REQUEST_UNITS }
    }

    /// Takes the units for checking a value. Returns those of the most expensive `anyOf` or `oneOf` in it.
    pub(super) fn spend(&mut self, outline: &Outline, value: &Value) -> Result<u64, TooMuch> {
        self.visit(outline, 0, value, 0)
    }

    fn take(&mut self, units: u64) -> Result<(), TooMuch> {
        self.units = self.units.checked_sub(units).ok_or(TooMuch::Work)?;
        Ok(())
    }

    fn visit(&mut self, outline: &Outline, index: Index, value: &Value, depth: usize) -> Result<u64, TooMuch> {
        if depth > DEPTH_MAX {
            return Err(TooMuch::Depth);
        }
        let (own, before) = (&outline.subschemas[index], self.units);
        // Keywords such as `uniqueItems` read the whole value, and an error may copy it.
        self.take(size(value) + own.entries / STEPS_PER_UNIT)?;
        self.take(match value {
            Value::String(text) => matching(text, own.pattern_states),
            Value::Object(fields) => fields.keys().map(|name| matching(name, own.name_pattern_states)).sum(),
            _ => 0,
        })?;
        let mut largest_choice = 0;
        let mut apply = |index: &Index, value: &Value| {
            largest_choice = self.visit(outline, *index, value, depth + 1)?.max(largest_choice);
            Ok::<(), TooMuch>(())
        };
        for _ in 0..=u8::from(own.repeats) {
            own.in_place.iter().try_for_each(|index| apply(index, value))?;
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            let named = own.properties.get(name).map_or(&own.other_property[..], std::slice::from_ref);
            named.iter().chain(&own.any_property).try_for_each(|index| apply(index, field))?;
            own.property_name.iter().try_for_each(|index| apply(index, &name.as_str().into()))?;
        }
        for (position, item) in value.as_array().into_iter().flatten().enumerate() {
            own.tuple.get(position).into_iter().chain(&own.any_item).try_for_each(|index| apply(index, item))?;
        }
        Ok(if own.is_choice { before - self.units } else { largest_choice })
    }
}

/// Rejects a schema that has a subschema with which not even `null` could be checked.
pub(super) fn check_references(outline: &Outline) -> Result<()> {
    let mut budget = Budget { units: REFERENCE_UNITS };
    for (index, subschema) in outline.subschemas.iter().enumerate() {
        let (field, issue) = match budget.visit(outline, index, &Value::Null, 0) {
            Ok(_) => continue,
            Err(TooMuch::Work) => {
                ("schema".to_owned(), "its references apply too many subschemas to one value".to_owned())
            }
            Err(TooMuch::Depth) => (
                format!("schema{}", subschema.pointer.replace('/', ".")),
                format!(
                    "its references form a cycle, or a chain of more than {DEPTH_MAX}, without reaching a property or item"
                ),
            ),
        };
        return Err(Error::invalid(field, issue));
    }
    Ok(())
}

/// The units of matching a text: at worst, each byte advances every state that the bytes before it have reached.
fn matching(text: &str, states: u64) -> u64 {
    let bytes = text.len() as u64;
    bytes * bytes.min(states) / STEPS_PER_UNIT
}
