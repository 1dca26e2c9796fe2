//! The names by which senders limit a call: ours, their misspellings, and those of other stores.

use kv_api::Operation;
use service::http::restriction;

/// Maximum characters of a name that are compared.
const NAME_MAX_CHARS: usize = 40;
/// A synonym up to this length must be the whole name: `ex` matches, `extra` does not.
const SHORT_SYNONYM_CHARS: usize = 4;

/// One way to limit a call. All names are in lower case and without separators.
struct Limit {
    /// Our names. Their abbreviations and typos count too.
    names: &'static [&'static str],
    /// The prefixes of its synonyms.
    synonyms: &'static [&'static str],
}

const EXPIRY: Limit = Limit {
    names: &["ttl", "ttlsec"],
    synonyms: &["expir", "exp", "ex", "px", "lease", "lifetime", "maxage", "timetolive"],
};

#[rustfmt::skip]
const CONDITION: Limit = Limit {
    names: &["version", "old", "fence"],
    synonyms: &[
        "if", "ifmatch", "ifnone", "ifnot", "ifabsent", "ifexist", "ifversion", "onlyif", "etag", "expect", "condition", "precondition",
        "compare", "cas", "nx", "xx", "createonly", "overwrite", "prev", "prevvalue", "prevexist", "previndex", "previous", "rev",
        "revision", "modrevision", "fencing",
    ],
};

/// If one of these were ignored, an increment would add 1 instead, or pass a bound.
#[rustfmt::skip]
const AMOUNT: Limit = Limit {
    names: &["amount", "delta", "value"],
    synonyms: &[
        "by", "n", "add", "inc", "incr", "incrby", "increment", "decr", "decrby", "decrement", "step", "count", "new", "initial", "start",
        "default", "min", "minimum", "max", "maximum", "limit",
    ],
};

const OWNER: Limit = Limit { names: &["owner"], synonyms: &["holder"] };

const TOKEN: Limit = Limit { names: &["token"], synonyms: &["locktoken"] };

const ORDER: Limit = Limit {
    names: &["ordered", "atomic"],
    synonyms: &["transaction", "txn", "tx", "sequential", "stoponerror", "allornothing"],
};

const PREFIX: Limit =
    Limit { names: &["prefix"], synonyms: &["key", "keys", "keyprefix", "startswith", "match", "pattern", "filter"] };

/// Consul's conditions on a write. They must be the whole name: `release_date` does not match.
const LOCK_CONDITIONS: [&str; 2] = ["acquire", "release"];

impl Limit {
    fn is_named(&self, name: &str) -> bool {
        let is_synonym = |other: &&str| name == *other || other.len() > SHORT_SYNONYM_CHARS && name.starts_with(other);
        self.names.iter().any(|known| is_variant(name, known)) || self.synonyms.iter().any(is_synonym)
    }
}

/// Stricter than the suggestion in a warning, because it rejects a request: `force` is not a typo of `fence`.
fn is_variant(name: &str, known: &str) -> bool {
    let has_same_initial = name.chars().next() == known.chars().next();
    let typos_max = usize::from(has_same_initial) + usize::from(known.len() > 5);
    name.starts_with(known)
        || name.len() >= 3 && known.starts_with(name)
        || strsim::osa_distance(name, known) <= typos_max
}

/// A call of the KV API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Call {
    /// `GET /kv/{key}`
    Get,
    /// `GET /kv`, `/count`, `/export`, `/watch` and `/locks`
    List,
    /// `PUT /kv/{key}`
    Put,
    /// `POST /kv/cas`
    Cas,
    /// `POST /kv/incr`
    Incr,
    /// `DELETE /kv/{key}`
    Delete,
    /// `DELETE /kv?prefix=`
    DeletePrefix,
    /// `POST /kv/batch`
    Batch,
    /// `POST /lock/acquire/{key}`
    Acquire,
    /// `POST /lock/renew/{key}`
    Renew,
    /// `POST /lock/release/{key}`
    Release,
}

