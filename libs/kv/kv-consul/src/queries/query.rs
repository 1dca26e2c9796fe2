//! The kinds of reads, and their results as response bodies.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;

use crate::error::{Error, Result};
use crate::keys::{Consistency, Detail, Keys};
use crate::model::index::Fingerprint;
use crate::model::record::{Key, Record};
use crate::model::session::{Scope, Session, SessionId};
use crate::model::{SESSION_PREFIX, encode};

/// A read. Equal queries have equal results, so they can share one.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Query {
    Pair(Key),
    Raw(Key),
    Pairs(Key, Consistency),
    Names {
        prefix: Key,
        separator: Box<str>,
        consistency: Consistency,
    },
    Session(SessionId, Scope),
    Sessions(Scope),
}

/// The result of a query.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) fingerprint: Fingerprint,
    /// `None` if nothing was found.
    pub(crate) body: Option<Bytes>,
    /// The sessions that hold its keys, or the one session that it shows. Sorted.
    pub(super) holders: Arc<[SessionId]>,
}

impl Query {
    /// The store's key that it reads, or the prefix if it is a list.
    pub(super) fn target(&self) -> String {
        match self {
            Self::Pair(key) | Self::Raw(key) | Self::Pairs(key, _) | Self::Names { prefix: key, .. } => {
                key.stored().to_owned()
            }
            Self::Session(id, _) => id.stored(),
            Self::Sessions(_) => SESSION_PREFIX.to_owned(),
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
                let value = record
                    .entry
                    .as_ref()
                    .map(|entry| BASE64_STANDARD.decode(&*entry.base64));
                let value = value.transpose().map_err(|error| Error::Foreign {
                    key: self.target(),
                    problem: error.to_string(),
                })?;
                View::of_key(&record, value.map(Bytes::from))
            }
            Self::Pairs(prefix, consistency) => {
                let records = keys.list(prefix, Detail::Values, *consistency).await?;
                let pairs: Vec<_> = records.iter().filter_map(|(key, record)| record.pair(key)).collect();
                View::of_list(&records, (!pairs.is_empty()).then(|| encode(&pairs).into()))
            }
            Self::Names {
                prefix,
                separator,
                consistency,
            } => {
                let records = keys.list(prefix, Detail::Names, *consistency).await?;
                let mut names: Vec<_> = existing(&records)
                    .map(|(key, _)| up_to(separator, key.name(), prefix.name().len()))
                    .collect();
                names.dedup();
                // In Consul, the root exists even without keys.
                let is_found = !names.is_empty() || prefix.name().is_empty();
                View::of_list(&records, is_found.then(|| encode(&names).into()))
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
        })
    }
}

impl View {
    fn of_key(record: &Record, body: Option<Bytes>) -> Self {
        Self {
            fingerprint: Fingerprint::Key(record.modify_index),
            body,
            holders: record.holder().iter().map(|holder| holder.session).collect(),
        }
    }

    fn of_list(records: &[(Key, Record)], body: Option<Bytes>) -> Self {
        // Delete markers stay out of the digest, or their expiry would look like a change.
        let items = existing(records).map(|(key, record)| (key.name().as_bytes(), record.modify_index));
        let newest = records.iter().map(|(_, record)| record.modify_index).max();
        let holders = records.iter().filter_map(|(_, record)| Some(record.holder()?.session));
        Self {
            fingerprint: Fingerprint::of_list(items, newest.unwrap_or(0)),
            body,
            holders: BTreeSet::from_iter(holders).into_iter().collect(),
        }
    }

    fn of_sessions(sessions: &[Session]) -> Self {
        let items = sessions
            .iter()
            .map(|session| (session.id.0.as_bytes().as_slice(), session.index));
        let newest = sessions.iter().map(|session| session.index).max();
        Self {
            fingerprint: Fingerprint::of_list(items, newest.unwrap_or(0)),
            body: Some(encode(&sessions.iter().map(Session::info).collect::<Vec<_>>()).into()),
            holders: Arc::default(),
        }
    }
}

fn existing(records: &[(Key, Record)]) -> impl Iterator<Item = &(Key, Record)> {
    records.iter().filter(|(_, record)| record.entry.is_some())
}

/// Cuts a name after the first separator at or behind `start`.
fn up_to<'a>(separator: &str, name: &'a str, start: usize) -> &'a str {
    let found = name[start..].find(separator).filter(|_| !separator.is_empty());
    found.map_or(name, |at| &name[..start + at + separator.len()])
}
