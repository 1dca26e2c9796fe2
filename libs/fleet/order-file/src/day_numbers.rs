//! Distinguishes a spreadsheet's day numbers, dates such as 20270103, and Unix milliseconds from seconds.
//!
//! A date cell without its format is saved as days since 1899-12-30: 46388.375 is 2027-01-01 09:00. That could also be seconds
//! since midnight, so the unit is decided from the whole column.

use std::ops::Range;

use jiff::Timestamp;

use crate::BadLine;

/// The day numbers of the years 1982 to 2118.
pub(crate) const DATES: Range<f64> = 30_000.0..80_000.0;

/// The years 1973 to 5138 in Unix milliseconds.
const MILLISECONDS: Range<f64> = 1e11..1e14;

/// The day number of 1970-01-01.
const UNIX_EPOCH_DAYS: f64 = 25_569.0;

const DAY_SEC: f64 = 86_400.0;

/// Numbers that lie farther apart are seconds, such as a morning's orders in seconds since midnight.
const SPAN_MAX_DAYS: f64 = 366.0;

/// The rounding error of a day number with seven decimals.
const ROUNDING_SEC: f64 = 0.005;

/// The unit of a column's numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Unit {
    #[default]
    Seconds,
    Days,
    /// The digits of a date, perhaps with its minutes or seconds.
    Digits,
    Milliseconds,
}

impl Unit {
    /// Converts a number to Unix seconds, as if a date were in UTC.
    pub(crate) fn unix_sec(self, number: f64) -> f64 {
        match self {
            Self::Seconds => number,
            // Spreadsheets resolve milliseconds.
            Self::Days => ((number - UNIX_EPOCH_DAYS) * DAY_SEC * 1e3).round() / 1e3,
            Self::Digits => date_of_digits(number).unwrap_or(number),
            Self::Milliseconds => number / 1e3,
        }
    }
}

/// Whether it has the form of 20270103, 202701030900 or 20270103090000, in the years of [`DATES`].
pub(crate) fn has_digits_of_date(number: f64) -> bool {
    number.fract() == 0.0 && [1e4, 1e8, 1e10].iter().any(|rest| (1982.0..2119.0).contains(&(number / rest)))
}

fn date_of_digits(number: f64) -> Option<f64> {
    let digits = has_digits_of_date(number).then(|| format!("{number:0<14}"))?;
    let time: Timestamp = format!("{}T{}Z", &digits[..8], &digits[8..]).parse().ok()?;
    Some(time.as_duration().as_secs_f64())
}

/// A summary of the numbers in a time column.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    /// The first line and its number, for messages.
    first: (u64, f64),
    min: f64,
    max: f64,
    /// Some number has more than three decimals, which is usual for days and rare for seconds.
    has_long_fraction: bool,
    /// Read as days, all numbers fall on whole seconds.
    is_on_whole_seconds: bool,
    has_digits_of_dates: bool,
    /// The first line and number whose digits are no valid date.
    invalid_date: Option<(u64, f64)>,
}

impl Column {
    pub(crate) fn starting_at(line: u64, number: f64) -> Self {
        Self {
            first: (line, number),
            min: number,
            max: number,
            has_long_fraction: false,
            is_on_whole_seconds: true,
            has_digits_of_dates: true,
            invalid_date: None,
        }
    }

    pub(crate) fn add(&mut self, line: u64, number: f64) {
        self.has_digits_of_dates &= has_digits_of_date(number);
        self.invalid_date = self.invalid_date.or_else(|| date_of_digits(number).is_none().then_some((line, number)));
        let is_whole = |number: f64, tolerance: f64| (number - number.round()).abs() < tolerance;
        self.min = self.min.min(number);
        self.max = self.max.max(number);
        self.has_long_fraction |= !is_whole(number * 1e3, 1e-6);
        self.is_on_whole_seconds &= is_whole(number * DAY_SEC, ROUNDING_SEC);
    }

    /// Once this is false, further numbers cannot change it.
    pub(crate) fn may_have_other_unit(&self) -> bool {
        self.may_be_dates() || self.may_be_exact_days() || self.has_digits_of_dates || self.is_in_milliseconds()
    }

    fn is_in_milliseconds(&self) -> bool {
        MILLISECONDS.contains(&self.min) && MILLISECONDS.contains(&self.max)
    }

    fn may_be_dates(&self) -> bool {
        self.is_in_date_range() && self.max - self.min <= SPAN_MAX_DAYS
    }

    fn is_in_date_range(&self) -> bool {
        DATES.contains(&self.min) && DATES.contains(&self.max)
    }

    /// Times without a date, which are saved as fractions of a day, or dates however far apart.
    fn may_be_exact_days(&self) -> bool {
        ((self.min > 0.0 && self.max < 1.0) || self.is_in_date_range()) && self.is_on_whole_seconds
    }

    /// The unit of the complete column.
    ///
    /// # Errors
    /// If both units are plausible, or if the numbers contradict the column's name.
    pub(crate) fn unit(&self, field: &str, is_named_seconds: bool) -> Result<Unit, BadLine> {
        let span = self.max - self.min;
        // Only differences count, so equal times need no unit.
        if span <= 0.0 {
            return Ok(Unit::Seconds);
        }
        if self.has_digits_of_dates && !is_named_seconds {
            let Some((line, number)) = self.invalid_date else {
                return Ok(Unit::Digits);
            };
            return Err(BadLine::new(
                line,
                field,
                &number.to_string(),
                "a date as YYYYMMDD, or the name at_sec for seconds",
            ));
        }
        if self.is_in_milliseconds() && !is_named_seconds {
            return Ok(Unit::Milliseconds);
        }
        let are_dates = self.may_be_dates() && self.has_long_fraction && (span < 1.0 || self.is_on_whole_seconds);
        let is_ambiguous = self.may_be_dates() || (self.may_be_exact_days() && self.has_long_fraction);
        let expected = match (are_dates, is_named_seconds) {
            (true, false) => return Ok(Unit::Days),
            (true, true) => "the name time for dates, or seconds that count from 0",
            (false, false) if is_ambiguous => "dates formatted as 2030-05-17 14:30:00, or the name at_sec for seconds",
            (false, _) => return Ok(Unit::Seconds),
        };
        let (line, number) = self.first;
        Err(BadLine {
            line,
            field: field.to_owned(),
            found: format!("{number} could be seconds or a spreadsheet's day number"),
            expected: expected.to_owned(),
        })
    }
}
