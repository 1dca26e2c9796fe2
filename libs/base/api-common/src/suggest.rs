//! Suggestions for misspelt names.

use serde::de::{self, DeserializeOwned, Deserializer, Visitor};

type Names = &'static [&'static str];

/// Most characters of a name that are compared.
const NAME_MAX_CHARS: usize = 80;
/// A shorter name is not taken as an abbreviation, as `ttl` is for `ttl_sec`.
const ABBREVIATION_MIN_CHARS: usize = 3;

/// The known name that `name` most likely stands for, if one is close: a typo, another case or separator, a singular, or a
/// name with a missing or an extra ending.
#[must_use]
pub fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = letters(name);
    let distance = |candidate: &&'a str| {
        let other = letters(candidate);
        let shorter = name.chars().count().min(other.chars().count());
        let edits = strsim::osa_distance(&name, &other);
        let is_typo = edits <= (shorter + 1) / 3;
        let is_abbreviation =
            shorter >= ABBREVIATION_MIN_CHARS && (name.starts_with(&other) || other.starts_with(&name));
        (is_typo || is_abbreviation).then_some((edits, *candidate))
    };
    let closest = known.iter().filter_map(distance).min_by_key(|(edits, _)| *edits);
    closest.map(|(_, candidate)| candidate)
}

pub(crate) fn letters(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.take(NAME_MAX_CHARS).flat_map(char::to_lowercase).collect()
}

/// The names of the fields of `T`, if it is a plain struct.
#[must_use]
pub fn field_names<T: DeserializeOwned>() -> Option<Names> {
    let mut names = None;
    // The probe always fails, once it has seen the names.
    drop(T::deserialize(Probe(&mut names)));
    names
}

struct Probe<'a>(&'a mut Option<Names>);

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom(""))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        *self.0 = Some(fields);
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn close_names_are_found_and_others_are_not() {
        let known = ["destinations", "data", "data_type", "ttl_sec", "weight", "id", "lon"];
        for (typed, meant) in [
            ("destination", "destinations"),
            ("destination_ids", "destinations"),
            ("dataType", "data_type"),
            ("TTL", "ttl_sec"),
            ("ttl_seconds", "ttl_sec"),
            ("wieght", "weight"),
            ("weight_kg", "weight"),
            ("ID", "id"),
            ("long", "lon"),
        ] {
            assert_eq!(nearest(typed, &known), Some(meant), "{typed}");
        }
        for other in ["", "_", "x", "note", "description", "customer", "idle"] {
            assert_eq!(nearest(other, &known), None, "{other}");
        }
    }
}
