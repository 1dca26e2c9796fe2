//! The keys that this adapter has seen held, by session, and when to check each session next.
//!
//! The store has no such index, because keeping one would cost every acquisition a second write.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::model::record::{Key, Record};
use crate::model::session::SessionId;

/// The most keys that are tracked. Further ones are freed only by reads, writes and the reaper's sweep.
const MAX_KEYS: usize = 100_000;
/// The time between two checks of a session, while there are few.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// With more sessions than this, each is checked less often.
const CHECKS_PER_SEC: usize = 200;

#[derive(Default)]
pub(crate) struct HeldKeys {
    /// The holder of each key, and the index at which it was seen.
    holders: HashMap<Key, (SessionId, u64)>,
    sessions: BTreeMap<SessionId, SessionKeys>,
}

struct SessionKeys {
    keys: HashSet<Key>,
    check_at: Instant,
}

impl HeldKeys {
    /// Records a record that was read or written, unless a newer one was noted before.
    pub(super) fn observe(&mut self, key: &Key, record: &Record) {
        let holder = record.holder().map(|holder| holder.session);
        if let Some((session, index)) = self.holders.get_mut(key) {
            if *index > record.modify_index || holder == Some(*session) {
                *index = record.modify_index.max(*index);
                return;
            }
            let session = *session;
            self.forget(session, key);
        }
        if let Some(session) = holder.filter(|_| self.holders.len() < MAX_KEYS) {
            self.holders.insert(key.clone(), (session, record.modify_index));
            let new = || SessionKeys { keys: HashSet::new(), check_at: Instant::now() + CHECK_EVERY };
            self.sessions.entry(session).or_insert_with(new).keys.insert(key.clone());
        }
    }

    pub(super) fn forget(&mut self, session: SessionId, key: &Key) {
        if let Some(session_keys) = self.sessions.get_mut(&session)
            && session_keys.keys.remove(key)
        {
            self.holders.remove(key);
            if session_keys.keys.is_empty() {
                self.sessions.remove(&session);
            }
        }
    }

    pub(super) fn keys_of(&self, session: SessionId) -> Vec<Key> {
        self.sessions.get(&session).into_iter().flat_map(|session_keys| &session_keys.keys).cloned().collect()
    }

    /// Returns the sessions to check now, and schedules their next check.
    pub(crate) fn take_due(&mut self) -> Vec<SessionId> {
        let rounds = u32::try_from(self.sessions.len().div_ceil(CHECKS_PER_SEC)).unwrap_or(u32::MAX);
        let (now, mut due) = (Instant::now(), Vec::new());
        for (session, session_keys) in &mut self.sessions {
            if session_keys.check_at <= now {
                session_keys.check_at = now + CHECK_EVERY * rounds;
                due.push(*session);
            }
        }
        due
    }

    /// Brings a session's next check forward.
    pub(crate) fn check_within(&mut self, session: SessionId, delay: Duration) {
        if let Some(session_keys) = self.sessions.get_mut(&session)
            && let Some(at) = Instant::now().checked_add(delay)
        {
            session_keys.check_at = session_keys.check_at.min(at);
        }
    }
}
