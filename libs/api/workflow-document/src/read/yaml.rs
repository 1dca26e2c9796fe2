//! Builds JSON from the events of a YAML parser.

use std::collections::BTreeMap;

use api_common::Finding;
use expr::Json;
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, Span, StrInput, Tag};

use super::positions::{Mark, Remarks, Spot};
use super::{Located, Positions, scalar, spaces};
use crate::size::memory_bytes;
use crate::wording::quoted;

/// How deep lists and objects may nest, as in JSON.
const NESTING_MAX: usize = 128;
/// Most memory for the copies that anchors and aliases make, in bytes. A few lines of aliases could otherwise fill any memory.
const COPIES_MAX: usize = 16 * 1024 * 1024;
/// Longest line that is searched for a comment that cuts off a value, in bytes.
const LINE_MAX: usize = 1_000;

type Node = (Json, Spot);
type Object = (BTreeMap<String, Json>, Spot);

pub(super) fn read(text: String) -> Result<Located, Finding> {
    // The parser takes it for the end of the text.
    if let Some((before, _)) = text.split_once('\0') {
        return Err(Mark::START.after(before).error("it has a zero byte; expected text"));
    }
    let mut reader = Reader {
        parser: Parser::new_from_str(&text),
        lines: text.lines().collect(),
        anchors: BTreeMap::new(),
        copied_bytes: 0,
        path: Vec::new(),
        remarks: Remarks::default(),
    };
    let (json, root) = reader.document()?;
    let remarks = reader.remarks;
    drop((reader.parser, reader.lines));
    let positions = Positions { text, root, remarks };
    Ok(Located { json, positions })
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    lines: Vec<&'a str>,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
    path: Vec<String>,
    remarks: Remarks,
}

