//! A deserializer that notes the fields which a struct skips, together with the names that the struct knows, and
//! the path of an error.
//!
//! The crate `serde_ignored` finds such fields too, but not the known names. Fields behind `#[serde(flatten)]` and in
//! untagged enums are not seen, because serde buffers them.

use std::collections::BTreeSet;
use std::fmt::{self, Write};

use serde::de::{self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

use super::UNKNOWN_MAX;
use super::names::{Kind, Unknown};

type Names = &'static [&'static str];

/// The path of the value that is being read, and the unknown fields so far.
#[derive(Debug, Default)]
pub(super) struct Trail {
    path: String,
    /// The length of the innermost unfinished value's path. An error belongs to that value.
    unfinished_len: usize,
    pub(super) unknown: Vec<Unknown>,
    /// Their paths without digits. An extra field in each of many items gets one warning.
    seen: BTreeSet<String>,
}

impl Trail {
    pub(super) fn below(path: &str) -> Self {
        Self { path: path.to_owned(), unfinished_len: path.len(), ..Self::default() }
    }

    /// Wraps a deserializer.
    pub(super) fn watch<D>(&mut self, deserializer: D) -> Watch<'_, D> {
        self.wrap(deserializer, Part::Other)
    }

    fn wrap<X>(&mut self, inner: X, part: Part) -> Watch<'_, X> {
        Watch { inner, trail: self, part }
    }

    pub(super) fn into_unfinished_path(mut self) -> String {
        self.path.truncate(self.unfinished_len);
        self.path
    }

    fn begin_item(&mut self, parent_len: usize, index: usize) {
        self.path.truncate(parent_len);
        write!(self.path, "[{index}]").expect("writing to a String cannot fail");
        self.begin_value();
    }

    fn begin_key(&mut self, parent_len: usize) {
        self.path.truncate(parent_len);
        if parent_len > 0 {
            self.path.push('.');
        }
    }

    /// Appends `text` to the path if it is a name.
    fn visit(&mut self, part: Part, text: &str) {
        match part {
            Part::Key => {
                self.path.push_str(text);
                self.begin_value();
            }
            // An unknown variant is an error of the enum itself.
            Part::Variant => self.path.push_str(text),
            _ => {}
        }
    }

    fn visit_integer(&mut self, part: Part, number: i128) {
        if matches!(part, Part::Key) {
            self.visit(part, &number.to_string());
        }
    }

    fn begin_value(&mut self) {
        self.unfinished_len = self.path.len();
    }

    fn end_value(&mut self, parent_len: usize, is_ok: bool) {
        if is_ok {
            self.unfinished_len = parent_len;
        }
    }

    fn note(&mut self, parent_len: usize, known: Names) {
        let (parent, name) = self.path.split_at(parent_len);
        let name = if parent.is_empty() { name } else { name.strip_prefix('.').unwrap_or(name) };
        // A known field may be skipped on purpose.
        if self.unknown.len() > UNKNOWN_MAX || known.contains(&name) {
            return;
        }
        let place = parent.replace(|letter: char| letter.is_ascii_digit(), "");
        if self.seen.insert(format!("{place}.{name}")) {
            self.unknown.push(Unknown::new(Kind::Field, parent, name, known));
        }
    }
}

/// What a wrapped part of serde reads.
#[derive(Debug, Clone, Copy)]
enum Part {
    /// The key of an entry. It is appended to the path.
    Key,
    /// The name of an enum's variant. It is appended too.
    Variant,
    /// A struct with these fields.
    Struct(Names),
    /// The value of a struct's field. The struct's path has `parent_len` bytes.
    Field {
        parent_len: usize,
        known: Names,
    },
    Other,
}

/// Wraps a deserializer, a visitor, a seed or an enum.
pub(super) struct Watch<'t, X> {
    inner: X,
    trail: &'t mut Trail,
    part: Part,
}

