//! Distinguishes a spreadsheet's day numbers from seconds.
//!
//! A date cell without its format is saved as days since 1899-12-30: 46388.375 is 2027-01-01 09:00. That could also be seconds
//! since midnight, so the unit is decided from the whole column.

use std::ops::Range;

use crate::BadLine;

/// The day numbers of the years 1982 to 2118.
pub(crate) const DATES: Range<f64> = 30_000.0..80_000.0;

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
}

/// Converts a day number to Unix seconds, as if it were in UTC. Spreadsheets resolve milliseconds.
pub(crate) fn unix_sec(days: f64) -> f64 {
    ((days - UNIX_EPOCH_DAYS) * DAY_SEC * 1e3).round() / 1e3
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
}

impl Column {
    pub(crate) fn starting_at(line: u64, number: f64) -> Self {
        Self {
            first: (line, number),
            min: number,
            max: number,
            has_long_fraction: false,
            is_on_whole_seconds: true,
        }
    }

    pub(crate) fn add(&mut self, number: f64) {
        let is_whole = |number: f64, tolerance: f64| (number - number.round()).abs() < tolerance;
        self.min = self.min.min(number);
        self.max = self.max.max(number);
        self.has_long_fraction |= !is_whole(number * 1e3, 1e-6);
        self.is_on_whole_seconds &= is_whole(number * DAY_SEC, ROUNDING_SEC);
    }

    /// Once this is false, further numbers cannot change it.
    pub(crate) fn may_be_days(&self) -> bool {
        self.may_be_dates() || self.may_be_exact_days()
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
