//! Reads orders from tables: CSV as spreadsheets in any country write it.

use csv::{Reader, ReaderBuilder, StringRecord, Trim};
use serde_json::{Map, Value};

use crate::fields::{Fields, are_alternatives, set};
use crate::names::Field;
use crate::numbers::Decimal;
use crate::{BadLine, Notes};

/// Column separators, the most common first.
const DELIMITERS: [u8; 4] = *b",;\t|";

/// The header must be among this many first rows.
const HEADER_SEARCH_ROWS: usize = 100;

/// A row with fewer known names is not a header.
const NAMES_MIN: usize = 2;

const HEADER: &str = "a header: time,origin_lat,origin_lon,destination_lat,destination_lon,weight (or …_x and …_y in km, and class); or orders in JSON";

/// Texts that spreadsheets write for a failed formula. They are not comments.
const FORMULA_ERRORS: [&str; 7] = ["#N/A", "#REF!", "#VALUE!", "#DIV/0!", "#NAME?", "#NUM!", "#NULL!"];

/// The rows from a certain position.
struct Rows<'a> {
    text: &'a str,
    reader: Reader<&'a [u8]>,
    record: StringRecord,
    /// The position and line where the reader began.
    from: (usize, u64),
    /// The number of columns, if the first one holds references. These may begin like a comment: `#1042`.
    width_with_reference: Option<usize>,
}

impl<'a> Rows<'a> {
    fn new(text: &'a str, delimiter: u8, from: (usize, u64)) -> Self {
        let reader = ReaderBuilder::new()
            .delimiter(delimiter)
            .has_headers(false)
            .flexible(true)
            .trim(Trim::All)
            .from_reader(&text.as_bytes()[from.0..]);
        Self { text, reader, record: StringRecord::new(), from, width_with_reference: None }
    }

    /// The position of the next row, or of the blank lines before it.
    fn position(&self) -> (usize, u64) {
        let position = self.reader.position();
        let at = usize::try_from(position.byte()).unwrap_or(usize::MAX);
        (self.from.0 + at, self.from.1 + position.line() - 1)
    }

    /// Moves to the next row that has a value and is not a comment. Returns its line.
    fn advance(&mut self) -> Result<Option<u64>, BadLine> {
        loop {
            let (at, line) = self.position();
            let blank = self.text[at..].bytes().take_while(|byte| *byte == b'\n').count();
            let line = line + blank as u64;
            let has_row = self
                .reader
                .read_record(&mut self.record)
                .map_err(|error| BadLine::new(line, "row", &error.to_string(), "text in columns"))?;
            if !has_row {
                return Ok(None);
            }
            // An unclosed quote makes all further rows part of its cell.
            let end = self.position().0;
            if end == self.text.len()
                && self.record.iter().any(|cell| cell.contains('\n'))
                && memchr::memchr_iter(b'"', &self.text.as_bytes()[at..end]).count() % 2 == 1
            {
                return Err(BadLine::new(line, "row", "an unterminated quote", "a second quote where the cell ends"));
            }
            let first = self.record.get(0).unwrap_or_default();
            let is_reference = self.width_with_reference == Some(self.record.len()) && !first.starts_with("# ");
            // A spreadsheet shows a value that is too wide for its column as `###`.
            let is_overflow = first.len() >= 3
                && first.bytes().all(|byte| byte == b'#')
                && self.record.iter().any(|cell| cell.contains(|c: char| c.is_ascii_digit()));
            let is_comment =
                first.starts_with('#') && !is_reference && !is_overflow && !FORMULA_ERRORS.contains(&first);
            if !is_comment && self.record.iter().any(|cell| !cell.is_empty()) {
                return Ok(Some(line));
            }
        }
    }
}

/// The column separator, and the row with the names of the columns.
struct Header {
    delimiter: u8,
    row: usize,
}

