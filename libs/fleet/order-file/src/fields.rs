//! Maps a file's column or member names to the fields of an order.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value};

use crate::BadLine;
use crate::names::{Field, Meaning, end_of, meaning, mentions_seconds};

/// The fields for the time at which an order is placed.
pub(crate) const TIMES: [Field; 3] = ["time", "at_sec", "timestamp"];

/// Groups of fields of which one is enough.
const ALTERNATIVES: [&[Field]; 6] = [
    &TIMES,
    &["weight", "class"],
    &["origin.lat", "origin.x"],
    &["origin.lon", "origin.y"],
    &["destination.lat", "destination.x"],
    &["destination.lon", "destination.y"],
];

/// Maximum number of names whose meaning is cached. A file has few names, but JSON may use data as names.
const CACHED_MAX: usize = 10_000;

/// Finds the fields that the caller wants.
pub(crate) struct Fields<'a> {
    pub(crate) wanted: &'a [Field],
    known: HashMap<String, Meaning>,
    ends: HashMap<String, Option<Field>>,
    /// Names that were not used.
    pub(crate) unused: BTreeSet<String>,
}

impl<'a> Fields<'a> {
    pub(crate) fn new(wanted: &'a [Field]) -> Self {
        Self { wanted, known: HashMap::new(), ends: HashMap::new(), unused: BTreeSet::new() }
    }

    fn meaning(&mut self, name: &str) -> Meaning {
        if let Some(known) = self.known.get(name) {
            return *known;
        }
        let meaning = match meaning(name) {
            Meaning::Exact(field) | Meaning::Common(field) | Meaning::Similar(field)
                if !self.wanted.contains(&field) =>
            {
                Meaning::Other
            }
            meaning => meaning,
        };
        if self.known.len() < CACHED_MAX {
            self.known.insert(name.to_owned(), meaning);
        }
        meaning
    }

    /// The end of the trip that a name stands for: `origin` or `destination`.
    pub(crate) fn end(&mut self, name: &str) -> Option<Field> {
        if let Some(known) = self.ends.get(name) {
            return *known;
        }
        let end = end_of(name);
        if self.ends.len() < CACHED_MAX {
            self.ends.insert(name.to_owned(), end);
        }
        end
    }

    /// Whether the file's name for `field` states the unit seconds, as `at_sec` and `Time (s)` do.
    pub(crate) fn is_named_seconds(&self, field: Field) -> bool {
        self.known.iter().any(|(name, meaning)| {
            [Meaning::Exact(field), Meaning::Common(field)].contains(meaning)
                && !self.unused.contains(name)
                && mentions_seconds(name)
        })
    }

    /// How many of the names are fields.
    pub(crate) fn count<'n>(&mut self, names: impl Iterator<Item = &'n str>) -> usize {
        names.filter(|name| matches!(self.meaning(name), Meaning::Exact(_) | Meaning::Common(_))).count()
    }

    /// The field for each name, if it has one. A documented name takes precedence over common ones.
    ///
    /// # Errors
    /// If two names mean the same field, or if an unclear name could be a missing field.
    pub(crate) fn of(&mut self, line: u64, names: &[&str]) -> Result<Vec<Option<Field>>, BadLine> {
        let meanings: Vec<Meaning> = names.iter().map(|name| self.meaning(name)).collect();
        let has_exact = |field: Field| {
            (meanings.iter()).any(|other| matches!(other, Meaning::Exact(exact) if are_alternatives(field, exact)))
        };
        let mut found: Vec<Option<Field>> = Vec::with_capacity(names.len());
        for (name, meaning) in names.iter().zip(&meanings) {
            let field = match *meaning {
                Meaning::Exact(field) => Some(field),
                Meaning::Common(field) if !has_exact(field) => Some(field),
                _ => None,
            };
            if let Some(first) = field.and_then(|field| found.iter().position(|other| *other == Some(field))) {
                let expected = format!("one column for it: rename or remove {:?} or {name:?}", names[first]);
                return Err(BadLine::new(line, field.unwrap_or_default(), "two columns", expected));
            }
            if field.is_none() && !name.trim().is_empty() && !self.unused.contains(*name) {
                self.unused.insert((*name).to_owned());
            }
            found.push(field);
        }
        for (name, meaning) in names.iter().zip(&meanings) {
            if let Meaning::Similar(field) = *meaning
                && !found.iter().flatten().any(|other| are_alternatives(field, other))
            {
                let expected = format!("{field}{}: rename it if that is meant, or else remove it", unit(field));
                return Err(BadLine::new(line, *name, "an unknown name", expected));
            }
        }
        Ok(found)
    }
}

/// Whether one field can replace the other.
pub(crate) fn are_alternatives(a: Field, b: Field) -> bool {
    a == b || ALTERNATIVES.iter().any(|fields| fields.contains(&a) && fields.contains(&b))
}

/// The unit of a field, for messages.
fn unit(field: Field) -> &'static str {
    match field {
        "time" | "at_sec" | "timestamp" | "deadline" | "not_before" => " in seconds or as an ISO time",
        "weight" => " in kg",
        _ if field.ends_with(".x") || field.ends_with(".y") => " in km",
        _ if field.contains('.') => " in degrees",
        _ => "",
    }
}

/// Stores a value at the path of its field.
pub(crate) fn set(order: &mut Map<String, Value>, field: Field, value: Value) {
    let Some((end, axis)) = field.split_once('.') else {
        order.insert(field.to_owned(), value);
        return;
    };
    let place = order.entry(end).or_insert_with(|| Value::Object(Map::new()));
    if let Value::Object(place) = place {
        place.insert(axis.to_owned(), value);
    }
}
