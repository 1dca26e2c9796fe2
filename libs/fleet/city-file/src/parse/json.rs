//! JSON that is parsed one level at a time. A tree of a national file would take ten times the memory of its text.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{self, DeserializeOwned, Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::CORNERS_MAX;
use crate::error::Reason;
use crate::place::excerpt;

/// Maximum number of members of an object. OpenStreetMap gives a capital some hundred names.
const MEMBERS_MAX: usize = 2_000;

/// Longest value that is parsed as a whole. The largest one is a grid of 32 × 32 cells.
const WHOLE_MAX_BYTES: usize = 2 << 20;

/// A valid JSON value, and its path for messages.
#[derive(Debug, Clone)]
pub(super) struct Node<'a> {
    raw: &'a RawValue,
    path: String,
}

/// A JSON object. Its names are compared after [`normalise`], and `null` and `""` count as absent, as exports write them for empty cells.
#[derive(Debug, Default)]
pub(super) struct Object<'a> {
    members: Vec<Member<'a>>,
    path: String,
}

#[derive(Debug)]
struct Member<'a> {
    name: String,
    normalised: String,
    raw: &'a RawValue,
}

/// A name without case and separators: `No-Fly`, `no_fly` and `noFly` are the same.
pub(super) fn normalise(name: &str) -> String {
    normalised_chars(name).collect()
}

fn normalised_chars(name: &str) -> impl Iterator<Item = char> + '_ {
    name.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase())
}

impl<'a> Node<'a> {
    pub(super) fn new(raw: &'a RawValue) -> Self {
        let path = String::new();
        Self { raw, path }
    }

    /// The same value with an empty path.
    pub(super) fn rooted(&self) -> Self {
        Self::new(self.raw)
    }

    pub(super) fn is_list(&self) -> bool {
        self.raw.get().starts_with('[')
    }

    pub(super) fn is_object(&self) -> bool {
        self.raw.get().starts_with('{')
    }

    pub(super) fn is_true(&self) -> bool {
        self.raw.get() == "true"
    }

    /// The error for a value that is not the `expected` one.
    pub(super) fn invalid(&self, expected: &'static str) -> Reason {
        let field = if self.path.is_empty() { "the value" } else { &self.path };
        Reason::Value { field: field.to_owned(), got: excerpt(self.raw.get()), expected }
    }

    pub(super) fn parse<T: DeserializeOwned>(&self, expected: &'static str) -> Result<T, Reason> {
        let text = Some(self.raw.get()).filter(|text| text.len() <= WHOLE_MAX_BYTES);
        let value = text.and_then(|text| serde_json::from_str(text).ok());
        value.ok_or_else(|| self.invalid(expected))
    }

    /// A string, or a number as it is written.
    pub(super) fn text(&self) -> Option<String> {
        match self.raw.get().as_bytes().first()? {
            b'"' => Some(serde_json::from_str::<String>(self.raw.get()).ok()?.trim().to_owned()),
            b'-' | b'0'..=b'9' => Some(self.raw.get().to_owned()),
            _ => None,
        }
    }

    /// A finite number, also in quotes.
    pub(super) fn number(&self, expected: &'static str) -> Result<f64, Reason> {
        let number = self.text().and_then(|text| text.parse::<f64>().ok());
        number.filter(|n| n.is_finite()).ok_or_else(|| self.invalid(expected))
    }

    /// The entries of a list of at most `max` of `what`.
    pub(super) fn list(&self, what: &'static str, max: usize) -> Result<impl Iterator<Item = Self> + use<'a>, Reason> {
        if !self.is_list() {
            return Err(self.invalid("a list"));
        }
        let entries = serde_json::Deserializer::from_str(self.raw.get()).deserialize_seq(Entries(max));
        let (entries, path) = (entries.map_err(|_| Reason::Limit { what, max })?, self.path.clone());
        Ok(entries.into_iter().enumerate().map(move |(index, raw)| Self { raw, path: format!("{path}[{index}]") }))
    }

    /// The entries of a list of coordinates, rings or polygons.
    pub(super) fn parts(&self) -> Result<impl Iterator<Item = Self> + use<'a>, Reason> {
        self.list("corners", CORNERS_MAX)
    }

    /// Like [`Self::list`], but a single value stands for a list of one.
    pub(super) fn one_or_more(&self, what: &'static str, max: usize) -> Result<Vec<Self>, Reason> {
        if self.is_list() { Ok(self.list(what, max)?.collect()) } else { Ok(vec![self.clone()]) }
    }

