//! Filters, and what each one costs.
//!
//! A filter pays for its arguments before it runs, and for its result afterwards. Those whose time or result can be a multiple of
//! their arguments pay for that in advance, unless minijinja's fuel covers it. Filters that call other filters or tests for each item
//! are implemented here, so that each call pays.

use minijinja::Value;

use super::budget::{CALL, PRINTING_FACTOR, SLOT, VISIT};
use super::value::{is_container, rounded};
use super::warnings::tests_presence;
use super::{Arguments, Evaluator, failure, invalid};
use crate::NoValue;
use crate::language::exists;

/// How often `map` may apply `map`, as in `map('map', 'upper')`.
const MAP_NESTING_MAX: usize = 4;
/// Items for which `batch` reserves room at most, unless it fills them.
const RESERVED_MAX: usize = 1024;
/// Rounding to tens, or to very many digits, prints about a thousand digits.
const LONG_ROUNDING: usize = 4096;

impl Evaluator<'_> {
    /// `value|name(arguments)`
    pub(super) fn filter(&mut self, name: &str, value: &Value, mut arguments: Arguments) -> Result<Value, NoValue> {
        self.budget.spend(CALL)?;
        let value = match name {
            // These return a part of their arguments, which is paid for when it is used.
            "default" | "d" | "bool" => return self.builtin(name, value.clone(), arguments),
            "length" | "count" | "first" | "last" => {
                self.budget.read_text(value)?;
                return self.builtin(name, rounded(value), arguments);
            }
            "attr" => {
                return match arguments.positional.as_slice() {
                    [key] => self.item(value, key),
                    _ => Err(invalid("attr takes one argument")),
                };
            }
            "seconds" => return self.seconds(value, &arguments),
            "tojson" => return self.tojson(value, arguments),
            "urlencode" => return self.urlencode(value, &arguments),
            "map" => return self.map(value, arguments),
            "select" | "reject" | "selectattr" | "rejectattr" => return self.select(name, value, arguments),
            "sort" | "min" | "max" | "unique" | "groupby" | "dictsort" => {
                return self.by_order(name, value, arguments);
            }
            "list" | "reverse" | "items" | "batch" | "slice" | "chain" | "zip" => {
                self.prepare_rearranging(name, value, &mut arguments)?
            }
            "abs" | "int" | "float" | "round" => self.prepare_number(name, value, &mut arguments)?,
            "sum" => self.prepare_sum(value, &mut arguments)?,
            "join" => self.prepare_join(value, &mut arguments)?,
            _ => self.prepare_text(name, value, &mut arguments)?,
        };
        let result = self.builtin(name, value, arguments)?;
        self.budget.adopt(result)
    }

    pub(super) fn builtin(&mut self, name: &str, value: Value, arguments: Arguments) -> Result<Value, NoValue> {
        let arguments = arguments.after(Some(value));
        self.state().apply_filter(name, &arguments).map_err(failure)
    }

    /// The value at a path such as `address.lines.0`.
    pub(super) fn attribute(&mut self, value: &Value, path: &Value, is_optional: bool) -> Result<Value, NoValue> {
        let Some(path) = path.as_str() else {
            return self.item(value, path);
        };
        self.budget.spend(path.len())?;
        path.split('.').try_fold(value.clone(), |value, field| {
            self.field(&value, &field.parse::<usize>().map_or_else(|_| field.into(), Value::from), is_optional)
        })
    }

    /// The attribute at `path` of each item.
    pub(super) fn attributes(&mut self, list: &Value, path: &Value, is_optional: bool) -> Result<Vec<Value>, NoValue> {
        let items = self.budget.collect(list)?;
        items.iter().map(|item| self.attribute(item, path, is_optional)).collect()
    }

    fn map(&mut self, list: &Value, mut arguments: Arguments) -> Result<Value, NoValue> {
        if let Some(path) = arguments.named.remove("attribute") {
            let default = arguments.named.remove("default").unwrap_or_default();
            if arguments.values().next().is_some() {
                return Err(invalid("map takes either a filter, or attribute and default"));
            }
            let or_default = |value: Value| if value.is_undefined() { default.clone() } else { value };
            return Ok(self.attributes(list, &path, !default.is_undefined())?.into_iter().map(or_default).collect());
        }
        let names = arguments.positional.iter().map(Value::as_str);
        if names.take_while(|name| *name == Some("map")).count() >= MAP_NESTING_MAX {
            return Err(invalid(&format!("map nests more than {MAP_NESTING_MAX} levels deep")));
        }
        let (name, rest) = self.named_by(&arguments.positional, "filter")?;
        let mut mapped = Vec::new();
        for item in self.budget.collect(list)? {
            let arguments = self.pass_on(rest)?;
            mapped.push(self.filter(name, &item, arguments)?);
        }
        Ok(Value::from_object(mapped))
    }

    fn select(&mut self, name: &str, list: &Value, arguments: Arguments) -> Result<Value, NoValue> {
        let Arguments { positional, named } = arguments;
        let (path, rest) = match positional.split_first() {
            _ if !named.is_empty() => return Err(invalid(&format!("{name} takes no named arguments"))),
            _ if !name.ends_with("attr") => (None, positional.as_slice()),
            Some((path, rest)) => (Some(path), rest),
            None => return Err(invalid(&format!("{name} needs the name of an attribute"))),
        };
        let test = rest.first().filter(|test| !test.is_none() && !test.is_undefined());
        let test = test.map(|_| self.named_by(rest, "test")).transpose()?;
        let mut selected = Vec::new();
        for item in self.budget.collect(list)? {
            let subject = match path {
                Some(path) => self.attribute(&item, path, test.is_some_and(|(test, _)| tests_presence(test)))?,
                None => item.clone(),
            };
            let passes = match test {
                Some((test, rest)) => self.pass_on(rest).and_then(|rest| self.test(test, &subject, rest))?,
                None => self.holds(&subject),
            };
            if passes == name.starts_with("select") {
                selected.push(item);
            }
        }
        Ok(Value::from_object(selected))
    }

    /// Splits arguments into the name of a `kind`, which is `filter` or `test`, and the arguments for that.
    fn named_by<'a>(&mut self, arguments: &'a [Value], kind: &str) -> Result<(&'a str, &'a [Value]), NoValue> {
        let name = arguments.first().and_then(Value::as_str);
        let name = name.ok_or_else(|| invalid(&format!("expected the name of a {kind}")))?;
        if !exists(kind, name) {
            return Err(NoValue(format!("unknown {kind}: {}", crate::outcome::quote(name))));
        }
        Ok((name, &arguments[1..]))
    }

    fn pass_on(&mut self, arguments: &[Value]) -> Result<Arguments, NoValue> {
        self.budget.spend_each(arguments.len(), VISIT)?;
        Ok(Arguments { positional: arguments.to_vec(), ..Arguments::default() })
    }

    /// For filters that move items without looking inside them.
    fn prepare_rearranging(&mut self, name: &str, list: &Value, arguments: &mut Arguments) -> Result<Value, NoValue> {
        for operand in [list].into_iter().chain(arguments.values()) {
            self.budget.read_text(operand)?;
        }
        if let Some(count) = arguments.positional.first_mut().filter(|_| matches!(name, "batch" | "slice")) {
            *count = rounded(count);
            let count = count.as_usize().unwrap_or(0);
            let is_filled = arguments.positional.len() > 1;
            let slots = if is_filled { count } else { count.min(RESERVED_MAX) };
            self.budget.spend_each(slots, SLOT)?;
        }
        if name == "chain" && list.kind() == minijinja::value::ValueKind::Map {
            // Each key is looked up in each map.
            let size = self.budget.measure_all([list].into_iter().chain(arguments.values()))?;
            self.budget.spend_each(size.units, arguments.positional.len())?;
        }
        Ok(rounded(list))
    }

    fn prepare_number(&mut self, name: &str, value: &Value, arguments: &mut Arguments) -> Result<Value, NoValue> {
        self.budget.read_text(value)?;
        if name == "round" {
            let precision = arguments.positional.first_mut().or(arguments.named.get_mut("precision"));
            if let Some(precision) = precision {
                *precision = rounded(precision);
                if precision.as_usize().is_none_or(|digits| digits > 20) {
                    self.budget.spend(LONG_ROUNDING)?;
                }
            }
        }
        self.budget.measure_all([value].into_iter().chain(arguments.values()))?;
        Ok(rounded(value))
    }

    /// Applies the argument `attribute`, which may also be given at `position`, so that the rest of each item costs nothing.
    fn project(&mut self, list: &Value, arguments: &mut Arguments, position: usize) -> Result<Value, NoValue> {
        let positional = arguments.positional.get_mut(position).map(std::mem::take);
        let is_given = |path: &Value| !path.is_none() && !path.is_undefined();
        let path = positional.filter(is_given).or_else(|| arguments.named.remove("attribute"));
        let items = match path.filter(is_given) {
            Some(path) => self.attributes(list, &path, false)?,
            None if is_container(list) => return Ok(list.clone()),
            None => self.budget.collect(&rounded(list))?,
        };
        Ok(Value::from_object(items))
    }

    fn prepare_sum(&mut self, list: &Value, arguments: &mut Arguments) -> Result<Value, NoValue> {
        let list = self.project(list, arguments, 0)?;
        let start = arguments.positional.get_mut(1).or(arguments.named.get_mut("start"));
        if let Some(start) = start {
            *start = rounded(start);
            if is_container(start) || start.as_str().is_some() {
                // Each addition copies the sum so far. Lists are copied only every 32nd time.
                let is_list = is_container(start) && !start.is_tuple();
                let copies = list.len().unwrap_or(0) / if is_list { 32 } else { 1 };
                let size = self.budget.measure_all([&list, start])?;
                self.budget.spend_each(size.units, copies)?;
                return Ok(list);
            }
        }
        self.budget.round_all(&list)
    }

    fn prepare_join(&mut self, list: &Value, arguments: &mut Arguments) -> Result<Value, NoValue> {
        let list = self.project(list, arguments, 1)?;
        let size = self.budget.measure(&list)?;
        if size.depth > 1 {
            self.budget.spend_each(size.units, PRINTING_FACTOR)?;
        }
        for separator in arguments.values() {
            self.budget.print(separator)?;
        }
        Ok(list)
    }

    /// For filters that take their operand and arguments as text. An unknown filter ends here too.
    fn prepare_text(&mut self, name: &str, value: &Value, arguments: &mut Arguments) -> Result<Value, NoValue> {
        let size = self.budget.print(value)?;
        let mut argument_units = 0;
        for argument in arguments.values() {
            argument_units += self.budget.print(argument)?.units;
        }
        let text = value.as_str().unwrap_or_default();
        let first = arguments.positional.first();
        match name {
            "pprint" => self.budget.print_indented(size)?,
            // Each character is searched among those to remove.
            "trim" => self.budget.spend_each(size.units, argument_units / 32)?,
            "lines" => self.budget.spend_each(text.lines().count(), SLOT)?,
            "split" => {
                let limit = arguments.positional.get(1).and_then(Value::as_usize);
                let parts = match first.and_then(Value::as_str) {
                    Some(separator) => text.split(separator).count(),
                    None => text.split_whitespace().count(),
                };
                self.budget.spend_each(parts.min(limit.unwrap_or(parts)), SLOT)?;
            }
            "format" => {
                // A named argument can be inserted any number of times.
                self.budget.spend_each(text.matches("%(").count(), argument_units)?;
                if text.split('%').skip(1).any(|spec| !spec.starts_with('s')) {
                    for argument in arguments.positional.iter_mut().chain(arguments.named.values_mut()) {
                        *argument = self.budget.round_all(argument)?;
                    }
                }
            }
            _ => {}
        }
        Ok(value.clone())
    }
}
