//! Reads numbers from spreadsheets, with a decimal point or a decimal comma. One file uses only one of them.

use crate::BadLine;

/// The decimal separator of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Decimal {
    Point,
    Comma,
    /// No number in the file shows it.
    Unknown,
}

impl Decimal {
    /// The decimal separator that a number shows, if it contains only one kind. In `1,234` the comma may be a thousands separator, unless the
    /// number is in degrees.
    pub(crate) fn of(number: &str, is_degrees: bool) -> Option<Self> {
        let mut signs = number.match_indices(['.', ',']);
        let (at, sign) = signs.next()?;
        // An ISO time has a decimal point in any country.
        if signs.next().is_some() || number.contains([':', 'T']) {
            return None;
        }
        let whole = number[..at].trim_start_matches(['-', '+']);
        let may_separate_thousands =
            number.len() - at == 4 && (1..=3).contains(&whole.len()) && !whole.starts_with('0');
        if may_separate_thousands && !is_degrees {
            return None;
        }
        Some(if sign == "," { Self::Comma } else { Self::Point })
    }

    /// Parses the number in a cell. Returns `None` if the cell has no number.
    ///
    /// # Errors
    /// If it could be two different numbers.
    pub(crate) fn parse(self, line: u64, field: &str, cell: &str) -> Result<Option<f64>, BadLine> {
        let reject = |expected: &str| Err(BadLine::new(line, field, &format!("{cell:?}"), expected));
        let is_number = |cell: &str| cell.replace([',', '.'], "").parse::<f64>().is_ok();
        match self {
            Self::Comma if cell.contains('.') && is_number(cell) => {
                reject("a decimal comma as in the rest of the file, and no thousands separator")
            }
            Self::Comma => Ok(cell.replace(',', ".").parse().ok()),
            Self::Point if cell.contains(',') && is_number(cell) => {
                reject("a decimal point as in the rest of the file, and no thousands separator")
            }
            Self::Unknown if cell.contains(',') && is_number(cell) => {
                reject("a decimal point: the comma could be a decimal or a thousands separator")
            }
            Self::Point | Self::Unknown => Ok(cell.parse().ok()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Decimal;

    #[test]
    fn the_decimal_separator_is_detected_from_a_number() {
        for (number, is_degrees, decimal) in [
            ("41.90", false, Some(Decimal::Point)),
            ("41,9", false, Some(Decimal::Comma)),
            ("-0,125", false, Some(Decimal::Comma)),
            ("1797722281,125", false, Some(Decimal::Comma)),
            ("1,234", false, None),
            ("12,496", true, Some(Decimal::Comma)),
            ("1.234,5", false, None),
            ("2027-01-15T08:00:00.000Z", false, None),
            ("12", false, None),
            ("", true, None),
        ] {
            assert_eq!(Decimal::of(number, is_degrees), decimal, "{number}");
        }
    }

    #[test]
    fn ambiguous_numbers_are_rejected() {
        let parse = |decimal: Decimal, cell| decimal.parse(7, "weight", cell);
        assert_eq!(parse(Decimal::Comma, "1,234"), Ok(Some(1.234)));
        assert_eq!(parse(Decimal::Unknown, "1.234"), Ok(Some(1.234)));
        assert_eq!(parse(Decimal::Comma, "noon"), Ok(None));
        for (decimal, cell) in [
            (Decimal::Comma, "1.234"),
            (Decimal::Point, "1,234"),
            (Decimal::Unknown, "1,234"),
            (Decimal::Comma, "1.234,5"),
        ] {
            let error = parse(decimal, cell).unwrap_err().to_string();
            assert!(error.contains("line 7, weight") && error.contains(cell), "{error}");
        }
    }
}