    pub(super) fn object(&self) -> Result<Object<'a>, Reason> {
        if !self.is_object() {
            return Err(self.invalid("an object"));
        }
        let members = serde_json::Deserializer::from_str(self.raw.get()).deserialize_map(Members);
        let mut members = members.map_err(|_| self.invalid("an object of at most 2000 members with valid names"))?;
        let mut names = BTreeSet::new();
        if let Some(twice) = members.iter().find(|member| !names.insert(&member.name)) {
            return Err(Reason::Value {
                field: join(&self.path, &twice.name),
                got: "given twice".to_owned(),
                expected: "each name once in an object",
            });
        }
        members.retain(|member| !matches!(member.raw.get(), "null" | "\"\""));
        let path = self.path.clone();
        Ok(Object { members, path })
    }
}

impl<'a> Object<'a> {
    fn member(&self, name: &str) -> Option<&Member<'a>> {
        let name = normalise(name);
        self.members.iter().find(|member| member.normalised == name)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.member(name).is_some()
    }

    /// Whether a name begins with `prefix`, which must be normalised.
    pub(super) fn has_prefix(&self, prefix: &str) -> bool {
        self.members.iter().any(|member| member.normalised.starts_with(prefix))
    }

    /// The values whose names have the form of a language tag, such as `de` or `en-GB`.
    pub(super) fn translations(&self) -> impl Iterator<Item = (String, String)> {
        let tagged =
            self.members.iter().filter(|member| member.name.find(['-', '_']).unwrap_or(member.name.len()) == 2);
        tagged.filter_map(|member| Some((member.normalised.clone(), Node::new(member.raw).text()?)))
    }

    pub(super) fn get(&self, name: &str) -> Option<Node<'a>> {
        self.member(name).map(|member| Node { raw: member.raw, path: join(&self.path, &member.name) })
    }

    /// The first of `names` that it has.
    pub(super) fn any(&self, names: &[&str]) -> Option<Node<'a>> {
        names.iter().find_map(|name| self.get(name))
    }

    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.get(name)?.text().filter(|text| !text.is_empty())
    }

    pub(super) fn required(&self, name: &str, expected: &'static str) -> Result<Node<'a>, Reason> {
        self.get(name).ok_or_else(|| self.missing(name, expected))
    }

    pub(super) fn missing(&self, name: &str, expected: &'static str) -> Reason {
        Reason::Value { field: join(&self.path, name), got: "missing".to_owned(), expected }
    }

    /// The members that are not among `known`, each with the absent known name that it resembles.
    pub(super) fn unknown(&self, known: &[&'static str]) -> Vec<(String, Option<&'static str>)> {
        let is_known =
            |member: &Member<'_>| known.iter().any(|name| normalised_chars(name).eq(member.normalised.chars()));
        let unknown = self.members.iter().filter(|member| !is_known(member));
        let meant = |member: &Member<'_>| resembling(&member.normalised, known).filter(|name| !self.has(name));
        unknown.map(|member| (excerpt(&member.name), meant(member))).collect()
    }
}

/// The name among `known` of which the normalised `word` is probably a misspelling.
pub(super) fn resembling(word: &str, known: &[&'static str]) -> Option<&'static str> {
    known.iter().copied().find(|name| {
        let edits = match name.len() {
            0..4 => return false,
            4..8 => 1,
            _ => 2,
        };
        word.len().abs_diff(name.len()) <= edits + 2 && strsim::osa_distance(word, &normalise(name)) <= edits
    })
}

fn join(path: &str, name: &str) -> String {
    let dot = if path.is_empty() { "" } else { "." };
    format!("{path}{dot}{}", excerpt(name))
}

/// Reads a list, and fails after this many entries.
struct Entries(usize);

impl<'de> Visitor<'de> for Entries {
    type Value = Vec<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = list.next_element()? {
            if entries.len() == self.0 {
                return Err(de::Error::invalid_length(self.0 + 1, &self));
            }
            entries.push(entry);
        }
        Ok(entries)
    }
}

/// Reads an object, and fails after [`MEMBERS_MAX`] members.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<Member<'de>>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((name, raw)) = object.next_entry::<String, &RawValue>()? {
            if members.len() == MEMBERS_MAX {
                return Err(de::Error::invalid_length(MEMBERS_MAX + 1, &self));
            }
            let normalised = normalise(&name);
            members.push(Member { name, normalised, raw });
        }
        Ok(members)
    }
}
