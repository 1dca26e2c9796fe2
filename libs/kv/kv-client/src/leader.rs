//! Observing an election. The leader is the holder of the lock with the election's name.

use std::time::Duration;

use kv_api::{LockChange, check_key};

use crate::{Kv, KvError, Watch, WatchEvent};

/// Delay before a failed read is retried.
const READ_PAUSE: Duration = Duration::from_millis(500);

/// The leader of one term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The leader's public description: the lock's owner.
    pub owner: Option<String>,
    /// The fence of the term. Each later term has a higher one.
    pub fence: u64,
}

impl Leader {
    fn of(held: bool, owner: Option<String>, fence: Option<u64>) -> Option<Self> {
        fence.filter(|_| held).map(|fence| Self { owner, fence })
    }
}

/// An event of a [`LeaderWatch`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaderEvent {
    /// The current leader, if any.
    Changed(Option<Leader>),
    /// The watch works again after an error. Changes that happened meanwhile follow.
    Resumed,
}

/// The leaders of one election, one after the other.
///
/// It combines a read with a watch. The watch begins before the read, so it can report changes that are older than what was read. Only a
/// higher fence proves a change to be new; any other difference is checked with another read. If the read finds no leader, a term that
/// began and ended between the two is still reported, followed by its end.
#[derive(Debug)]
pub struct LeaderWatch {
    kv: Kv,
    name: String,
    changes: Watch<LockChange>,
    /// The last result; `None` before the first.
    reported: Option<Option<Leader>>,
    /// The fence of the latest leader that was returned.
    latest_fence: Option<u64>,
    check: Option<Check>,
    has_failed: bool,
}

/// The purpose of a read of the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Check {
    /// To learn who leads.
    State,
    /// To learn whether the reported leader's term has ended. Its successors will come from the watch, so that none is skipped.
    End,
}

impl Kv {
    /// The current leader of the election `name`, if any.
    ///
    /// # Errors
    /// Like [`Self::lock_status`].
    pub async fn leader(&self, name: &str) -> Result<Option<Leader>, KvError> {
        let status = self.lock_status(name).await?;
        Ok(Leader::of(status.held, status.owner, status.fence))
    }

    /// Follows the election `name`. It connects at the first call of [`LeaderWatch::next`].
    #[must_use]
    pub fn watch_leader(&self, name: &str) -> LeaderWatch {
        LeaderWatch {
            kv: self.clone(),
            name: name.to_owned(),
            changes: self.watch_locks(name),
            reported: None,
            latest_fence: None,
            check: None,
            has_failed: false,
        }
    }
}

impl LeaderWatch {
    /// Reports the current leader at first, and then waits for the next change. Renewals are not changes. After a gap in the watch, terms
    /// may be skipped, but the current one is reported. It is cancel-safe.
    ///
    /// # Errors
    /// Like [`Watch::next`]: after a pause, the next call continues.
    pub async fn next(&mut self) -> Result<LeaderEvent, KvError> {
        check_key(&self.name)?;
        let event = self.try_next().await;
        self.has_failed = event.is_err();
        event
    }

    async fn try_next(&mut self) -> Result<LeaderEvent, KvError> {
        loop {
            let observed = match self.check {
                Some(check) => Some(self.read(check).await?),
                None => {
                    let event = self.changes.next().await?;
                    self.successor(event).map(Some)
                }
            };
            if let Some(leader) = observed.filter(|leader| self.reported.as_ref() != Some(leader)) {
                self.latest_fence = leader.as_ref().map(|leader| leader.fence).or(self.latest_fence);
                self.reported = Some(leader.clone());
                return Ok(LeaderEvent::Changed(leader));
            }
            if self.has_failed && self.check.is_none() {
                return Ok(LeaderEvent::Resumed);
            }
        }
    }

    /// The leader to report after a read.
    async fn read(&mut self, check: Check) -> Result<Option<Leader>, KvError> {
        if self.has_failed {
            tokio::time::sleep(READ_PAUSE).await;
        }
        let current = self.kv.leader(&self.name).await?;
        self.check = None;
        Ok(current.filter(|leader| check == Check::State || Some(leader.fence) == self.latest_fence))
    }

    /// The new leader that an event announces. Schedules a read if the event needs one.
    fn successor(&mut self, event: WatchEvent<LockChange>) -> Option<Leader> {
        let change = match event {
            WatchEvent::Change(change) => change,
            WatchEvent::Alive if self.reported.is_some() => return None,
            WatchEvent::Alive | WatchEvent::Gap { .. } => {
                self.check = Some(Check::State);
                return None;
            }
        };
        let leader = Leader::of(change.held, change.owner, change.fence);
        if change.name != self.name || self.reported.as_ref() == Some(&leader) {
            return None;
        }
        match leader {
            Some(leader) if Some(leader.fence) > self.latest_fence => return Some(leader),
            Some(_) => self.check = Some(Check::State),
            None => self.check = Some(Check::End),
        }
        None
    }
}