impl<'a> Reader<'a> {
    /// The only document that is not empty.
    fn document(&mut self) -> Result<Node, Finding> {
        let mut found = None;
        loop {
            match self.next()? {
                (Event::StreamEnd, _) => {
                    return found.ok_or_else(|| Mark::START.error("it is empty; expected JSON or YAML"));
                }
                (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => {}
                (Event::Scalar(text, ScalarStyle::Plain, ..), _) if text.is_empty() => {}
                (_, span) if found.is_some() => {
                    return Err(mark(span.start).error("a second YAML document begins here; expected one in a file"));
                }
                (event, span) => found = Some(self.node(event, span)?),
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), Finding> {
        let next = self.parser.next_event();
        next.unwrap_or(Ok((Event::StreamEnd, Span::default()))).map_err(|error| {
            let at = mark(*error.marker());
            at.error(format!("it is not valid YAML: {}{}", error.info(), hint(self.line(at))))
        })
    }

    fn line(&self, at: Mark) -> &'a str {
        self.lines.get(at.line - 1).copied().unwrap_or_default()
    }

    fn node(&mut self, event: Event<'a>, span: Span) -> Result<Node, Finding> {
        let mut spot = Spot::new(mark(span.start), mark(span.end));
        if self.path.len() >= NESTING_MAX {
            return Err(too_deep(spot.start));
        }
        let (json, anchor) = match event {
            Event::Alias(anchor) => return self.alias(anchor, spot.start),
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = is_text_tag(tag.as_deref(), spot.start)? || style != ScalarStyle::Plain;
                if text.is_empty() {
                    spot.end = spot.start;
                }
                let json = if is_text { (*text).into() } else { self.plain(&text, &spot) };
                (json, anchor)
            }
            Event::SequenceStart(anchor, tag) => {
                is_text_tag(tag.as_deref(), spot.start)?;
                (self.list(&mut spot)?, anchor)
            }
            Event::MappingStart(anchor, tag) => {
                is_text_tag(tag.as_deref(), spot.start)?;
                (self.object(&mut spot)?, anchor)
            }
            _ => return Err(spot.start.error("it is not valid YAML: a value is missing")),
        };
        if anchor != 0 {
            self.count_copy(&json, spot.start)?;
            self.anchors.insert(anchor, (json.clone(), spot.clone()));
        }
        Ok((json, spot))
    }

    fn plain(&mut self, text: &str, spot: &Spot) -> Json {
        self.check_spaces(text, spot.start);
        let json = scalar::value(text);
        let is_field = self.path.last().is_some_and(|last| last.starts_with('.'));
        if json.is_string()
            && let Some(advice) = scalar::advice(text, is_field)
        {
            let issue = format!("is read as the text {}; {advice}", quoted(text));
            self.remarks.add(&self.path, spot.start, issue);
        }
        let line = Some(self.line(spot.end)).filter(|line| line.len() <= LINE_MAX);
        let rest: String = line.unwrap_or_default().chars().skip(spot.end.column - 1).collect();
        let comment = rest.strip_prefix(" #").or_else(|| rest.strip_prefix(": #"));
        if comment.is_some_and(|comment| comment.starts_with(|first: char| first == '$' || first.is_ascii_digit())) {
            let issue = "ends before the #, which begins a comment; put the value in quotes";
            self.remarks.add(&self.path, spot.start, issue);
        }
        json
    }

    /// A false space neither indents nor separates: it becomes part of a name or value that has no quotes.
    fn check_spaces(&mut self, text: &str, at: Mark) {
        if let Some((_, letter)) = spaces::misplaced(text) {
            let issue = format!("is read as the text {}, with {}", quoted(text), spaces::advice(letter));
            self.remarks.add_false_space(&self.path, at, issue);
        }
    }

    fn list(&mut self, spot: &mut Spot) -> Result<Json, Finding> {
        let mut items = Vec::new();
        loop {
            let (event, span) = self.next()?;
            if event == Event::SequenceEnd {
                spot.end = mark(span.end);
                return Ok(Json::Array(items));
            }
            self.path.push(format!("[{}]", items.len()));
            let (item, place) = self.node(event, span)?;
            self.path.pop();
            spot.parts.insert(items.len().to_string(), place);
            items.push(item);
        }
    }

    fn object(&mut self, spot: &mut Spot) -> Result<Json, Finding> {
        let (mut fields, mut merged) = (BTreeMap::new(), Vec::new());
        loop {
            let (event, span) = self.next()?;
            let (at, name_end) = (mark(span.start), mark(span.end));
            let (name, style) = match event {
                Event::MappingEnd => break,
                Event::Scalar(name, style, ..) => (name.into_owned(), style),
                _ => {
                    let issue = "the name of a field must be a text; an expression is written \"${…}\", in quotes";
                    return Err(at.error(issue));
                }
            };
            self.path.push(format!(".{name}"));
            if style == ScalarStyle::Plain {
                self.check_spaces(&name, at);
            }
            let (event, span) = self.next()?;
            let (value, place) = self.node(event, span)?;
            self.path.pop();
            if matches!(value, Json::Null) && style == ScalarStyle::Plain {
                self.check_colon(&name, at, name_end);
            }
            if name == "<<" && style == ScalarStyle::Plain {
                merged.extend(merge_sources((value, place), at)?);
            } else if let Some(first) = spot.parts.get(&name) {
                let (name, line) = (quoted(&name), first.name.line);
                return Err(at.error(format!("{name} appears twice, first in line {line}")));
            } else {
                spot.parts.insert(name.clone(), Spot { name: at, ..place });
                fields.insert(name, value);
            }
        }
        // The object's own fields win, then those of earlier sources.
        for (source, places) in merged {
            for (name, value) in source {
                fields.entry(name).or_insert(value);
            }
            for (name, place) in places.parts {
                spot.parts.entry(name).or_insert(place);
            }
        }
        Ok(Json::Object(fields))
    }

    /// Inside `{…}` a comma ends a value, so `{kg: 2,5}` and `{note: ring, wait}` each have a second field without a value.
    fn check_colon(&mut self, name: &str, start: Mark, end: Mark) {
        let mut rest = self.line(end).chars().skip(end.column - 1);
        let is_number = name.starts_with(|first: char| first.is_ascii_digit());
        let lacks_colon =
            if end.column > LINE_MAX { is_number } else { rest.find(|letter| !letter.is_whitespace()) != Some(':') };
        if lacks_colon {
            let advice = if is_number {
                "a comma ends a value inside {…}, so write numbers like 2.5 and 1000"
            } else {
                "inside {…}, put a text with a comma in quotes, and a space after a field's colon"
            };
            self.remarks.add(&self.path, start, format!("has a field {} without a value; {advice}", quoted(name)));
        }
    }

    /// A copy keeps the positions of its anchor, where a mistake in it has to be fixed.
    fn alias(&mut self, anchor: usize, at: Mark) -> Result<Node, Finding> {
        let node = self.anchors.get(&anchor).cloned();
        let node = node.ok_or_else(|| at.error("an alias is used inside its own anchor"))?;
        self.count_copy(&node.0, at)?;
        if self.path.len() + node.0.depth() > NESTING_MAX {
            return Err(too_deep(at));
        }
        Ok(node)
    }

    fn count_copy(&mut self, json: &Json, at: Mark) -> Result<(), Finding> {
        self.copied_bytes += memory_bytes(json);
        if self.copied_bytes > COPIES_MAX {
            return Err(at.error(format!("its aliases expand to more than {COPIES_MAX} bytes")));
        }
        Ok(())
    }
}

/// The objects that a `<<` names: one, or a list of them.
fn merge_sources((json, mut spot): Node, at: Mark) -> Result<Vec<Object>, Finding> {
    let not_object = || at.error("<< needs an object or a list of objects, such as *defaults");
    match json {
        Json::Object(fields) => Ok(vec![(fields, spot)]),
        Json::Array(items) => {
            let source = |(index, item): (usize, Json)| match (item, spot.parts.remove(&index.to_string())) {
                (Json::Object(fields), Some(place)) => Ok((fields, place)),
                _ => Err(not_object()),
            };
            items.into_iter().enumerate().map(source).collect()
        }
        _ => Err(not_object()),
    }
}

/// Whether a tag makes a scalar a text.
///
/// # Errors
/// JSON has no such type.
fn is_text_tag(tag: Option<&Tag>, at: Mark) -> Result<bool, Finding> {
    let Some(tag) = tag else { return Ok(false) };
    match (tag.is_yaml_core_schema(), tag.suffix.as_str()) {
        (true, "str") => Ok(true),
        (true, "int" | "float" | "bool" | "null" | "seq" | "map") => Ok(false),
        (_, name) => Err(at.error(format!(
            "the YAML tag {} is not supported; put a text that begins with ! in quotes, and negate a condition with \"not\"",
            quoted(name)
        ))),
    }
}

/// The likely cause of a syntax error in this line.
fn hint(line: &str) -> &'static str {
    let content = line.trim_start();
    let value = content.split_once(": ").map_or("", |(_, value)| value.trim());
    let is_bare = |(at, _): (usize, &str)| line[..at].matches(['"', '\'']).count().is_multiple_of(2);
    if line[..line.len() - content.len()].contains('\t') {
        "; indent with spaces, not tabs"
    } else if line.len() > LINE_MAX {
        ""
    } else if line.contains(|letter: char| letter.is_control() && !letter.is_whitespace()) {
        "; remove the control character, or write it in double quotes as an escape, such as \"\\e\""
    } else if content.starts_with(['}', ']']) {
        "; indent a closing bracket further than the name of its field"
    } else if line.match_indices("${").any(is_bare) {
        "; put a value with ${…} in quotes if it stands inside {…} or […], or contains \": \""
    } else if value.starts_with(['*', '&', '@', '`', '%', '>', '|', '\'', '"'])
        || value.contains(": ")
        || ["[>", "[|"].iter().any(|start| value.starts_with(start))
    {
        "; if the value is a text, put all of it in quotes"
    } else {
        "; check the indentation, and the line before"
    }
}

fn too_deep(at: Mark) -> Finding {
    at.error(format!("lists and objects nest more than {NESTING_MAX} levels deep"))
}

fn mark(marker: Marker) -> Mark {
    Mark { line: marker.line().max(1), column: marker.col() + 1 }
}
