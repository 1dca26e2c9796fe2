//! Sorting and collecting that compile quickly, for short lists and for code that rarely runs.
//!
//! The standard sort is compiled again for each call, as about 6 KB of machine code. Each `collect` into a B-tree has a sort too.

use std::cmp::Ordering;

/// Stable sorts that share one copy of the algorithm. They allocate, and compare through a function pointer.
pub trait ColdSort<T> {
    /// Like [`slice::sort_by`].
    fn cold_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn cold_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.cold_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like [`slice::sort`].
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_indexes(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

fn sorted_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..len).collect();
    indexes.sort_by(|a, b| compare(*a, *b));
    indexes
}

/// Moves the item at `sources[index]` to `index`, one cycle at a time. A finished index becomes its own source.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut index = start;
        loop {
            let source = std::mem::replace(&mut sources[index], index);
            if source == start {
                break;
            }
            swap(index, source);
            index = source;
        }
    }
}

/// Collects without a sort.
pub trait ColdCollect: Iterator + Sized {
    /// Like [`Iterator::collect`], but inserts one item at a time.
    fn cold_collect<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> ColdCollect for I {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_short_list_gives_the_result_of_the_standard_library() {
        for len in 0..=6_u32 {
            for digits in 0..len.pow(len) {
                let mut items: Vec<_> = (0..len).map(|place| (digits / len.pow(place) % len, place)).collect();
                let map: BTreeMap<_, _> = items.iter().copied().cold_collect();
                assert_eq!(map, items.iter().copied().collect());

                let mut expected = items.clone();
                expected.sort_by_key(|(digit, _)| *digit);
                items.cold_sort_by_key(|(digit, _)| *digit);
                assert_eq!(items, expected);
                items.reverse();
                items.cold_sort();
                assert_eq!(items, expected);
            }
        }
    }
}
