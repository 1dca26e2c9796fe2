//! Filters that compare items with each other: `sort`, `min`, `max`, `unique`, `groupby` and `dictsort`.
//!
//! minijinja can order only rounded numbers. So it gets a rounded copy, and the items in its result are exchanged for the originals.

use std::collections::{BTreeMap, VecDeque};
use std::ptr;

use minijinja::Value;

use super::budget::{CALL, SLOT};
use super::compare::parse_time;
use super::value::{Group, children, fields, items, map_children, rounded};
use super::{Arguments, Evaluator};
use crate::NoValue;

impl Evaluator<'_> {
    pub(super) fn by_order(&mut self, name: &str, list: &Value, mut arguments: Arguments) -> Result<Value, NoValue> {
        let has_exact = self.budget.measure(list)?.has_exact;
        let argument_units = self.budget.measure_all(arguments.values())?.units;
        self.budget.spend_each(list.len().unwrap_or(0), argument_units)?;
        let keys = self.pay_for_comparisons(name, list, &arguments)?;
        let ordered = items(list).filter(|_| matches!(name, "sort" | "min" | "max"));
        if ordered.is_some_and(|items| items.len() > 1) {
            self.warn_of_text_order(name, &keys);
        }
        let is_reversed = arguments.named.get("reverse").is_some_and(Value::is_true);
        if let Some(default) = arguments.named.get_mut("default") {
            *default = self.budget.round_all(default)?;
        }
        let copy = if has_exact { self.budget.rounded_copy(list)? } else { list.clone() };
        let mut result = self.builtin(name, copy.clone(), arguments)?;
        // minijinja has checked the arguments, but it orders times as text.
        if let Some(result) = ordered.and_then(|items| by_time(name, items, &keys, is_reversed)) {
            return self.budget.adopt(result);
        }
        if name == "groupby" {
            result = map_children(&result, &mut |group| self.adopt_group(group))?;
        }
        if has_exact {
            result = Originals::new(list, &copy).restore(&result)?;
        }
        self.budget.adopt(result)
    }

    /// Returns the keys that are compared.
    fn pay_for_comparisons(&mut self, name: &str, list: &Value, arguments: &Arguments) -> Result<Vec<Value>, NoValue> {
        let is_optional = arguments.named.contains_key("default");
        let path = arguments.positional.first().filter(|path| path.as_str().is_some());
        let keys = match path.or(arguments.named.get("attribute")).and_then(Value::as_str) {
            Some(paths) if name == "sort" => {
                let mut keys = Vec::new();
                for path in paths.split(',') {
                    self.budget.spend(SLOT)?;
                    keys.extend(self.attributes(list, &path.trim().into(), is_optional)?);
                }
                keys
            }
            Some(path) => self.attributes(list, &path.into(), is_optional)?,
            None if name == "dictsort" && arguments.named.get("by").and_then(Value::as_str) == Some("value") => {
                children(list).cloned().collect()
            }
            None => self.budget.collect(&rounded(list))?,
        };
        let size = self.budget.measure_all(&keys)?;
        if !matches!(name, "min" | "max") {
            self.budget.spend_each(size.units, keys.len().max(1).ilog2() as usize)?;
        }
        // Each comparison converts both strings to lower case, and the longest may be compared with all others.
        let longest = keys.iter().filter_map(Value::as_str).map(str::len).max();
        self.budget.spend_each(keys.len(), longest.unwrap_or(0))?;
        Ok(keys)
    }

    /// minijinja's group has a lazy list, and cannot be copied.
    fn adopt_group(&mut self, group: &Value) -> Result<Value, NoValue> {
        self.budget.spend(CALL)?;
        let part = |index| group.get_item_by_index(index).unwrap_or_default();
        Ok(Value::from_object(Group(vec![part(0), self.budget.adopt(part(1))?])))
    }
}

/// The result of `sort`, `min` or `max`, if each item has one key and that is a time.
fn by_time(name: &str, items: &[Value], keys: &[Value], is_reversed: bool) -> Option<Value> {
    if items.len() != keys.len() {
        return None;
    }
    let timed = keys.iter().zip(items).map(|(key, item)| Some((parse_time(key)?, item)));
    let mut timed = timed.collect::<Option<Vec<_>>>()?;
    let is_descending = name == "max" || (name == "sort" && is_reversed);
    timed.sort_by(|(a, _), (b, _)| if is_descending { b.cmp(a) } else { a.cmp(b) });
    let mut sorted = timed.into_iter().map(|(_, item)| item.clone());
    if name == "sort" { Some(sorted.collect()) } else { sorted.next() }
}

/// The items of a list, by their counterparts in its rounded copy.
///
/// Items such as `1.10` and `1.1` have the same counterpart. They are returned in their order, which these filters keep.
struct Originals(BTreeMap<Identity, VecDeque<Value>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity {
    Number(Value),
    /// The address of a container's content.
    Container(usize),
}

impl Identity {
    fn of(value: &Value) -> Option<Self> {
        if let Some(items) = items(value) {
            // Empty lists have no address of their own, and nothing to restore.
            return (!items.is_empty()).then(|| Self::Container(items.as_ptr().addr()));
        }
        let map = fields(value).map(|fields| Self::Container(ptr::from_ref(fields).addr()));
        map.or_else(|| value.is_number().then(|| Self::Number(value.clone())))
    }
}

impl Originals {
    fn new(list: &Value, copy: &Value) -> Self {
        let mut originals = Self(BTreeMap::new());
        for (original, counterpart) in children(list).zip(children(copy)) {
            if let Some(identity) = Identity::of(counterpart) {
                originals.0.entry(identity).or_default().push_back(original.clone());
            }
        }
        originals
    }

    fn restore(&mut self, value: &Value) -> Result<Value, NoValue> {
        if let Some(original) = Identity::of(value).and_then(|identity| self.0.get_mut(&identity)?.pop_front()) {
            return Ok(original);
        }
        if let Some(Group(parts)) = value.downcast_object_ref() {
            // The grouper is a part of an item, or a default that many groups share.
            let list = self.restore(&parts[1])?;
            return Ok(Value::from_object(Group(vec![parts[0].clone(), list])));
        }
        map_children(value, &mut |child| self.restore(child))
    }
}