impl Header {
    /// Finds the row with the most known names. `None` if there is no row.
    fn find(text: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, BadLine> {
        let mut best = (NAMES_MIN - 1, None);
        for delimiter in DELIMITERS {
            let mut rows = Rows::new(text, delimiter, (0, 1));
            for row in 0..HEADER_SEARCH_ROWS {
                // If a separator fails to parse the file, another one may work.
                let Ok(Some(_)) = rows.advance() else { break };
                let names = fields.count(rows.record.iter());
                if names > best.0 {
                    best = (names, Some(Self { delimiter, row }));
                }
            }
        }
        let mut lines = (1..).zip(text.lines().map(str::trim));
        match lines.find(|(_, line)| line.contains(char::is_alphanumeric) && !line.starts_with('#')) {
            Some((line, found)) if best.1.is_none() => Err(BadLine::new(line, "header", found, HEADER)),
            _ => Ok(best.1),
        }
    }
}

pub(crate) fn read(
    text: &str,
    fields: &mut Fields<'_>,
    each: &mut impl FnMut(u64, Value) -> Result<(), BadLine>,
) -> Result<Notes, BadLine> {
    let Some(header) = Header::find(text, fields)? else {
        return Ok(Notes::default());
    };
    let mut rows = Rows::new(text, header.delimiter, (0, 1));
    let mut above = Vec::new();
    let mut line = 1;
    for row in 0..=header.row {
        line = rows.advance()?.unwrap_or(line);
        // Excel's line for the separator (`sep=`) contains nothing else.
        let is_sep = rows.record.iter().collect::<String>().eq_ignore_ascii_case("sep=");
        if row < header.row && !is_sep {
            above.push(line);
        }
    }
    let names = rows.record.clone();
    let columns = fields.of(line, &names.iter().collect::<Vec<_>>())?;
    rows.width_with_reference = (columns.first() == Some(&Some("reference"))).then_some(columns.len());
    let ahead =
        Rows { width_with_reference: rows.width_with_reference, ..Rows::new(text, header.delimiter, rows.position()) };
    let decimal = decimal(ahead, &columns);
    let header_line = line;
    while let Some(line) = rows.advance()? {
        if rows.record.len() < names.len() || rows.record.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
            let expected =
                format!("{} as in the header; a cell that has the separator in it needs quotes", names.len());
            return Err(BadLine::new(line, "columns", &rows.record.len().to_string(), expected));
        }
        let mut order = Map::new();
        for (column, cell) in rows.record.iter().enumerate().filter(|(_, cell)| !cell.is_empty()) {
            match columns.get(column) {
                Some(Some(field)) => set(&mut order, field, value(decimal, line, field, cell)?),
                _ if names.get(column).is_none_or(str::is_empty) => {
                    fields.unused.insert(format!("column {}", column + 1));
                }
                _ => {}
            }
        }
        if let Err(error) = each(line, Value::Object(order)) {
            let has_column = |field: Field| columns.iter().flatten().any(|other| are_alternatives(field, other));
            if fields.wanted.iter().any(|field| *field == error.field && !has_column(field)) {
                return Err(missing_column(header_line, error, fields));
            }
            return Err(error);
        }
    }
    Ok(Notes { fields: fields.unused.clone(), above })
}

/// Blames the header for a field that no row can have, and lists the columns that may have been meant.
fn missing_column(line: u64, error: BadLine, fields: &Fields<'_>) -> BadLine {
    let notes = Notes { fields: fields.unused.clone(), above: Vec::new() };
    let unused = if notes.fields.is_empty() { String::new() } else { format!(" ({notes})") };
    BadLine {
        line,
        field: error.field.replace('.', "_"),
        found: format!("no column has this name{unused}"),
        expected: error.expected,
    }
}

/// The decimal separator of the wanted columns. The first number that shows it decides.
fn decimal(mut rows: Rows<'_>, columns: &[Option<Field>]) -> Decimal {
    while let Ok(Some(_)) = rows.advance() {
        for (field, cell) in columns.iter().zip(&rows.record) {
            if let Some(field) = field.filter(|field| !is_text(field))
                && cell.bytes().any(|byte| byte.is_ascii_digit())
                && let Some(decimal) = Decimal::of(cell, field.ends_with(".lat") || field.ends_with(".lon"))
            {
                return decimal;
            }
        }
    }
    Decimal::Unknown
}

fn is_text(field: Field) -> bool {
    ["class", "priority", "idempotency_key", "reference"].contains(&field)
}

fn value(decimal: Decimal, line: u64, field: Field, cell: &str) -> Result<Value, BadLine> {
    if field == "reference" {
        // Exports put an apostrophe before text that a spreadsheet would turn into a number or a formula.
        return Ok(cell.strip_prefix('\'').unwrap_or(cell).into());
    }
    if field == "priority"
        && let Ok(level) = cell.parse::<u64>()
    {
        return Ok(level.into());
    }
    let number = if is_text(field) { None } else { decimal.parse(line, field, cell)? };
    let number = number.and_then(serde_json::Number::from_f64);
    Ok(number.map_or_else(|| cell.into(), Value::Number))
}
