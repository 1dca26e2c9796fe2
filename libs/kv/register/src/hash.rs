//! Hash functions. They are spelled out here and pinned by golden tests: coordinators and nodes of all versions must agree on them.

use crate::paxos::ballot::Ballot;

/// FNV-1a over the bytes, then the finaliser of MurmurHash3 (Appleby) for even high bits. Part of the contract between all versions.
#[must_use]
pub fn stable_hash(bytes: &[u8]) -> u64 {
    const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;
    let fnv = bytes.iter().fold(FNV_OFFSET, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME));
    finalise(fnv)
}

pub(crate) fn finalise(mut hash: u64) -> u64 {
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

#[expect(clippy::cast_possible_truncation, reason = "16 bits fit any usize")]
pub(crate) fn high_bits(hash: u64, bits: u32) -> usize {
    (hash >> (u64::BITS - bits)) as usize
}

/// A non-cryptographic digest of a sequence of parts. Different sequences collide with a probability of about 2^-64. Digests are compared
/// between nodes, but never stored.
///
/// Eight bytes at a time: xor, then both halves of the product with an odd number, folded into one (as wyhash by Wang Yi does). Without the
/// upper half, words that differ in their upper bits only would change so few bits that the next word could cancel the difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest(u64);

impl Default for Digest {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Digest {
    /// Adds a number.
    #[must_use]
    pub fn number(self, number: u64) -> Self {
        let product = u128::from(self.0 ^ number) * u128::from(0x9e37_79b9_7f4a_7c15_u64);
        #[expect(clippy::cast_possible_truncation, reason = "its lower half is meant")]
        let folded = product as u64 ^ (product >> 64) as u64;
        Self(folded)
    }

    /// Adds a ballot.
    #[must_use]
    pub(crate) fn ballot(self, ballot: Ballot) -> Self {
        self.number(ballot.time.to_bits()).number(ballot.incarnation)
    }

    /// Adds bytes and their length.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        let (words, rest) = bytes.as_chunks::<8>();
        let digest =
            words.iter().fold(self.number(bytes.len() as u64), |digest, word| digest.number(u64::from_le_bytes(*word)));
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        digest.number(u64::from_le_bytes(last))
    }

    /// Adds optional bytes. `None` differs from an empty slice.
    #[must_use]
    pub(crate) fn maybe(self, bytes: Option<&[u8]>) -> Self {
        match bytes {
            Some(bytes) => self.number(1).bytes(bytes),
            None => self.number(0),
        }
    }

    /// The digest of what was added.
    #[must_use]
    pub fn finish(self) -> u64 {
        finalise(self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_hash_is_the_same_in_every_version() {
        assert_eq!(stable_hash(b""), 0xefd0_1f60_ba99_2926);
    }

    proptest! {
        /// Two words that differ alike, one after the other, do not make up for each other.
        #[test]
        fn differences_do_not_cancel(words in proptest::array::uniform3(any::<u64>()), at in 0_u32..64, then in 0_u32..64) {
            let digest = |words: [u64; 3]| words.iter().fold(Digest::default(), |digest, word| digest.number(*word)).finish();
            let other = [words[0], words[1] ^ 1 << at, words[2] ^ 1 << then];
            prop_assert_ne!(digest(words), digest(other));
        }
    }

    #[test]
    fn values_that_differ_in_two_characters_have_different_digests() {
        let digest = |prefix: u64, value: &str| Digest::default().number(prefix).bytes(value.as_bytes()).finish();
        for prefix in 0..10_000 {
            let (one, other) = (r#"{"a":"11234567890"}"#, r#"{"a":"1q234=67890"}"#);
            assert_ne!(digest(prefix, one), digest(prefix, other));
        }
    }
}
