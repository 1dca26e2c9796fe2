//! Prints responses. Services and users wrote much of the text, so every value is escaped and stays in its line, also in a pipe.

use expr::Json;
use serde_json::Value;
use service::visible::visible_in_line;
use text::shorten;

use crate::screen;

/// Most characters in a cell of a table. [`details`] prints whole values.
const CELL_MAX: usize = 100;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Output {
    pub(crate) is_json: bool,
}

impl Output {
    /// Prints the response as JSON, or else `text`.
    pub(crate) fn print(self, response: &Json, text: &str) -> anyhow::Result<()> {
        let text = if self.is_json { &response.to_string() } else { text };
        Ok(screen::answer(&format!("{}\n", text.trim_end()))?)
    }
}

/// Prints a response's list of warnings to standard error.
pub(crate) fn warn(warnings: &Json) {
    for warning in warnings.as_array().into_iter().flatten() {
        screen::complain(&format!("warning: {}", inline(warning)));
    }
}

/// A column of a table: its heading, and the JSON Pointer to its field.
pub(crate) type Column = (&'static str, &'static str);

/// The columns that a list of other tenants' rows begins with.
pub(crate) const OWNER: [Column; 2] = [("tenant", "/tenant"), ("created_by", "/created_by/name")];

/// Rows as a table. Without any, it says that there is no `what`.
pub(crate) fn table(what: &str, rows: &[Json], columns: &[Column]) -> String {
    if rows.is_empty() {
        return format!("no {what}");
    }
    let cells = |row: &Json| -> Value {
        let cell = |pointer| row.pointer(pointer).map(cell);
        let cells = columns.iter().map(|(heading, pointer)| (*heading, cell(pointer)));
        cells.collect()
    };
    let headings: Vec<&str> = columns.iter().map(|(heading, _)| *heading).collect();
    screen::table(&rows.iter().map(cells).collect::<Vec<_>>(), &headings)
}

/// A value as text of limited length, not yet escaped.
pub(crate) fn cell(value: &Json) -> String {
    let text = match value {
        Json::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
        value => plain(value),
    };
    shorten::to_chars(&text, CELL_MAX)
}

fn plain(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text.clone(),
        value => value.to_string(),
    }
}

/// A value as part of a line.
pub(crate) fn inline(value: &Json) -> String {
    visible_in_line(&plain(value)).into_owned()
}

/// An object with one line for each field that has a value, named by its path. Those below `first` come first, in that order.
pub(crate) fn details(object: &Json, first: &[&str], omitted: &[&str]) -> String {
    fn collect(path: &str, value: &Json, lines: &mut Vec<(String, String)>) {
        match value {
            Json::Object(fields) => {
                for (name, field) in fields {
                    collect(&format!("{path}.{name}"), field, lines);
                }
            }
            Json::Array(items) if items.is_empty() => {}
            value => lines.push((visible_in_line(path).into_owned(), inline(value))),
        }
    }
    let fields = object.as_object().into_iter().flatten();
    let mut fields: Vec<_> = fields.filter(|(name, _)| !omitted.contains(&name.as_str())).collect();
    fields.sort_by_key(|(name, _)| first.iter().position(|it| it == name).unwrap_or(first.len()));
    let mut lines = Vec::new();
    for (name, field) in fields {
        collect(name, field, &mut lines);
    }
    lines.retain(|(_, value)| !value.is_empty());
    let widths = lines.iter().map(|(path, _)| path.chars().count());
    let width = widths.max().unwrap_or(0).min(CELL_MAX);
    let lines = lines.iter().map(|(path, value)| format!("{path:width$}  {value}\n"));
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_stays_in_its_line() {
        let row: Json = r#"{"a":{"\u001b[2J":"x\ny","none":null},"z":["\u009b1m","b"],"o":1}"#.parse().unwrap();
        let shown = "z            [\"\\u009b1m\",\"b\"]\na.\\u001b[2J  x\\ny\n";
        assert_eq!(details(&row, &["z"], &["o"]), shown);
        let columns = [("list", "/z"), ("none", "/a/none"), ("missing", "/b")];
        let shown = "LIST        NONE  MISSING\n\\u009b1m,b  -     -\n";
        assert_eq!(table("rows", &[row], &columns), shown);
        assert_eq!(cell(&"é".repeat(500).into()).chars().count(), CELL_MAX + 1);
    }
}
