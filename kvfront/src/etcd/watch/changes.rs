//! One watch in etcd, on all keys or on all locks. It is reopened after each error.

use std::time::Duration;

use etcd::Backoff;
use etcd::messages::{NO_DELETES, WatchCreateRequest, WatchResponse};
use register::{Key, State};
use tokio::time::sleep;

use super::super::group_commit::Ordinal;
use super::super::store::Store;
use super::position::{ChangeIndex, Position};
use crate::model::key_space::KeySpace;
use crate::scan::ScanRange;

/// The shortest and the longest pause before a watch is opened again.
pub(super) const REOPEN_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

pub(super) struct Change {
    pub(super) index: ChangeIndex,
    /// Like `index`, but the end of the revision for its last change.
    pub(super) resume_at: ChangeIndex,
    pub(super) key: Key,
    /// `None` if another program wrote the key.
    pub(super) state: Option<State>,
}

/// The reason why etcd cannot resume at a position.
#[derive(Debug, Clone, Copy)]
pub(super) enum Loss {
    Restored,
    Compacted { first_revision: i64 },
}

impl Loss {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::Restored => "this position is from another etcd, or from before a restore",
            Self::Compacted { .. } => "etcd was compacted, and no longer has the changes after this position",
        }
    }

    pub(super) fn affects(self, index: ChangeIndex) -> bool {
        match self {
            Self::Restored => true,
            Self::Compacted { first_revision } => index.next_revision() < first_revision,
        }
    }
}

pub(super) enum Update {
    /// The next changes, maybe none, and the index after them.
    Changes(Vec<Change>, ChangeIndex),
    /// The watch continues at this current position.
    Lost(Loss, Position),
}

/// See the [module](self).
pub(super) struct Changes<'a> {
    store: &'a Store,
    space: KeySpace,
    position: Position,
    watch: Option<etcd::Watch<'a>>,
    /// Reported as soon as the current position is known.
    loss: Option<Loss>,
    backoff: Backoff,
}

impl<'a> Changes<'a> {
    pub(super) fn after(store: &'a Store, space: KeySpace, position: Position) -> Self {
        Self {
            store,
            space,
            position,
            watch: None,
            loss: None,
            backoff: Backoff::new(REOPEN_PAUSES.0, REOPEN_PAUSES.1),
        }
    }

    pub(super) async fn next(&mut self) -> Update {
        loop {
            match self.try_next().await {
                Ok(update) => return update,
                Err(error) => tracing::debug!(%error, "reopening a watch"),
            }
            sleep(self.backoff.next_pause()).await;
        }
    }

    async fn try_next(&mut self) -> Result<Update, etcd::Error> {
        let mut watch = match self.watch.take() {
            Some(watch) => watch,
            None => {
                // This read also replaces the shared token if it has expired.
                let now = Position::from(self.store.header().await?);
                if !self.position.leads_to(now) {
                    self.loss = Some(Loss::Restored);
                }
                if let Some(loss) = self.loss.take() {
                    self.position = now;
                    return Ok(Update::Lost(loss, now));
                }
                self.store.cluster.watch(self.request()).await?
            }
        };
        let response = watch.next().await?;
        let first_revision = response.compact_revision;
        self.loss = (first_revision > 0).then_some(Loss::Compacted { first_revision });
        if response.canceled || self.loss.is_some() {
            return Err(etcd::Error::Lost(response.cancel_reason));
        }
        self.watch = Some(watch);
        self.backoff.reset();
        Ok(Update::Changes(self.read(response), self.position.index))
    }

    fn request(&self) -> WatchCreateRequest {
        let cells = self.store.layout.cells(&ScanRange {
            space: self.space,
            prefix: String::new(),
            after: None,
            reverse: false,
        });
        // A deletion is the put of a tombstone. etcd's own deletes only remove old tombstones.
        WatchCreateRequest {
            key: cells.key,
            range_end: cells.range_end,
            start_revision: self.position.index.next_revision(),
            progress_notify: true,
            filters: vec![NO_DELETES],
            fragment: true,
        }
    }

    fn read(&mut self, response: WatchResponse) -> Vec<Change> {
        if let Some(progress) = response.header.filter(|_| response.events.is_empty() && !response.created) {
            self.position.index = self.position.index.max(ChangeIndex::end_of(progress.revision));
        }
        let (layout, mut changes) = (&self.store.layout, Vec::new());
        let mut cells = response.events.into_iter().filter_map(|event| event.kv).peekable();
        while let Some(found) = cells.next() {
            let (revision, ordinal) = (found.mod_revision, Ordinal::of(&found.key));
            // A member that was behind when the watch began may report older changes.
            if (ChangeIndex { revision, ordinal }) <= self.position.index {
                continue;
            }
            self.position.index = ChangeIndex { revision, ordinal };
            let (key, state) = match layout.read_cell(&found) {
                Ok((key, state)) => (Some(key), Some(state)),
                Err(_) => (layout.key_of_cell(String::from_utf8_lossy(&found.key).as_bytes()), None),
            };
            if !cells.peek().map_or(response.fragment, |next| next.mod_revision == revision) {
                self.position.index = ChangeIndex::end_of(revision);
            }
            changes.push(Change {
                index: ChangeIndex { revision, ordinal },
                resume_at: self.position.index,
                key: key.unwrap_or_else(|| self.space.key("")),
                state,
            });
        }
        changes
    }
}
