//! Cluster ids and node identities, and their text forms.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

const COPY_PREFIX: &str = "copy-";

const ID_DIGITS: usize = 16;

/// A random number that all nodes of a cluster store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClusterId {
    /// Chosen by the cluster's first coordinators.
    Founded(u64),
    /// Given to copied files by an operator. They still remember the original's nodes, so only the id says where they belong.
    Copied(u64),
}

/// The text is not a valid [`ClusterId`] or [`Identity`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a cluster id of {ID_DIGITS} hexadecimal digits is expected, for a copy after `{COPY_PREFIX}`")]
pub struct ParseError;

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Founded(id) => write!(f, "{id:0ID_DIGITS$x}"),
            Self::Copied(id) => write!(f, "{COPY_PREFIX}{id:0ID_DIGITS$x}"),
        }
    }
}

impl FromStr for ClusterId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let number = |digits: &str| {
            let number = u64::from_str_radix(digits, 16).ok();
            number.filter(|_| digits.len() == ID_DIGITS).ok_or(ParseError)
        };
        match text.strip_prefix(COPY_PREFIX) {
            Some(digits) => number(digits).map(Self::Copied),
            None => number(text).map(Self::Founded),
        }
    }
}

/// A node's stored identity. Its text form is `CLUSTER/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its name in the ring. Only copied files of an older release have an id without a name.
    pub name: Option<Arc<str>>,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{}/{name}", self.cluster),
            None => self.cluster.fmt(f),
        }
    }
}

impl FromStr for Identity {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (cluster, name) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self { cluster: cluster.parse()?, name: (!name.is_empty()).then(|| name.into()) })
    }
}
