//! Converts the value of an expression to the JSON that a template inserts.

use std::collections::BTreeMap;

use minijinja::Value;
use minijinja::value::ValueKind;

use super::value::{check_valid, exact, fields, items};
use super::{Evaluator, invalid};
use crate::json::NESTING_MAX;
use crate::syntax::Node;
use crate::{Json, NoValue, Number};

/// Most bytes that one template inserts.
const INSERTED_MAX: usize = 1024 * 1024;
/// What a null, a boolean or a number that fits a float or an integer counts for.
const SCALAR_BYTES: usize = 4;

impl Evaluator<'_> {
    /// Evaluates an expression whose value is inserted inside `depth` arrays and objects.
    pub(crate) fn insertion(&mut self, node: &Node, depth: usize) -> Result<Json, NoValue> {
        let value = self.expression(node)?;
        self.output(&value, depth)
    }

    /// Converts a value that is not inserted as it is. It has the limit of a template to itself.
    pub(super) fn json_of(&mut self, value: &Value) -> Result<Json, NoValue> {
        let inserted = std::mem::take(&mut self.inserted);
        let json = self.output(value, 0);
        self.inserted = inserted;
        json
    }

    /// Each part is counted before it is copied.
    fn output(&mut self, value: &Value, depth: usize) -> Result<Json, NoValue> {
        match (items(value), fields(value)) {
            (None, None) => self.scalar(value),
            _ if depth >= NESTING_MAX => Err(NoValue(format!("its result nests more than {NESTING_MAX} levels deep"))),
            (Some(items), _) => {
                self.count(1 + items.len())?;
                let mut array = Vec::with_capacity(items.len());
                for item in items {
                    array.push(self.output(item, depth + 1)?);
                }
                Ok(Json::Array(array))
            }
            (_, Some(fields)) => {
                self.count(1)?;
                let mut object = BTreeMap::new();
                for (key, value) in fields {
                    object.insert(self.field_name(key)?, self.output(value, depth + 1)?);
                }
                Ok(Json::Object(object))
            }
        }
    }

    fn scalar(&mut self, value: &Value) -> Result<Json, NoValue> {
        check_valid(value)?;
        if let Some(text) = value.as_str() {
            self.count(text.len() + 2)?;
            return Ok(text.into());
        }
        if let Some(exact) = exact(value) {
            self.count(exact.text.as_str().len())?;
            return Ok(exact.text.clone().into());
        }
        self.count(SCALAR_BYTES)?;
        Ok(match value.kind() {
            ValueKind::Undefined | ValueKind::None => Json::Null,
            ValueKind::Bool => value.is_true().into(),
            ValueKind::Number if value.is_integer() => Number::from_valid(value.to_string()).into(),
            ValueKind::Number => {
                // JSON has no infinity and no NaN.
                let float = f64::try_from(value.clone()).ok().and_then(serde_json::Number::from_f64);
                float.as_ref().map(Number::from).into()
            }
            _ => value.to_string().into(),
        })
    }

    fn field_name(&mut self, key: &Value) -> Result<String, NoValue> {
        match key.kind() {
            ValueKind::String | ValueKind::Number | ValueKind::Bool => self.count(2)?,
            kind => return Err(invalid(&format!("the key of an object must be a string, not {kind}"))),
        }
        Ok(match self.scalar(key)? {
            Json::String(name) => name,
            other => other.to_string(),
        })
    }

    fn count(&mut self, bytes: usize) -> Result<(), NoValue> {
        self.inserted += bytes;
        if self.inserted > INSERTED_MAX {
            return Err(NoValue(format!("its values have more than {INSERTED_MAX} bytes")));
        }
        Ok(())
    }
}
