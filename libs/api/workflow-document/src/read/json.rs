//! Reads JSON. [`Json`] parses it; this module explains syntax errors, and finds the positions in valid text.

use api_common::Finding;
use expr::Json;

use super::positions::{Mark, Remarks, Spot};
use super::{Located, Positions};

pub(super) fn read(text: String) -> Result<Located, Finding> {
    let json = text.parse::<Json>().map_err(|error| {
        let message = error.to_string();
        let issue = message.split(" at line ").next().unwrap_or_default();
        syntax_error(&text, error.line(), error.column(), issue)
    })?;
    let mut scanner = Scanner { rest: &text, mark: Mark::START, path: Vec::new(), remarks: Remarks::default() };
    let (root, remarks) = (scanner.value(), scanner.remarks);
    let positions = Positions { text, root, remarks };
    Ok(Located { json, positions })
}

/// `byte` counts from 1 in its line.
fn syntax_error(text: &str, line: usize, byte: usize, issue: &str) -> Finding {
    let lines_before = text.split_inclusive('\n').take(line.saturating_sub(1));
    let at = lines_before.map(str::len).sum::<usize>() + byte;
    let (before, rest) = text.split_at(text.floor_char_boundary(at.saturating_sub(1)));
    let mut mark = Mark::START.after(before);
    let comma = before.trim_end().strip_suffix(',');
    let hint = match (rest.chars().next(), comma) {
        (Some('}' | ']'), Some(before)) => {
            mark = Mark::START.after(before);
            "; remove the comma after the last item"
        }
        (Some('/' | '#'), _) => "; JSON has no comments, but YAML has",
        (Some('\'' | '“' | '”' | '„'), _) => "; JSON needs straight double quotes",
        (Some('$'), _) => "; put ${…} in double quotes",
        _ => "",
    };
    mark.error(format!("it is not valid JSON: {issue}{hint}"))
}

/// Walks over valid JSON, whose depth is limited.
struct Scanner<'a> {
    rest: &'a str,
    mark: Mark,
    path: Vec<String>,
    remarks: Remarks,
}

impl<'a> Scanner<'a> {
    fn value(&mut self) -> Spot {
        let first = self.peek();
        let mut spot = Spot::new(self.mark, self.mark);
        self.token();
        if matches!(first, b'{' | b'[') {
            while !matches!(self.peek(), b'}' | b']') {
                if first == b'{' {
                    self.field(&mut spot);
                } else {
                    self.path.push(format!("[{}]", spot.parts.len()));
                    spot.parts.insert(spot.parts.len().to_string(), self.value());
                }
                self.path.pop();
            }
            self.token();
        }
        spot.end = self.mark;
        spot
    }

    fn field(&mut self, object: &mut Spot) {
        let at = self.mark;
        let name = self.token().parse::<Json>().unwrap_or_default();
        let name = name.as_str().unwrap_or_default();
        self.path.push(format!(".{name}"));
        let value = Spot { name: at, ..self.value() };
        if let Some(first) = object.parts.insert(name.to_owned(), value) {
            let issue = format!("appears twice; the one in line {} is ignored", first.name.line);
            self.remarks.add(&self.path, at, issue);
        }
    }

    /// Skips white space and separators, and returns the first byte of the next token.
    fn peek(&mut self) -> u8 {
        let token = self.rest.trim_start_matches([' ', '\t', '\n', ',', ':']);
        self.take(self.rest.len() - token.len());
        token.bytes().next().unwrap_or(b']')
    }

    fn token(&mut self) -> &'a str {
        let mut bytes = self.rest.bytes();
        let mut is_escaped = false;
        let length = match bytes.next() {
            Some(b'"') => bytes
                .position(|byte| {
                    let is_end = byte == b'"' && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    is_end
                })
                .map(|inner| inner + 2),
            Some(b'{' | b'[' | b'}' | b']') => Some(1),
            _ => self.rest.find([',', '}', ']', ' ', '\t', '\n']),
        };
        self.take(length.unwrap_or(self.rest.len()))
    }

    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(length);
        (self.rest, self.mark) = (rest, self.mark.after(taken));
        taken
    }
}
