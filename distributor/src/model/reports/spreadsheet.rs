//! CSV in which no cell is a formula.

use csv::Writer;

pub(crate) const CSV_TYPE: &str = "text/csv; charset=utf-8";
/// Without it, Excel reads UTF-8 as a local code page.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A table with a header row.
#[derive(Debug)]
pub(crate) struct Spreadsheet(Writer<Vec<u8>>);

impl Spreadsheet {
    pub(crate) fn new(header: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let mut builder = csv::WriterBuilder::new();
        builder.terminator(csv::Terminator::CRLF).flexible(true);
        let mut sheet = Self(builder.from_writer(BYTE_ORDER_MARK.into()));
        sheet.add(header);
        sheet
    }

    pub(crate) fn add(&mut self, row: impl IntoIterator<Item: AsRef<str>>) {
        // Writing to memory does not fail.
        drop(self.0.write_record(row.into_iter().map(|cell| no_formula(cell.as_ref()))));
        drop(self.0.flush());
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.0.get_ref().len()
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0.into_inner().unwrap_or_default()
    }
}

/// If `is_wanted`, puts an apostrophe before text that a spreadsheet would turn into a number, a date or a truth value. The dashboard's
/// `export.js` has the same rule. It is optional, because programs would read the apostrophe.
pub(crate) fn as_text(text: &str, is_wanted: bool) -> String {
    let plain = text.trim_start().to_lowercase();
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let (number, exponent) = plain.split_once('e').unwrap_or((&plain, "0"));
    let is_number = !number.is_empty()
        && number.chars().all(|sign| sign.is_ascii_digit() || ".,:/%$€() -".contains(sign))
        && is_digits(exponent.trim_start_matches(['+', '-']));
    let is_date = plain.split_at_checked(3).is_some_and(|(month, day)| {
        let day = day.trim_start_matches([' ', '-']);
        month.bytes().all(|byte| byte.is_ascii_lowercase()) && day.len() <= 2 && is_digits(day)
    });
    let is_converted = is_number
        || is_date
        || plain.starts_with(['+', '\'', '#'])
        || ["true", "false", "vero", "falso"].contains(&&*plain);
    format!("{}{text}", if is_wanted && is_converted { "'" } else { "" })
}

/// Prevents CSV injection: puts an apostrophe before text that a spreadsheet would read as a formula.
pub(crate) fn no_formula(text: &str) -> String {
    // Spreadsheets for East Asia also take the full-width signs.
    const SIGNS: [char; 10] = ['=', '+', '-', '@', '\t', '\r', '＝', '＋', '－', '＠'];
    if text.parse::<f64>().is_ok_and(f64::is_finite) {
        return text.to_owned();
    }
    let mut may_begin_cell = true;
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        if may_begin_cell && SIGNS.contains(&character) {
            safe.push('\'');
        }
        safe.push(character);
        // Where a semicolon separates cells, our quotes do not count, so a line break begins a cell too.
        may_begin_cell =
            matches!(character, ';' | '\t' | '\r' | '\n') || (may_begin_cell && matches!(character, ' ' | '"'));
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_on_request() {
        for text in ["00123", "1e5", "+39055", "-1", "1/2", "MAR-1", "TRUE", "'a"] {
            assert_eq!((no_formula(&as_text(text, true)), &*as_text(text, false)), (format!("'{text}"), text));
        }
        for text in ["", "e5", "A-123", "drone-1", "12 eggs"] {
            assert_eq!(as_text(text, true), text);
        }
    }

    #[test]
    fn text_stays_text_and_numbers_stay_numbers() {
        for (cell, expected) in [
            ("=1+1", "'=1+1"),
            (" @SUM(A1)", " '@SUM(A1)"),
            ("a;\"=1\"", "a;\"'=1\""),
            ("a\n-1+1", "a\n'-1+1"),
            ("-inf", "'-inf"),
            ("-1.5", "-1.5"),
            ("A-1 = B", "A-1 = B"),
        ] {
            assert_eq!(no_formula(cell), expected);
        }
    }
}
