//! Sessions. Each is one key of the store, and is live exactly while that key exists.
//!
//! An id is never reused, and a renewal is a compare-and-swap on the live key, so an ended session never returns. Only a successful read
//! shows that a session has ended; an error never does.

use std::sync::Arc;

use uuid::Uuid;

use crate::error::{Error, Result};
use crate::model::index::IndexClock;
use crate::model::session::{Scope, Session, SessionId, SessionSpec};
use crate::model::{SESSION_PREFIX, decode, encode};
use crate::store::{ReadFailures, Store, Swap, Version};

/// The most attempts to renew or destroy a session. Only its own concurrent renewals conflict.
const MAX_ATTEMPTS: usize = 64;

#[derive(Clone)]
pub(crate) struct Sessions {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) indexes: Arc<IndexClock>,
    pub(crate) failures: Arc<ReadFailures>,
}

#[derive(Clone, Copy)]
pub(crate) enum Update {
    Renew,
    Destroy,
}

impl Sessions {
    pub(crate) async fn create(&self, spec: SessionSpec) -> Result<SessionId> {
        let now_ms = self.store.now_ms();
        let session =
            Session { id: SessionId(Uuid::new_v4()), index: self.indexes.next(now_ms, 0), renewed_at_ms: now_ms, spec };
        match self.save(&session, None).await? {
            Swap::Done(_) => Ok(session.id),
            Swap::Conflict(_) => Err(Error::contended()),
        }
    }

    /// `None` if the session has ended.
    pub(crate) async fn get(&self, id: SessionId) -> Result<Option<Session>> {
        let key = id.stored();
        self.failures.observe(self.store.get(&key).await)?.map(|found| decode(&key, &found.json)).transpose()
    }

    /// Returns the session, or `None` if it had ended before.
    pub(crate) async fn update(&self, id: SessionId, update: Update, scope: &Scope) -> Result<Option<Session>> {
        let key = id.stored();
        let mut current = self.store.get(&key).await?;
        for _ in 0..MAX_ATTEMPTS {
            let Some(found) = current else { return Ok(None) };
            let session = Session { renewed_at_ms: self.store.now_ms(), ..decode(&key, &found.json)? };
            scope.check(&session)?;
            let swap = match update {
                Update::Renew if session.spec.lifetime.is_none() => return Ok(Some(session)),
                Update::Renew => self.save(&session, Some(found.version)).await?,
                Update::Destroy => self.store.swap(&key, Some(found.version), None, None).await?,
            };
            match swap {
                Swap::Done(_) => return Ok(Some(session)),
                Swap::Conflict(newer) => current = newer,
            }
        }
        Err(Error::contended())
    }

    /// One scan, and so no snapshot.
    pub(crate) async fn list(&self, scope: &Scope, max_bytes: usize) -> Result<Vec<Session>> {
        let (mut sessions, mut bytes, mut after) = (Vec::new(), 0, None);
        loop {
            let page = self.failures.observe(self.store.scan(SESSION_PREFIX, after).await)?;
            for (key, found) in page.items {
                let session = decode(&key, &found.json)?;
                if scope.includes(&session) {
                    bytes += encode(&session.info()).len() + ",".len();
                    sessions.push(session);
                }
            }
            if bytes > max_bytes {
                return Err(Error::TooLarge(format!(
                    "the list of sessions exceeds {max_bytes} bytes; raise SERVICE_MEMORY"
                )));
            }
            after = page.next;
            if after.is_none() {
                return Ok(sessions);
            }
        }
    }

    async fn save(&self, session: &Session, expected: Option<Version>) -> Result<Swap> {
        let (key, json) = (session.id.stored(), encode(session).into());
        Ok(self.store.swap(&key, expected, Some(json), session.spec.lifetime).await?)
    }
}
