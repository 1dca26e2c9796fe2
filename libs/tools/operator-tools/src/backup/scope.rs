//! What a backup or a restore covers: the whole installation, or the keys with one prefix.

use std::fmt;
use std::str::FromStr;

use access::{AUDIT_PREFIX, AUTH_PREFIX};
use anyhow::{bail, ensure};
use kv_api::MAX_KEY_BYTES;
use kv_client::{Kv, KvError, RESTORE_UNFINISHED, RawValue};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::trailer::Trailer;
use super::with_retries;

/// The mark of an unfinished restore must fit behind the prefix.
const PREFIX_MAX_BYTES: usize = MAX_KEY_BYTES - RESTORE_UNFINISHED.len();

/// A prefix that can be saved and restored by itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Prefix(String);

impl TryFrom<String> for Prefix {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if !(1..=PREFIX_MAX_BYTES).contains(&text.len()) {
            let bytes = text.len();
            return Err(format!("it has {bytes} bytes; expected 1 to {PREFIX_MAX_BYTES}"));
        }
        if is_access_key(&text) {
            return Err(format!(
                "expected a prefix outside {AUTH_PREFIX} and {AUDIT_PREFIX}; API keys and the audit log belong to a whole backup"
            ));
        }
        Ok(Self(text))
    }
}

impl FromStr for Prefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.to_owned().try_into()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Scope {
    #[default]
    Whole,
    Prefix(Prefix),
}

impl Scope {
    pub(super) fn is_whole(&self) -> bool {
        *self == Self::Whole
    }

    /// What all its keys begin with.
    pub(super) fn prefix(&self) -> &str {
        match self {
            Self::Whole => "",
            Self::Prefix(Prefix(prefix)) => prefix,
        }
    }

    /// A prefix such as `a` leaves out API keys and the audit log. Restoring it must not bring back a revoked key.
    pub(super) fn contains(&self, key: &str) -> bool {
        self.is_whole() || key.starts_with(self.prefix()) && !is_access_key(key)
    }

    pub(super) fn covers(&self, other: &Self) -> bool {
        other.prefix().starts_with(self.prefix())
    }

    /// The key that exists while it is half restored. Under the prefix, a key with the role `kv:PREFIX` can write it, and it stops no service.
    pub(super) fn mark_key(&self) -> String {
        format!("{}{RESTORE_UNFINISHED}", self.prefix())
    }

    /// The scope that this key marks as half restored. An ordinary key with such a name has another value.
    pub(super) fn marked_by(key: &str, value: &RawValue) -> Option<Self> {
        let prefix = key.strip_suffix(RESTORE_UNFINISHED)?;
        serde_json::from_str::<Trailer>(value.get()).ok()?;
        match prefix {
            "" => Some(Self::Whole),
            _ => prefix.parse().ok().map(Self::Prefix),
        }
    }

    /// Fails if a shorter prefix is half restored, as far as the API key may read. An export of this one does not show that mark.
    pub(super) async fn check_enclosing(&self, kv: &Kv) -> anyhow::Result<()> {
        for (end, _) in self.prefix().char_indices().rev() {
            let key = format!("{}{RESTORE_UNFINISHED}", &self.prefix()[..end]);
            let found = match with_retries(|| kv.get::<Box<RawValue>>(&key)).await {
                Err(KvError::Rejected { status: 403, .. }) => break,
                found => found?,
            };
            if let Some(half) = found.and_then(|found| Self::marked_by(&key, &found.value)) {
                bail!("{half} holds only a part of a backup; finish that restore first");
            }
        }
        Ok(())
    }

    /// Fails if it is half restored.
    pub(super) async fn check_finished(&self, kv: &Kv) -> anyhow::Result<()> {
        let key = self.mark_key();
        let mark = with_retries(|| kv.get::<IgnoredAny>(&key)).await?;
        ensure!(mark.is_none(), "{self} holds only a part of a backup; finish that restore first");
        Ok(())
    }

    /// For a prefix, fails if the whole KV is half restored. A key with the role `kv:PREFIX` cannot tell, and passes.
    pub(super) async fn check_surroundings(&self, kv: &Kv) -> anyhow::Result<()> {
        if self.is_whole() {
            return Ok(());
        }
        match Self::Whole.check_finished(kv).await {
            Err(error) if matches!(error.downcast_ref(), Some(KvError::Rejected { status: 403, .. })) => Ok(()),
            checked => checked,
        }
    }

    /// The end of a sentence that counts keys.
    pub(super) fn suffix(&self) -> String {
        match self {
            Self::Whole => String::new(),
            Self::Prefix(_) => format!(", only {self}"),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Whole => f.write_str("the KV"),
            Self::Prefix(Prefix(prefix)) => write!(f, "the prefix {prefix:?}"),
        }
    }
}

/// Whether a closed KV writes this key by itself, or needs it to be used at all.
pub(super) fn is_access_key(key: &str) -> bool {
    key.starts_with(AUTH_PREFIX) || key.starts_with(AUDIT_PREFIX)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::backup) fn prefix(text: &str) -> Scope {
        Scope::Prefix(text.parse().unwrap())
    }

    #[test]
    fn a_prefix_is_not_empty_leaves_room_for_its_mark_and_never_has_access_keys() {
        for bad in ["", "auth:", "audit:1", &"x".repeat(PREFIX_MAX_BYTES + 1)] {
            assert!(bad.parse::<Prefix>().is_err(), "{bad}");
        }
        kv_api::check_key(&prefix(&"x".repeat(PREFIX_MAX_BYTES)).mark_key()).unwrap();
        let keys = ["a", "app", "audit:1", "auth:key:1", "b"];
        assert_eq!(keys.map(|key| prefix("a").contains(key)), [true, true, false, false, false]);
        assert!(keys.iter().all(|key| Scope::Whole.contains(key)));
    }
}
