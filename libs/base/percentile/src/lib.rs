//! Percentiles by the nearest-rank method: the smallest sample that at least the given share of all samples does not exceed.
//!
//! The result is always one of the samples, and integer arithmetic makes it the same on every machine.

/// The rank, counted from 1, of the quantile `part / whole` among `count` samples.
///
/// # Panics
/// If `whole` is 0.
#[must_use]
pub fn rank(count: u64, part: u64, whole: u64) -> u64 {
    let rank = (u128::from(count) * u128::from(part)).div_ceil(u128::from(whole));
    u64::try_from(rank).unwrap_or(u64::MAX).max(1)
}

/// The quantile `part / whole` of sorted samples. `None` without samples, or if `part` exceeds `whole`.
///
/// # Panics
/// If `whole` is 0.
#[must_use]
pub fn quantile<T: Copy>(sorted: &[T], part: usize, whole: usize) -> Option<T> {
    let rank = rank(sorted.len() as u64, part as u64, whole as u64);
    sorted.get(usize::try_from(rank - 1).ok()?).copied()
}

/// A percentile of sorted samples. `None` without samples, or if `percent` exceeds 100.
#[must_use]
pub fn of_sorted<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    quantile(sorted, percent, 100)
}

/// Like [`of_sorted`], in linear time for samples in any order. It reorders them.
pub fn select<T: Copy + Ord>(samples: &mut [T], percent: usize) -> Option<T> {
    let index = usize::try_from(rank(samples.len() as u64, percent as u64, 100) - 1).ok()?;
    (index < samples.len()).then(|| *samples.select_nth_unstable(index).1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_match_their_definition() {
        for count in 0..=120 {
            let sorted: Vec<usize> = (1..=count).collect();
            for percent in 0..=101 {
                let expected = (1..=count).find(|sample| sample * 100 >= count * percent);
                let mut reversed: Vec<usize> = (1..=count).rev().collect();
                assert_eq!(of_sorted(&sorted, percent), expected);
                assert_eq!(select(&mut reversed, percent), expected);
            }
        }
    }
}
