//! Two adapters whose clocks differ, and shorthands for their operations.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use service::metrics::Metrics;
use service::{Shutdown, Tasks};

use super::memory::{Connection, Memory};
use crate::error::Result;
use crate::model::record::{Key, Record};
use crate::model::selection::Selection;
use crate::model::session::{Behavior, Owner, Scope, SessionId, SessionSpec};
use crate::model::write::{Content, Outcome, Write};
use crate::queries::Query;
use crate::{Adapter, Options};

pub(super) const SEC: Duration = Duration::from_secs(1);
pub(super) const MAX_BLOCKED: usize = 100;
pub(super) const MAX_LIST_BYTES: usize = 10_000;

pub(super) struct Rig {
    pub(super) memory: Arc<Mutex<Memory>>,
    /// Its clock is a second ahead of the other's.
    pub(super) fast: TestAdapter,
    pub(super) slow: TestAdapter,
}

impl Rig {
    pub(super) fn new(seed: u64) -> Self {
        let memory = Memory::new(seed);
        let [fast, slow] = [1_000, 0].map(|clock_ahead_ms| {
            let store = Arc::new(Connection { memory: Arc::clone(&memory), clock_ahead_ms });
            let options = Options {
                datacenter: "dc1".to_owned(),
                min_session_ttl: SEC,
                max_clock_difference: SEC,
                max_blocking_queries: MAX_BLOCKED,
                max_list_bytes: MAX_LIST_BYTES,
            };
            let stop = Shutdown::new();
            TestAdapter {
                adapter: Adapter::start(store, options, &Metrics::new("test"), &Tasks::new(stop.clone()), stop.clone()),
                stop,
            }
        });
        Self { memory, fast, slow }
    }
}

pub(super) struct TestAdapter {
    adapter: Arc<Adapter>,
    pub(super) stop: Shutdown,
}

impl Drop for TestAdapter {
    fn drop(&mut self) {
        self.stop.stop();
    }
}

impl std::ops::Deref for TestAdapter {
    type Target = Adapter;

    fn deref(&self) -> &Adapter {
        &self.adapter
    }
}

impl TestAdapter {
    pub(super) async fn get(&self, name: &str) -> Record {
        self.keys.get(&key(name)).await.unwrap()
    }

    pub(super) async fn write(&self, name: &str, write: Write) -> Outcome {
        self.keys.write(&key(name), &write, &Scope::All).await.unwrap()
    }

    /// Makes a write that must change the key, and returns its index.
    pub(super) async fn change(&self, name: &str, write: Write) -> u64 {
        match self.write(name, write).await {
            Outcome::Written(record) => record.modify_index,
            other => panic!("{other:?}"),
        }
    }

    pub(super) async fn session(
        &self,
        behavior: Behavior,
        lifetime: Duration,
        lock_delay: Duration,
    ) -> Result<SessionId> {
        let spec = SessionSpec {
            name: String::new(),
            owner: owner("ann"),
            behavior,
            lock_delay,
            ttl: String::new(),
            lifetime: Some(lifetime),
        };
        self.keys.sessions.create(spec).await
    }

    /// Runs `work` while this adapter repeats a burst of writes to a key, about ten times a second.
    pub(super) async fn while_writing<T>(&self, name: &str, writes: &[Write], work: impl Future<Output = T>) -> T {
        let writing = async {
            loop {
                for write in writes {
                    self.write(name, write.clone()).await;
                }
                tokio::time::sleep(SEC / 10).await;
            }
        };
        tokio::select! {
            biased;
            () = writing => unreachable!(),
            result = work => result,
        }
    }

    pub(super) async fn index(&self, query: &Query) -> u64 {
        self.queries.read(query).await.unwrap().fingerprint.index_for(0)
    }

    /// The index that a blocking query of 100 s returns.
    pub(super) async fn block(&self, query: &Query, known: u64) -> Result<u64> {
        Ok(self.queries.block(query, known, 100 * SEC).await?.fingerprint.index_for(known))
    }
}

pub(super) fn owner(id: &str) -> Owner {
    Owner { tenant: "default".to_owned(), id: id.to_owned() }
}

pub(super) fn under(prefix: &str) -> Selection {
    Selection::new(&key(prefix), [""])
}

pub(super) fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

/// Tests tell writes apart by their flags.
pub(super) fn content(flags: u64) -> Content {
    Content::new(b"value", flags).unwrap()
}

pub(super) fn set(flags: u64) -> Write {
    Write::Set(content(flags))
}

pub(super) fn acquire(session: SessionId) -> Write {
    Write::Acquire(content(0), session)
}
