//! Chooses the next operation of a client.

use std::num::NonZeroU32;

use rand::RngExt;
use rand::rngs::StdRng;

use super::operation::{Compared, Operation};
use super::record::{Kind, LastSeen};

/// Fences grow by one at this interval. So most of them are high enough, but not all.
const FENCE_GROWS_EVERY_US: u64 = 500_000;

/// The next operation on a key of this kind. `fresh` is an id that has not been used before.
pub(crate) fn choose(kind: Kind, rng: &mut StdRng, now_us: u64, fresh: u32, seen: LastSeen) -> Operation {
    match kind {
        Kind::Plain => plain(rng, fresh, seen),
        Kind::Expiring => match plain(rng, fresh, seen) {
            Operation::Put { id, fence, .. } => Operation::Put { id, expires: true, fence },
            other => other,
        },
        Kind::Fenced => fenced(rng, now_us, fresh, seen),
        Kind::Counter => match rng.random_range(0..100) {
            0..25 => Operation::Get,
            chance => Operation::Incr(NonZeroU32::MIN.saturating_add(chance % 2)),
        },
        Kind::Lock if rng.random_bool(0.2) => Operation::Inspect,
        Kind::Lock => lock(rng, fresh, seen),
    }
}

fn plain(rng: &mut StdRng, fresh: u32, seen: LastSeen) -> Operation {
    match (rng.random_range(0..100), seen) {
        (0..35, _) => Operation::Get,
        (35..42, _) => Operation::Delete,
        (42..48, LastSeen { value: Some(expected), version: Some(version), .. }) => {
            Operation::DeleteVersion { expected, version }
        }
        (42..68, _) => Operation::Put { id: fresh, expires: false, fence: None },
        (_, seen) => cas(rng, fresh, seen, None),
    }
}

fn fenced(rng: &mut StdRng, now_us: u64, fresh: u32, seen: LastSeen) -> Operation {
    let now = 1 + now_us / FENCE_GROWS_EVERY_US;
    let fence = rng.random_bool(0.7).then(|| now + rng.random_range(0..3));
    match rng.random_range(0..100) {
        0..30 => Operation::Get,
        30..65 => Operation::Put { id: fresh, expires: false, fence },
        _ => cas(rng, fresh, seen, fence),
    }
}

/// A CAS that expects what the client saw last: the value, or the version if it is known (none: absent).
fn cas(rng: &mut StdRng, id: u32, seen: LastSeen, fence: Option<u64>) -> Operation {
    let known = seen.version.is_some() || seen.value.is_none();
    let by = if known && rng.random_bool(0.5) { Compared::Version(seen.version) } else { Compared::Value };
    Operation::Cas { expected: seen.value, by, id, fence }
}

fn lock(rng: &mut StdRng, fresh: u32, seen: LastSeen) -> Operation {
    match (rng.random_range(0..100), seen.holder) {
        (0..30, Some(holder)) => Operation::Release(Some(holder)),
        (30..50, Some((id, token))) => Operation::Renew { id, token },
        (95.., _) => Operation::Release(None),
        (chance, _) => Operation::Acquire { id: fresh, owned: chance % 2 == 0 },
    }
}
