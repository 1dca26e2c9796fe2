//! The value parser for flags that count whole seconds.

use service::settings::non_negative_sec;

/// Whole seconds from `MIN` to `MAX`, as a number or as a duration such as `2m`.
pub(crate) fn whole_sec<const MIN: u64, const MAX: u64>(text: &str) -> Result<u64, String> {
    // Rounded to milliseconds, because 1.1h is not exact in floating point.
    let sec = (non_negative_sec(text)? * 1e3).round() / 1e3;
    let time = std::time::Duration::try_from_secs_f64(sec).ok();
    time.filter(|time| time.subsec_nanos() == 0)
        .map(|time| time.as_secs())
        .filter(|sec| (MIN..=MAX).contains(sec))
        .ok_or_else(|| format!("a time of {MIN} to {MAX} whole seconds is expected, such as 90 or 2m"))
}
