//! 128-bit fingerprints, and fast hashing of the small numbers that make up a world.

use std::fmt::{Debug, Write};

use foldhash::fast::FixedState;

/// Identifies a value by 128 bits. Among 100 million values the chance that any two share a fingerprint is below 10^-22.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Fingerprint(u64, u64);

/// Odd numbers with half of their bits set: the first digits of π and e.
const PI: u64 = 0x243f_6a88_85a3_08d3;
const E: u64 = 0xb7e1_5162_8aed_2a6b;

impl Fingerprint {
    /// The fingerprint of an array of numbers, such as a world.
    pub(crate) fn of_words(words: &[u32]) -> Self {
        let mut lanes = Lanes::new();
        for pair in words.chunks(2) {
            let high = pair.get(1).map_or(u64::from(u32::MAX), |word| u64::from(*word));
            lanes.add(u64::from(pair[0]) | high << 32);
        }
        lanes.end(words.len())
    }

    /// The fingerprint of any value, computed from its `Debug` text. A derived `Debug` shows all fields, so values with the same text are
    /// equal. This is slow, but it requires nothing else of the types. Parts are fingerprinted a thousand times less often than worlds.
    pub(crate) fn of_debug(value: &impl Debug) -> Self {
        let mut hasher = DebugHasher { lanes: Lanes::new(), block: [0; 8], filled: 0, length: 0 };
        // Writing into a fingerprint cannot fail, and a derived `Debug` only passes on the errors of its writer.
        let _ = write!(hasher, "{value:?}");
        hasher.lanes.add(u64::from_le_bytes(hasher.block));
        hasher.lanes.end(hasher.length)
    }
}

struct Lanes(u64, u64);

impl Lanes {
    const fn new() -> Self {
        Self(PI, E)
    }

    #[inline]
    fn add(&mut self, word: u64) {
        // The first lane folds a product, the second applies a bijection to its previous value. So they have no common weakness.
        self.0 = fold(self.0 ^ word, E);
        let mixed = (self.1 ^ word).wrapping_mul(PI);
        self.1 = (mixed ^ mixed >> 32).wrapping_mul(E).rotate_left(29);
    }

    fn end(mut self, length: usize) -> Fingerprint {
        self.add(length as u64);
        Fingerprint(fold(self.0, PI), fold(self.1 ^ self.0.rotate_left(32), PI))
    }
}

#[inline]
#[expect(clippy::cast_possible_truncation, reason = "both halves are used")]
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

/// Fingerprints the text written to it.
struct DebugHasher {
    lanes: Lanes,
    block: [u8; 8],
    filled: usize,
    length: usize,
}

impl Write for DebugHasher {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        for byte in text.bytes() {
            self.block[self.filled] = byte;
            self.filled += 1;
            if self.filled == self.block.len() {
                self.lanes.add(u64::from_le_bytes(self.block));
                (self.block, self.filled) = ([0; 8], 0);
            }
        }
        self.length += text.len();
        Ok(())
    }
}

/// A map whose keys are a few numbers.
pub(crate) type Map<K, V> = std::collections::HashMap<K, V, FixedState>;
/// A set of fingerprints.
pub(crate) type FingerprintSet = std::collections::HashSet<Fingerprint, FixedState>;

/// Gives equal values the same number, counting from 0.
#[derive(Debug)]
pub(crate) struct Interner<T> {
    values: Vec<T>,
    numbers: Map<Fingerprint, u32>,
}

impl<T: Debug> Interner<T> {
    pub(crate) fn new() -> Self {
        Self { values: Vec::new(), numbers: Map::default() }
    }

    /// The number of this value.
    ///
    /// # Panics
    /// If there are more than 2^32 distinct values. Memory runs out long before.
    pub(crate) fn number(&mut self, value: T) -> u32 {
        let Self { values, numbers } = self;
        *numbers.entry(Fingerprint::of_debug(&value)).or_insert_with(|| {
            values.push(value);
            u32::try_from(values.len() - 1).expect("fewer than 2^32 things fit into memory")
        })
    }

    /// The value with this number.
    pub(crate) fn get(&self, number: u32) -> &T {
        &self.values[number as usize]
    }

    pub(crate) fn len(&self) -> usize {
        self.values.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_million_worlds_that_differ_little_have_a_million_fingerprints() {
        let mut seen = FingerprintSet::default();
        for a in 0..100 {
            for b in 0..100 {
                for c in 0..100 {
                    assert!(seen.insert(Fingerprint::of_words(&[a, 0, b, c, 0])));
                }
            }
        }
        assert!(seen.insert(Fingerprint::of_words(&[0, 0, 0, 0])), "the length counts");
    }

    #[test]
    fn equal_values_have_one_number() {
        let mut interner = Interner::new();
        let words = ["", "a", "b", "a longer one than a block", "a longer one than a blocK"];
        let numbers = words.map(|word| interner.number(word));
        assert_eq!(numbers, [0, 1, 2, 3, 4]);
        assert_eq!(words.map(|word| interner.number(word)), numbers);
        assert_eq!(*interner.get(3), words[3]);
    }
}
