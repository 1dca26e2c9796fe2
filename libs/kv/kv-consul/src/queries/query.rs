//! The kinds of reads, and their results as response bodies.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;

use crate::error::{Error, Result};
use crate::keys::{Consistency, Format, Keys, Listing};
use crate::model::index::{Fingerprint, ListDigest};
use crate::model::record::{Key, Record};
use crate::model::selection::Selection;
use crate::model::session::{Scope, Session, SessionId};
use crate::model::{SESSION_PREFIX, encode};

/// A read. Equal queries have equal results, so they can share one.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Query {
    Pair(Key),
    Raw(Key),
    Pairs(Selection, Consistency),
    Names {
        selection: Selection,
        separator: Box<str>,
        consistency: Consistency,
    },
    Session(SessionId, Scope),
    Sessions(Scope),
    /// JSON that never changes. A blocking query still waits, or its client would poll in a loop.
    Constant(&'static str),
}

/// The result of a query.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) fingerprint: Fingerprint,
    /// `None` if nothing was found.
    pub(crate) body: Option<Bytes>,
    /// The sessions that hold its keys, or the one session that it shows. Sorted.
    pub(super) holders: Arc<[SessionId]>,
    /// See [`Listing::has_mixed_values`].
    pub(crate) has_mixed_values: bool,
}

impl Query {
    /// The store's key that it reads, or the prefix if it is a list.
    pub(super) fn target(&self) -> String {
        match self {
            Self::Pair(key) | Self::Raw(key) => key.stored().to_owned(),
            Self::Pairs(selection, _) | Self::Names { selection, .. } => selection.prefix.stored().to_owned(),
            Self::Session(id, _) => id.stored(),
            Self::Sessions(_) => SESSION_PREFIX.to_owned(),
            Self::Constant(_) => String::new(),
        }
    }

    /// Whether it is a list that includes this key of the store.
    pub(super) fn lists(&self, key: &str) -> bool {
        match self {
            Self::Pairs(selection, _) | Self::Names { selection, .. } => selection.contains(key),
            Self::Sessions(_) => key.starts_with(SESSION_PREFIX),
            _ => false,
        }
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(self, Self::Pairs(..) | Self::Names { .. } | Self::Sessions(_))
    }

    pub(super) async fn run(&self, keys: &Keys) -> Result<View> {
        Ok(match self {
            Self::Pair(key) => {
                let record = keys.get(key).await?;
                View::of_key(&record, record.pair(key).map(|pair| encode(&[pair]).into()))
            }
            Self::Raw(key) => {
                let record = keys.get(key).await?;
                let value = record.entry.as_ref().map(|entry| BASE64_STANDARD.decode(&*entry.base64));
                let value = value
                    .transpose()
                    .map_err(|error| Error::Foreign { key: self.target(), problem: error.to_string() })?;
                View::of_key(&record, value.map(Bytes::from))
            }
            Self::Pairs(selection, consistency) => {
                let listing = keys.list(selection, Format::Pairs, *consistency).await?;
                View::of_list(!listing.is_empty(), listing)
            }
            Self::Names { selection, separator, consistency } => {
                let listing = keys.list(selection, Format::Names { separator }, *consistency).await?;
                // In Consul, the root exists even without keys.
                View::of_list(!listing.is_empty() || selection.prefix.name().is_empty(), listing)
            }
            Self::Session(id, scope) => {
                let session = keys.sessions.get(*id).await?.filter(|session| scope.includes(session));
                View {
                    fingerprint: Fingerprint::Key(session.as_ref().map_or(0, |session| session.index)),
                    holders: session.iter().map(|session| session.id).collect(),
                    ..View::of_sessions(session.as_slice())
                }
            }
            Self::Sessions(scope) => {
                let _slot = keys.list_slots.acquire().await;
                View::of_sessions(&keys.sessions.list(scope, keys.max_list_bytes).await?)
            }
            Self::Constant(json) => View::of_key(&Record::default(), Some(Bytes::from(*json))),
        })
    }
}

impl View {
    fn of_key(record: &Record, body: Option<Bytes>) -> Self {
        Self {
            fingerprint: Fingerprint::Key(record.modify_index),
            body,
            holders: record.holder().iter().map(|holder| holder.session).collect(),
            has_mixed_values: false,
        }
    }

    fn of_list(is_found: bool, listing: Listing) -> Self {
        Self {
            fingerprint: listing.digest.finish(),
            holders: listing.held.keys().copied().collect(),
            has_mixed_values: listing.has_mixed_values,
            body: is_found.then(|| listing.into_json().into()),
        }
    }

    fn of_sessions(sessions: &[Session]) -> Self {
        let mut digest = ListDigest::default();
        for session in sessions {
            digest.add(session.id.0.as_bytes(), session.index);
        }
        Self {
            fingerprint: digest.finish(),
            body: Some(encode(&sessions.iter().map(Session::info).collect::<Vec<_>>()).into()),
            holders: Arc::default(),
            has_mixed_values: false,
        }
    }
}
