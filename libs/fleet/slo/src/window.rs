//! Counts per time slot, for sliding windows. The oldest slots are dropped.

use std::collections::VecDeque;

/// Numbered slots, of which only the newest `keep` are stored.
#[derive(Debug, Clone)]
pub(crate) struct Slots<T> {
    keep: usize,
    /// Number of the first slot.
    first: u64,
    slots: VecDeque<T>,
}

impl<T: Default> Slots<T> {
    /// Creates an empty list that stores `keep` slots, at least one.
    #[must_use]
    pub(crate) fn new(keep: usize) -> Self {
        Self { keep: keep.max(1), first: 0, slots: VecDeque::new() }
    }

    /// The slot with this number. `None` if it is too old.
    pub(crate) fn at(&mut self, number: u64) -> Option<&mut T> {
        let keep = self.keep as u64;
        if self.slots.is_empty() || number >= self.end() + keep {
            // All stored slots are too old.
            self.slots.clear();
            self.first = number;
        }
        if number < self.first {
            // Lines arrive almost in order. A late one still gets its slot if that would not be dropped yet.
            if number + keep < self.end() {
                return None;
            }
            for _ in number..self.first {
                self.slots.push_front(T::default());
            }
            self.first = number;
        }
        while self.end() <= number {
            self.slots.push_back(T::default());
        }
        while self.slots.len() > self.keep {
            self.slots.pop_front();
            self.first += 1;
        }
        self.slots.get_mut(usize::try_from(number - self.first).ok()?)
    }

    /// The last `len` slots up to number `last`.
    pub(crate) fn last(&self, last: u64, len: u64) -> impl Iterator<Item = &T> {
        let from = (last + 1).saturating_sub(len);
        (self.first..).zip(&self.slots).filter(move |(number, _)| (from..=last).contains(number)).map(|(_, slot)| slot)
    }

    /// The number after the last.
    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }
}

/// The number of slots in a window. Each is at least a second wide, and the window moves by one slot at a time.
const WINDOW_SLOTS: u64 = 360;

/// Counts of a sliding window, or of all time.
#[derive(Debug)]
pub(crate) struct Windowed<T> {
    /// Everything, or with a window only the events without a time.
    whole: T,
    /// The seconds per slot, and the slots.
    window: Option<(u64, Slots<T>)>,
}

/// The seconds per slot of a window, and its number of slots.
pub(crate) fn layout(window_sec: u64) -> (u64, u64) {
    let slot_sec = (window_sec / WINDOW_SLOTS).max(1);
    (slot_sec, window_sec.div_ceil(slot_sec))
}

impl<T: Default> Windowed<T> {
    pub(crate) fn new(window_sec: Option<u64>) -> Self {
        let slots = |(slot_sec, len): (u64, u64)| (slot_sec, Slots::new(usize::try_from(len).unwrap_or(usize::MAX)));
        Self { whole: T::default(), window: window_sec.map(layout).map(slots) }
    }

    /// Changes the counts at a time, unless it has left the window.
    pub(crate) fn update(&mut self, at_ms: Option<u64>, change: impl FnOnce(&mut T)) {
        let counts = match (&mut self.window, at_ms) {
            (Some((slot_sec, slots)), Some(at_ms)) => slots.at(at_ms / 1_000 / *slot_sec),
            _ => Some(&mut self.whole),
        };
        if let Some(counts) = counts {
            change(counts);
        }
    }

    /// The parts of the window that ends at `now_sec`.
    pub(crate) fn parts(&self, now_sec: u64) -> impl Iterator<Item = &T> {
        let window = self.window.iter();
        window.flat_map(move |(slot_sec, slots)| slots.last(now_sec / slot_sec, slots.keep as u64)).chain([&self.whole])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{ProptestConfig, prop};
    use proptest::{prop_assert_eq, proptest};

    use super::Slots;

    #[test]
    fn old_slots_are_dropped_and_late_events_get_their_slot() {
        let mut slots = Slots::<u32>::new(10);
        *slots.at(100).unwrap() += 1;
        *slots.at(97).unwrap() += 2;
        *slots.at(105).unwrap() += 4;
        let sum = |slots: &Slots<u32>, last, len| slots.last(last, len).sum::<u32>();
        assert_eq!((sum(&slots, 105, 10), sum(&slots, 105, 6), sum(&slots, 104, 5)), (7, 5, 1));
        *slots.at(108).unwrap() += 8;
        assert!(slots.at(97).is_none(), "it is over");
        assert_eq!(sum(&slots, 108, 100), 13);
        *slots.at(1_000_000_000).unwrap() += 16;
        assert_eq!(sum(&slots, 1_000_000_000, 2_000_000_000), 16);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        #[test]
        fn sums_are_those_of_the_plain_list(numbers in prop::collection::vec(0..60_u64, 1..80), len in 1..12_u64) {
            let mut slots = Slots::<u64>::new(12);
            for &number in &numbers {
                if let Some(slot) = slots.at(number) {
                    *slot += 1;
                }
            }
            let last = *numbers.iter().max().unwrap();
            let plain = numbers.iter().filter(|number| **number + len > last).count();
            prop_assert_eq!(slots.last(last, len).sum::<u64>(), plain as u64);
        }
    }
}
