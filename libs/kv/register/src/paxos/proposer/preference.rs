//! A tie-break between duelling proposers. It helps liveness, and safety does not depend on it.
//!
//! Two coordinators that change one key at the same time preempt each other, and do so again if both retry at once. So the one that is not
//! preferred [backs off longer](super::YIELD_BACKOFF_FACTOR). Preference is a rendezvous hash (Thaler & Ravishankar 1998) of the key and
//! the coordinator's id (incarnation): all compute the same order without communication, and keys are spread evenly over them.

use crate::hash::stable_hash;
use crate::state::Key;

/// Whether the coordinator `other` is preferred to `own`. No coordinator has incarnation 0: such a ballot is a node's floor, and no reason
/// to yield.
pub(super) fn is_preferred(key: &Key, other: u64, own: u64) -> bool {
    other != 0 && other != own && (rank(key, other), other) > (rank(key, own), own)
}

fn rank(key: &Key, incarnation: u64) -> u64 {
    let key = stable_hash(key.as_text().as_bytes()).to_be_bytes();
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&key);
    bytes[8..].copy_from_slice(&incarnation.to_be_bytes());
    stable_hash(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_one_of_two_is_preferred_and_each_has_its_share() {
        let keys = (0..1_000).map(|i| Key::data(&i.to_string()));
        let first = keys
            .map(|key| {
                let first = is_preferred(&key, 7, 9);
                assert_ne!(first, is_preferred(&key, 9, 7), "both see the same order");
                first
            })
            .filter(|first| *first)
            .count();
        assert!((400..600).contains(&first), "{first} of 1000");
    }

    #[test]
    fn nobody_gives_way_to_itself_or_to_a_floor() {
        let key = Key::data("a");
        assert!(!is_preferred(&key, 7, 7) && !is_preferred(&key, 0, 7));
    }
}
