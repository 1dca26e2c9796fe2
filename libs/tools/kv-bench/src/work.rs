//! The kinds of work, and the keys that they use.

use std::fmt;

use rand::{Rng, RngExt};
use rand_distr::{Distribution, Zipf};
use serde::Serialize;

/// The prefix of the loaded keys.
pub(crate) const KEY_PREFIX: &str = "bench-k-";
/// The first text after all keys with [`KEY_PREFIX`], in byte order.
pub(crate) const PREFIX_END: &str = "bench-k.";
/// The key that all clients of [`Work::CasHot`] change.
pub(crate) const HOT_KEY: &str = "bench-hot";
/// Puts in one batch.
pub(crate) const BATCH_KEYS: usize = 100;
/// Keys in one page of a scan.
pub(crate) const SCAN_KEYS: usize = 1_000;
/// Gets among a hundred operations of [`Work::Mix`]; the rest are puts.
pub(crate) const MIX_GET_PERCENT: u32 = 90;

/// A kind of work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// Reads one of the loaded keys, linearizably.
    Get,
    /// Writes one of the loaded keys.
    Put,
    /// Creates a key on the condition that it does not exist.
    CasCreate,
    /// Changes the client's own key on the condition that it is unchanged.
    CasUpdate,
    /// Increments a number that all clients share, and repeats until it succeeds.
    CasHot,
    /// Nine gets, one put.
    Mix,
    /// Writes 100 loaded keys with one request.
    Batch,
    /// Reads 1,000 loaded keys with one request.
    Scan,
    /// Takes the client's own lock and releases it, with two requests.
    Lock,
    /// Writes one of 1,000 loaded keys and then reads them all, with two requests. No scan finds its range as the client last saw it.
    ScanChanging,
}

impl Work {
    /// All kinds, in the order of the report.
    pub const ALL: [Self; 10] = [
        Self::Get,
        Self::Put,
        Self::CasCreate,
        Self::CasUpdate,
        Self::CasHot,
        Self::Mix,
        Self::Batch,
        Self::Scan,
        Self::ScanChanging,
        Self::Lock,
    ];

    /// Its name in settings and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::CasCreate => "cas-create",
            Self::CasUpdate => "cas-update",
            Self::CasHot => "cas-hot",
            Self::Mix => "mix",
            Self::Batch => "batch",
            Self::Scan => "scan",
            Self::ScanChanging => "scan-changing",
            Self::Lock => "lock",
        }
    }
}

impl fmt::Display for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// How keys are chosen among the loaded ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    /// Uniform: the worst case for caches
    Even,
    /// Scrambled Zipfian with exponent 0.99, as in YCSB
    Zipf,
}

impl Access {
    /// Its name in settings and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Even => "even",
            Self::Zipf => "zipf",
        }
    }
}

/// The exponent of [`Access::Zipf`], as in YCSB's core workloads (Cooper et al., Benchmarking Cloud Serving Systems
/// with YCSB, 2010, section 4).
const ZIPF_EXPONENT: f64 = 0.99;

/// Spreads ranks over the keys. It is a prime larger than the number of keys, so no two ranks share a key.
const SPREAD: u64 = 2_654_435_761;

/// Chooses loaded keys at random.
#[derive(Debug)]
pub(crate) struct Keys {
    loaded: u64,
    /// `None` if all keys are equally likely.
    ranks: Option<Zipf<f64>>,
}

impl Keys {
    /// Creates a generator for `loaded` keys, of which there must be at least one.
    pub(crate) fn new(loaded: u64, access: Access) -> Self {
        #[expect(clippy::cast_precision_loss, reason = "the settings allow 99,999,999 at most")]
        let ranks = match access {
            Access::Even => None,
            Access::Zipf => Zipf::new(loaded as f64, ZIPF_EXPONENT).ok(), // fails only for less than one
        };
        Self { loaded, ranks }
    }

    pub(crate) fn draw(&self, random: &mut impl Rng) -> u64 {
        match &self.ranks {
            None => random.random_range(0..self.loaded),
            Some(ranks) => self.of_rank(ranks.sample(random)),
        }
    }

    /// The key of a rank, counted from 1.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "ranks are whole and at least 1")]
    fn of_rank(&self, rank: f64) -> u64 {
        rank as u64 * SPREAD % self.loaded
    }
}

/// A list of kinds of work, as a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Works(pub Vec<Work>);

impl std::str::FromStr for Works {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "all" {
            return Ok(Self(Work::ALL.to_vec()));
        }
        let named = |name: &str| Work::ALL.into_iter().find(|work| work.name() == name.trim());
        let works: Option<Vec<_>> = text.split(',').map(named).collect();
        works.map(Self).ok_or_else(|| {
            let names = Work::ALL.map(Work::name).join(", ");
            format!("`all` is expected, or some of {names}, comma-separated")
        })
    }
}

/// The loaded key with this number.
pub(crate) fn loaded_key(number: u64) -> String {
    format!("{KEY_PREFIX}{number:08}")
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    #[test]
    fn works_are_read_by_name() {
        assert_eq!("all".parse::<Works>().unwrap().0.len(), Work::ALL.len());
        assert_eq!("get,lock".parse::<Works>().unwrap().0, [Work::Get, Work::Lock]);
        assert!("get,fly".parse::<Works>().unwrap_err().contains("cas-hot"));
    }

    #[test]
    fn popular_keys_are_drawn_as_often_as_their_rank_says() {
        let keys = Keys::new(1_000, Access::Zipf);
        let ranked: std::collections::BTreeSet<u64> = (1..=1_000).map(|rank| keys.of_rank(f64::from(rank))).collect();
        assert!(ranked.into_iter().eq(0..1_000), "each key has one rank");
        let mut random = SmallRng::seed_from_u64(1);
        let mut counts = [0_u32; 1_000];
        for _ in 0..100_000 {
            counts[usize::try_from(keys.draw(&mut random)).unwrap()] += 1;
        }
        let count = |rank: f64| f64::from(counts[usize::try_from(keys.of_rank(rank)).unwrap()]);
        // With 1,000 keys, the first one is chosen in 12.9 % of all cases: 1 / sum of r^-0.99.
        assert!((12_500.0..13_300.0).contains(&count(1.0)), "{}", count(1.0));
        let ratio = count(1.0) / count(10.0);
        assert!((8.8..10.8).contains(&ratio), "{ratio} instead of 10^0.99 = 9.8");
        let even = Keys::new(1_000, Access::Even);
        assert!((0..100_000).all(|_| even.draw(&mut random) < 1_000));
    }

    #[test]
    fn loaded_keys_lie_between_the_prefix_and_its_end() {
        for number in [0, 99_999_999] {
            let key = loaded_key(number);
            assert!(key.as_str() > KEY_PREFIX && key.as_str() < PREFIX_END);
        }
    }
}
