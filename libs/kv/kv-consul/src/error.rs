//! The reasons for which a request fails. `api::response` chooses their statuses.

use crate::store::StoreError;

/// The clause by which an error, ours or the store's, says that its operation had no effect.
const UNCHANGED: &str = "; nothing was changed";

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    TooLarge(String),
    #[error("Permission denied: {0}")]
    Forbidden(String),
    #[error("not supported: {0}")]
    Unsupported(String),
    // Patroni recognizes the next two by their text, so it is Consul's.
    #[error("invalid session \"{0:.100}\"")]
    SessionEnded(String),
    #[error("Invalid Session TTL '{nanos}', must be between [{min_sec}s=24h0m0s]")]
    SessionTtl { nanos: u128, min_sec: u64 },
    #[error("Session id '{0:.100}' not found")]
    SessionNotFound(String),
    #[error(
        "{0} blocking queries are waiting already; raise MAX_WATCHERS and the limit on open files, or use another kvfront"
    )]
    TooManyQueries(usize),
    #[error(
        "the KV's key {key:?} was not written through the Consul API ({problem}); finish the restore if one is under way, or delete it with `dronedispatch kv del`"
    )]
    Foreign { key: String, problem: String },
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Error {
    pub(crate) fn invalid(field: &str, value: &str, expected: &str) -> Self {
        Self::Invalid(format!("{field}: got {:?}; {expected} is expected", format!("{value:.100}")))
    }

    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Self::Store(StoreError::Unavailable(reason.into()))
    }

    /// Like [`Self::unavailable`], and says that nothing was changed.
    pub(crate) fn unchanged(reason: &str) -> Self {
        Self::unavailable(format!("{reason}{UNCHANGED}"))
    }

    pub(crate) fn contended() -> Self {
        Self::unchanged("timed out behind other writes to the same key")
    }

    /// The message without [`UNCHANGED`], for a request that may have changed other keys before this failure.
    /// [`StoreError`] carries only text, so the clause has to be cut out.
    pub(crate) fn reason(&self) -> String {
        self.to_string().replace(UNCHANGED, "")
    }
}
