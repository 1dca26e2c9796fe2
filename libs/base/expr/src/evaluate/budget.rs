//! The limit on time and memory.
//!
//! One unit is about one byte that is read or allocated. Work is counted instead of timed, so that an expression has the same result
//! on every machine and under any load.
//!
//! Values share their parts, so `[text] * 100000` is cheap to build however long the text is. Whatever looks inside a value therefore
//! [measures](Budget::measure) it first, and pays for each part as often as it occurs.

use minijinja::Value;
use minijinja::value::ValueKind;

use super::value::{DEPTH_MAX, Map, check_valid, exact, fields, is_container, items, map_children, rounded};
use crate::NoValue;

/// Units for one expression: about ten passes over a typical document of 1 MiB.
const EXPRESSION_MAX: usize = 16 * 1024 * 1024;
/// Units for all expressions of a template.
const TOTAL_MAX: usize = 3 * EXPRESSION_MAX;

/// Visiting a value.
pub(super) const VISIT: usize = 16;
/// An item of a new list.
pub(super) const SLOT: usize = 32;
/// Calling a filter, test or function.
pub(super) const CALL: usize = 128;
/// A new list or map, apart from its items.
const CONTAINER: usize = 256;
/// Printing a float such as `1e308`, which is written with all its zeros.
const LONG_FLOAT: usize = 320;
/// How much more it costs to print a container than to visit it.
pub(super) const PRINTING_FACTOR: usize = 8;

#[derive(Debug)]
pub(super) struct Budget {
    spent: usize,
    /// What `spent` may reach in all.
    total: usize,
    /// What `spent` may reach during the current expression.
    limit: usize,
}

/// What measuring has found.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Size {
    pub(super) units: usize,
    /// How deep containers that are not empty nest.
    pub(super) depth: usize,
    pub(super) has_exact: bool,
}

impl Budget {
    /// A budget of at most `units`.
    pub(super) fn new(units: usize) -> Self {
        Self { spent: 0, total: units.min(TOTAL_MAX), limit: 0 }
    }

    pub(super) fn start_expression(&mut self) {
        self.limit = self.total.min(self.spent.saturating_add(EXPRESSION_MAX));
    }

    /// The units that were used. Work beyond the limit was not done.
    pub(super) fn used(&self) -> usize {
        self.spent.min(self.limit)
    }

    pub(super) fn spend(&mut self, units: usize) -> Result<(), NoValue> {
        self.spent = self.spent.saturating_add(units);
        if self.spent > self.limit { Err(exhausted()) } else { Ok(()) }
    }

    pub(super) fn spend_each(&mut self, count: usize, units: usize) -> Result<(), NoValue> {
        self.spend(count.saturating_mul(units))
    }

    /// Pays for one pass over `value` if it is a string.
    pub(super) fn read_text(&mut self, value: &Value) -> Result<(), NoValue> {
        self.spend(value.as_str().map_or(0, str::len))
    }

    /// Pays for one pass over all of `value`, and checks that it is safe to recurse into it.
    pub(super) fn measure(&mut self, value: &Value) -> Result<Size, NoValue> {
        self.measure_all([value])
    }

    pub(super) fn measure_all<'a>(&mut self, values: impl IntoIterator<Item = &'a Value>) -> Result<Size, NoValue> {
        let mut size = Size::default();
        for value in values {
            self.visit(value, 0, &mut size)?;
        }
        Ok(size)
    }

    fn visit(&mut self, value: &Value, depth: usize, size: &mut Size) -> Result<(), NoValue> {
        if depth > DEPTH_MAX {
            return Err(NoValue(format!("a value nests more than {DEPTH_MAX} levels deep")));
        }
        let mut units = VISIT;
        match value.kind() {
            ValueKind::String => units += value.as_str().map_or(0, str::len),
            ValueKind::Number if is_long_float(value) => units += LONG_FLOAT,
            ValueKind::Seq => {
                for item in items(value).unwrap_or_default() {
                    self.visit(item, depth + 1, size)?;
                }
            }
            ValueKind::Map => {
                for (key, value) in fields(value).into_iter().flatten() {
                    self.visit(key, depth + 1, size)?;
                    self.visit(value, depth + 1, size)?;
                }
            }
            _ => match exact(value) {
                Some(exact) => {
                    units += exact.text.as_str().len() + usize::from(is_long_float(&rounded(value))) * LONG_FLOAT;
                    size.has_exact = true;
                }
                None => check_valid(value)?,
            },
        }
        size.units += units;
        size.depth = size.depth.max(depth);
        self.spend(units)
    }

    /// Pays for converting `value` to text.
    pub(super) fn print(&mut self, value: &Value) -> Result<Size, NoValue> {
        let size = self.measure(value)?;
        if size.depth > 0 {
            self.spend_each(size.units, PRINTING_FACTOR)?;
        }
        Ok(size)
    }

    /// Pays for pretty-printing a measured value. Each level indents every line inside it.
    pub(super) fn print_indented(&mut self, size: Size) -> Result<(), NoValue> {
        self.spend_each(size.units, PRINTING_FACTOR + size.depth * size.depth / 8)
    }

    /// Measures `value`, and returns it with all exact numbers rounded, so that minijinja can compare it or compute with it.
    pub(super) fn round_all(&mut self, value: &Value) -> Result<Value, NoValue> {
        if self.measure(value)?.has_exact { self.rounded_copy(value) } else { Ok(value.clone()) }
    }

    /// Like [`round_all`](Self::round_all), for a value that is already measured.
    pub(super) fn rounded_copy(&mut self, value: &Value) -> Result<Value, NoValue> {
        if !is_container(value) {
            return Ok(rounded(value));
        }
        self.spend(CONTAINER + value.len().unwrap_or(0) * SLOT)?;
        map_children(value, &mut |child| self.rounded_copy(child))
    }

    /// Pays for a result of minijinja, and collects it if it is lazy.
    pub(super) fn adopt(&mut self, value: Value) -> Result<Value, NoValue> {
        let is_collected = items(&value).is_some() || fields(&value).is_some();
        match value.kind() {
            _ if is_collected => self.spend_each(value.len().unwrap_or(0), SLOT)?,
            ValueKind::Seq | ValueKind::Iterable => return self.collect(&value).map(Value::from_object),
            ValueKind::Map => {
                let mut map = Map::new();
                for key in self.collect(&value)? {
                    let field = value.get_item(&key).unwrap_or_default();
                    map.insert(key, field);
                }
                self.spend(CONTAINER)?;
                return Ok(Value::from_object(map));
            }
            _ => self.read_text(&value)?,
        }
        Ok(value)
    }

    /// The items of a sequence, the keys of a map or the characters of a string.
    pub(super) fn collect(&mut self, value: &Value) -> Result<Vec<Value>, NoValue> {
        let mut collected = Vec::new();
        for item in value.try_iter().map_err(super::failure)? {
            check_valid(&item)?;
            // `zip` and `items` allocate a tuple for each item.
            let inner = if item.is_tuple() { item.len().unwrap_or(0) } else { 0 };
            self.spend_each(1 + inner, SLOT)?;
            collected.push(item);
        }
        Ok(collected)
    }
}

fn is_long_float(number: &Value) -> bool {
    let is_long = |float: f64| float != 0.0 && !(1e-9..1e16).contains(&float.abs());
    !number.is_integer() && f64::try_from(number.clone()).is_ok_and(is_long)
}

pub(super) fn exhausted() -> NoValue {
    NoValue("it needs more time or memory than an expression may use".to_owned())
}