macro_rules! forward_deserialize {
    ($($method:ident($($name:ident: $kind:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $kind,)* visitor: V) -> Result<V::Value, D::Error> {
            self.inner.$method($($name,)* self.trail.wrap(visitor, self.part))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Watch<'_, D> {
    type Error = D::Error;

    forward_deserialize! {
        deserialize_any() deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf() deserialize_identifier()
        deserialize_option() deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str) deserialize_seq() deserialize_map()
        deserialize_tuple(len: usize) deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_enum(name: &'static str, variants: Names)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let visitor = self.trail.wrap(visitor, Part::Struct(fields));
        self.inner.deserialize_struct(name, fields, visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        if let Part::Field { parent_len, known } = self.part {
            self.trail.note(parent_len, known);
        }
        self.inner.deserialize_ignored_any(visitor)
    }
}

macro_rules! forward_visit {
    ($($method:ident($($name:ident: $kind:ty)?))*) => {$(
        fn $method<E: de::Error>(self, $($name: $kind)?) -> Result<V::Value, E> {
            self.inner.$method($($name)?)
        }
    )*};
}

macro_rules! forward_text {
    ($($method:ident($kind:ty))*) => {$(
        fn $method<E: de::Error>(self, text: $kind) -> Result<V::Value, E> {
            self.trail.visit(self.part, &text);
            self.inner.$method(text)
        }
    )*};
}

macro_rules! forward_integer {
    ($($method:ident($kind:ty))*) => {$(
        fn $method<E: de::Error>(self, number: $kind) -> Result<V::Value, E> {
            self.trail.visit_integer(self.part, number.into());
            self.inner.$method(number)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Watch<'_, V> {
    type Value = V::Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(formatter)
    }

    forward_visit! {
        visit_none() visit_unit() visit_bool(value: bool) visit_f64(value: f64)
        visit_i128(value: i128) visit_u128(value: u128)
        visit_bytes(value: &[u8]) visit_borrowed_bytes(value: &'de [u8])
    }

    forward_text! { visit_str(&str) visit_borrowed_str(&'de str) visit_string(String) }
    forward_integer! { visit_i64(i64) visit_u64(u64) }

    fn visit_some<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.trail.wrap(value, self.part))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, value: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(self.trail.wrap(value, self.part))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(self.trail.wrap(variant, self.part))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Items { inner, path_len: self.trail.path.len(), trail: self.trail, next: 0 })
    }

    fn visit_map<A: MapAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        let known = match self.part {
            Part::Struct(fields) => fields,
            _ => &[],
        };
        self.inner.visit_map(Entries { inner, path_len: self.trail.path.len(), trail: self.trail, known })
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Watch<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.trail.wrap(deserializer, self.part))
    }
}

impl<'de, 't, A: EnumAccess<'de>> EnumAccess<'de> for Watch<'t, A> {
    type Error = A::Error;
    type Variant = Watch<'t, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let mut part = self.part;
        if !matches!(part, Part::Key) {
            self.trail.begin_key(self.trail.path.len());
            part = Part::Variant;
        }
        let (name, content) = self.inner.variant_seed(self.trail.wrap(seed, part))?;
        Ok((name, self.trail.wrap(content, Part::Other)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Watch<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant().inspect_err(|_| self.trail.begin_value())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.trail.begin_value();
        self.inner.newtype_variant_seed(self.trail.watch(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.trail.begin_value();
        self.inner.tuple_variant(len, self.trail.watch(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, A::Error> {
        self.trail.begin_value();
        self.inner.struct_variant(fields, self.trail.wrap(visitor, Part::Struct(fields)))
    }
}

/// The items of an array whose path has `path_len` bytes.
struct Items<'t, A> {
    inner: A,
    trail: &'t mut Trail,
    path_len: usize,
    next: usize,
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Items<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.trail.begin_item(self.path_len, self.next);
        self.next += 1;
        let item = self.inner.next_element_seed(self.trail.wrap(seed, Part::Other));
        self.trail.end_value(self.path_len, item.is_ok());
        item
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

/// The entries of an object whose path has `path_len` bytes.
struct Entries<'t, A> {
    inner: A,
    trail: &'t mut Trail,
    path_len: usize,
    known: Names,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Entries<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.trail.begin_key(self.path_len);
        let key = self.inner.next_key_seed(self.trail.wrap(seed, Part::Key));
        self.trail.end_value(self.path_len, key.is_ok());
        key
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let part = Part::Field { parent_len: self.path_len, known: self.known };
        self.trail.begin_value();
        let value = self.inner.next_value_seed(self.trail.wrap(seed, part));
        self.trail.end_value(self.path_len, value.is_ok());
        value
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}
