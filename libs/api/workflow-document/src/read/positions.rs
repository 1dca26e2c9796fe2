//! Finds the line and the column of a field, or of a word in its value.

use std::collections::BTreeMap;
use std::fmt::Display;

use api_common::Finding;

use super::is_in_name;
use crate::wording::finding;

/// Most warnings about the notation of one text.
const REMARKS_MAX: usize = 20;

/// A place in a text. Both count from 1, the column in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) line: usize,
    pub(super) column: usize,
}

impl Mark {
    pub(super) const START: Self = Self { line: 1, column: 1 };

    /// Moves over `text`.
    pub(super) fn after(self, text: &str) -> Self {
        match text.rsplit_once('\n') {
            Some((before, last)) => {
                Self { line: self.line + 1 + before.matches('\n').count(), column: 1 + last.chars().count() }
            }
            None => Self { line: self.line, column: self.column + text.chars().count() },
        }
    }

    /// An error that ends the reading.
    pub(super) fn error(self, issue: impl Display) -> Finding {
        self.place(finding("document", format!("document: {issue}")))
    }

    fn place(self, finding: Finding) -> Finding {
        Finding { line: self.line.try_into().ok(), column: self.column.try_into().ok(), ..finding }
    }
}

/// Where a value stands.
#[derive(Debug, Clone)]
pub(super) struct Spot {
    /// The name of its field, or the value itself if it has none.
    pub(super) name: Mark,
    pub(super) start: Mark,
    pub(super) end: Mark,
    /// Its fields by name, or its items by index.
    pub(super) parts: BTreeMap<String, Self>,
}

impl Spot {
    pub(super) fn new(start: Mark, end: Mark) -> Self {
        Self { name: start, start, end, parts: BTreeMap::new() }
    }

    /// The part that a path such as `steps[1].id` begins with, and the rest of the path. Names may contain dots.
    fn part<'a>(&self, path: &'a str) -> Option<(&Self, &'a str)> {
        let path = path.strip_prefix(['.', '[']).unwrap_or(path);
        let ends = path.match_indices(['.', '[', ']']).map(|(end, _)| end);
        [path.len()].into_iter().chain(ends).find_map(|end| {
            let (name, rest) = path.split_at(end);
            Some((self.parts.get(name)?, rest.strip_prefix(']').unwrap_or(rest)))
        })
    }
}

/// What a finding is about, within its field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Pointer {
    #[default]
    Name,
    Value,
    /// Another field, by its whole path.
    Other(String),
    /// A part of the value.
    Inside {
        /// The path of a string below the field, such as `.to[0]`.
        below: String,
        /// Texts in that string. Each is searched from where the previous one begins.
        words: Vec<String>,
    },
}

impl Pointer {
    /// A word in the field's value.
    pub(crate) fn word(word: &str) -> Self {
        Self::Inside { below: String::new(), words: vec![word.to_owned()] }
    }
}

/// The positions of all values of a text.
#[derive(Debug)]
pub struct Positions {
    pub(super) text: String,
    pub(super) root: Spot,
    pub(super) remarks: Remarks,
}

/// Warnings about notation that may not mean what its author thinks.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    all: Vec<Finding>,
    /// The index of the first one that is about a false space.
    false_space: Option<usize>,
}

impl Remarks {
    /// `path` has the names and indexes that lead to the value, each with its `.` or brackets.
    pub(super) fn add(&mut self, path: &[String], at: Mark, issue: impl Display) {
        if self.all.len() < REMARKS_MAX {
            let path = path.concat();
            let field = crate::wording::shortened(path.trim_start_matches('.'));
            self.all.push(at.place(finding(&field, format!("{field} {issue}"))));
        }
    }

    pub(super) fn add_false_space(&mut self, path: &[String], at: Mark, issue: impl Display) {
        self.false_space.get_or_insert(self.all.len());
        self.add(path, at, issue);
    }
}

impl Positions {
    /// The first warning about a character that only looks like a space.
    pub(crate) fn false_space(&self) -> Option<&Finding> {
        self.remarks.all.get(self.remarks.false_space?)
    }

    /// Warnings about notation that may not mean what its author thinks, such as `007` in YAML.
    #[must_use]
    pub fn warnings(&self) -> &[Finding] {
        &self.remarks.all
    }

    /// The line and the column of a field such as `steps[1].action`, or of the nearest field that encloses it.
    #[must_use]
    pub fn of(&self, field: &str) -> Option<(u32, u32)> {
        let located = self.locate(finding(field, String::new()), &Pointer::Name);
        located.line.zip(located.column)
    }

    /// Adds line and column to a finding. A missing field has the position of the object that lacks it.
    pub(crate) fn locate(&self, finding: Finding, pointer: &Pointer) -> Finding {
        let path = match pointer {
            Pointer::Name | Pointer::Value => finding.field.clone(),
            Pointer::Other(path) => path.clone(),
            Pointer::Inside { below, .. } => format!("{}{below}", finding.field),
        };
        let (mut spot, mut rest) = (&self.root, path.as_str());
        if spot.part(rest).is_none() {
            spot = spot.parts.get("workflow").unwrap_or(spot);
        }
        while let Some(found) = spot.part(rest).filter(|_| !rest.is_empty()) {
            (spot, rest) = found;
        }
        let mark = match pointer {
            Pointer::Value if rest.is_empty() && spot.parts.is_empty() => spot.start,
            Pointer::Inside { words, .. } if rest.is_empty() => self.find(spot, words),
            _ => spot.name,
        };
        mark.place(finding)
    }

    /// A word that is written with escapes or over several lines is not found, and is passed over.
    fn find(&self, spot: &Spot, words: &[String]) -> Mark {
        let source = self.text.get(offset(&self.text, spot.start)..offset(&self.text, spot.end));
        let source = source.unwrap_or_default();
        let mut from = 0;
        for word in words {
            let is_whole = |at: &usize| {
                let joins_left = word.starts_with(is_in_name) && source[..*at].ends_with(is_in_name);
                let joins_right = word.ends_with(is_in_name) && source[at + word.len()..].starts_with(is_in_name);
                !joins_left && !joins_right
            };
            let mut found = source[from..].match_indices(word.as_str()).map(|(at, _)| from + at);
            from = found.find(is_whole).unwrap_or(from);
        }
        spot.start.after(&source[..from])
    }
}

/// The offset of a mark, in bytes.
fn offset(text: &str, mark: Mark) -> usize {
    let line: usize = text.split_inclusive('\n').take(mark.line - 1).map(str::len).sum();
    let column = text[line..].char_indices().nth(mark.column - 1);
    column.map_or(text.len(), |(at, _)| line + at)
}