impl Call {
    pub(crate) fn of(op: &Operation) -> Self {
        match op {
            Operation::Get(_) => Self::Get,
            Operation::Put(..) => Self::Put,
            Operation::Cas(_) => Self::Cas,
            Operation::Incr(_) => Self::Incr,
            Operation::Delete(..) => Self::Delete,
            Operation::Lock(..) => Self::Acquire,
            Operation::Unlock(..) => Self::Release,
        }
    }

    /// Whether the call does more than its sender wants if this unknown field or parameter is ignored.
    pub(crate) fn is_limit(self, name: &str) -> bool {
        let limits: &[Limit] = match self {
            Self::Get => &[],
            Self::List => &[PREFIX],
            // No list of names could be complete, and the damage of a wrong guess has no bound.
            Self::DeletePrefix => return true,
            _ if restriction::is_field(name) => return true,
            Self::Put | Self::Cas | Self::Delete => &[EXPIRY, CONDITION],
            Self::Incr => &[EXPIRY, CONDITION, AMOUNT],
            Self::Batch => &[EXPIRY, CONDITION, ORDER],
            Self::Acquire => &[EXPIRY, CONDITION, OWNER],
            Self::Renew => &[EXPIRY],
            Self::Release => &[CONDITION, OWNER, TOKEN],
        };
        let letters = name.chars().filter(|letter| letter.is_alphanumeric());
        let name: String = letters.take(NAME_MAX_CHARS).flat_map(char::to_lowercase).collect();
        let is_write = matches!(self, Self::Put | Self::Cas | Self::Incr | Self::Delete | Self::Batch);
        is_write && LOCK_CONDITIONS.contains(&name.as_str()) || limits.iter().any(|limit| limit.is_named(&name))
    }

    /// How the call can be limited.
    pub(crate) fn usage(self) -> &'static str {
        match self {
            Self::Get => "this get takes no condition",
            Self::List => "keys are selected by prefix in the query",
            Self::Put => "a put takes ttl_sec and fence in its body, and versions in If-Match and If-None-Match",
            Self::Cas => "a CAS takes old or version, ttl_sec and fence in its body",
            Self::Incr => "an increment takes by, ttl_sec and fence in its body",
            Self::Delete => "a delete takes version and fence in its query",
            Self::DeletePrefix => {
                "a prefix delete takes only prefix and after; GET /count tells how many keys it would delete"
            }
            Self::Batch => "a batch takes ordered in its body, and conditions and ttl_sec in each operation",
            Self::Acquire => "a lock takes ttl_sec and owner",
            Self::Renew => "a renewal takes token and ttl_sec",
            Self::Release => "a release takes token",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspellings_and_synonyms_are_limits() {
        for (call, names) in [
            (
                Call::Put,
                "ttl TTL ttlSec ttl_ms ttl_seconds tll_sec expires_in EX fense fencing_token version ifMatch nx",
            ),
            (Call::Put, "acquire release"),
            (Call::Cas, "odl old_value verison ver expected prevValue"),
            (Call::Incr, "BY amount delta value step incr_by max version ttl"),
            (Call::Batch, "orderd order Atomic atomically transactional"),
            (Call::Release, "tokn owner"),
            (Call::List, "prefx prefixes perfix key"),
        ] {
            for name in names.split(' ') {
                assert!(call.is_limit(name), "{call:?} {name}");
            }
        }
    }

    #[test]
    fn unrelated_names_are_not_limits() {
        let names = "_ t ts id op new value extra force nonce since session comment tag time type verbose pretty limt release_date";
        for call in [Call::Put, Call::Batch, Call::Acquire, Call::Release, Call::List] {
            for name in names.split(' ') {
                assert!(!call.is_limit(name), "{call:?} {name}");
            }
        }
    }
}
