//! Random clients on two adapters and a faulty store. Their results are checked against the store's log, which has the true order.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::rig::{Front, Rig, SEC, content, key};
use crate::error::{Error, Result};
use crate::keys::Consistency;
use crate::model::record::Record;
use crate::model::session::{Behavior, Scope, SessionId};
use crate::model::write::{Outcome, Write};
use crate::model::{decode, encode};
use crate::queries::Query;
use crate::sessions::Update;
use crate::{KEY_PREFIX, StoreError, locked};

const SEEDS: u64 = 20;
const CLIENTS: u64 = 6;
const STEPS: u64 = 40;
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// The store after some of its log.
#[derive(Clone, Default)]
struct World {
    records: BTreeMap<String, Record>,
    live: HashSet<SessionId>,
}

impl World {
    /// The body of a read; `None` if no read may return this state, because a holder has ended.
    fn body(&self, prefix: &str) -> Option<String> {
        let records = self.records.iter().filter(|(name, _)| name.starts_with(prefix));
        let records: Vec<_> = records.map(|(name, record)| (key(name), record)).collect();
        let are_live = records
            .iter()
            .filter_map(|(_, record)| record.holder())
            .all(|holder| self.live.contains(&holder.session));
        are_live.then(|| {
            encode(&Vec::from_iter(
                records.iter().filter_map(|(key, record)| record.pair(key)),
            ))
        })
    }
}

/// A response, and the lengths of the log at its request and at its arrival.
struct Read {
    prefix: &'static str,
    body: String,
    during: std::ops::RangeInclusive<usize>,
}

struct Run {
    seed: u64,
    rig: Rig,
    reads: RefCell<Vec<Read>>,
    /// By their flags, which are unique.
    writes: RefCell<BTreeMap<u64, (Write, Result<Outcome>)>>,
}

impl Run {
    fn now(&self) -> usize {
        locked(&self.rig.memory).log.len()
    }

    async fn read(&self, front: &Front, prefix: &'static str, known: u64) -> Result<u64> {
        let (query, started) = (query(prefix), self.now());
        let view = front.queries.block(&query, known, 9_999 * SEC).await?;
        let body = view
            .body
            .map_or("[]".to_owned(), |body| String::from_utf8(body.to_vec()).unwrap());
        self.reads.borrow_mut().push(Read {
            prefix,
            body,
            during: started..=self.now(),
        });
        Ok(view.fingerprint.index_for(known))
    }

    async fn client(&self, client: u64) {
        let (mut rng, mut session) = (StdRng::seed_from_u64(self.seed * CLIENTS + client), None);
        for flags in client * STEPS..(client + 1) * STEPS {
            sleep(Duration::from_millis(rng.random_range(0..20))).await;
            let front = if rng.random() { &self.rig.fast } else { &self.rig.slow };
            let name = NAMES[rng.random_range(0..NAMES.len())];
            let Some(id) = session else {
                let behavior = if rng.random() {
                    Behavior::Release
                } else {
                    Behavior::Delete
                };
                session = front.session(behavior, SEC / 2, Duration::ZERO).await.ok();
                continue;
            };
            let write = match rng.random_range(0..10) {
                0 => Write::Set(content(flags)),
                1 => Write::Cas(content(flags), self.read(front, name, 0).await.unwrap_or(0)),
                2 | 3 => Write::Acquire(content(flags), id),
                4 => Write::Release(content(flags), id),
                5 => Write::Delete,
                6 => {
                    let _ = self.read(front, "", 0).await;
                    continue;
                }
                choice => {
                    let update = if choice == 7 { Update::Destroy } else { Update::Renew };
                    // A renewal races with it.
                    let racing =
                        [update, Update::Renew].map(|update| front.keys.sessions.update(id, update, &Scope::All));
                    if matches!(join_all(racing).await[0], Ok(None)) {
                        session = None;
                    }
                    continue;
                }
            };
            let result = front.keys.write(&key(name), &write, &Scope::All).await;
            self.writes.borrow_mut().insert(flags, (write, result));
        }
    }

    /// Checks each change of the log, and returns all states of the store.
    fn replay(&self) -> Vec<World> {
        let (mut worlds, mut ended, mut applied) = (vec![World::default()], HashSet::new(), HashSet::new());
        let (seed, writes) = (self.seed, self.writes.borrow());
        for (stored, json) in &locked(&self.rig.memory).log {
            let mut world = worlds.last().unwrap().clone();
            match (SessionId::from_stored(stored), json) {
                (Some(id), Some(_)) => {
                    assert!(!ended.contains(&id), "seed {seed}: a session has returned");
                    world.live.insert(id);
                }
                (Some(id), None) => ended.extend(world.live.take(&id)),
                // A marker has expired. It stays here, for the comparison with the next index.
                (None, None) => {}
                (None, Some(json)) => {
                    let new: Record = decode(stored, json).unwrap();
                    let old = world
                        .records
                        .insert(stored[KEY_PREFIX.len()..].to_owned(), new.clone())
                        .unwrap_or_default();
                    let [before, after] = [&old, &new].map(|record| record.holder().map(|holder| holder.session));
                    let is_allowed = new.entry.as_ref().is_none_or(|entry| match &writes[&entry.flags].0 {
                        // A value is stored a second time only when its key is freed.
                        _ if !applied.insert(entry.flags) => {
                            after.is_none() && before.is_some_and(|id| ended.contains(&id))
                        }
                        Write::Acquire(_, id) => after == Some(*id) && before.is_none_or(|before| before == *id),
                        Write::Release(_, id) => (before, after) == (Some(*id), None),
                        Write::Cas(_, index) => {
                            before == after && *index == old.entry.as_ref().map_or(0, |_| old.modify_index)
                        }
                        _ => before == after,
                    });
                    assert!(
                        is_allowed && new.modify_index > old.modify_index,
                        "seed {seed}: {old:?} became {new:?}"
                    );
                }
            }
            worlds.push(world);
        }
        for (flags, (write, result)) in &*writes {
            if !matches!(write, Write::Delete) && !is_unknown(result) {
                assert_eq!(
                    applied.contains(flags),
                    matches!(result, Ok(Outcome::Written(_))),
                    "seed {seed}: {write:?} gave {result:?}"
                );
            }
        }
        worlds
    }
}

fn query(prefix: &str) -> Query {
    match prefix {
        "" => Query::Pairs(key(""), Consistency::Snapshot),
        name => Query::Pair(key(name)),
    }
}

fn is_unknown(result: &Result<Outcome>) -> bool {
    matches!(result, Err(Error::Store(StoreError::Unknown(_))))
}

#[tokio::test(start_paused = true)]
async fn writes_apply_once_reads_are_snapshots_and_watchers_end_up_to_date() {
    let mut unknown = 0;
    for seed in 0..SEEDS {
        let run = Run {
            seed,
            rig: Rig::new(seed),
            reads: RefCell::default(),
            writes: RefCell::default(),
        };
        locked(&run.rig.memory).fault_rate = 0.02;
        let watchers = ["", "a", "b"].map(|prefix| (prefix, Cell::new(0)));
        let watching = join_all(watchers.iter().map(async |(prefix, index)| {
            loop {
                index.set(
                    run.read(&run.rig.slow, prefix, index.get())
                        .await
                        .unwrap_or(index.get()),
                );
            }
        }));
        let working = async {
            join_all((0..CLIENTS).map(|client| run.client(client))).await;
            locked(&run.rig.memory).fault_rate = 0.0;
            sleep(5 * SEC).await;
        };
        tokio::select! {
            biased;
            _ = watching => unreachable!(),
            () = working => {}
        }
        for (prefix, index) in watchers {
            let current = run.rig.fast.queries.read(&query(prefix)).await.unwrap().fingerprint;
            assert_eq!(
                current.index_for(index.get()),
                index.get(),
                "seed {seed}: {prefix:?} missed a change"
            );
        }
        let worlds = run.replay();
        for Read { prefix, body, during } in run.reads.take() {
            let has_existed = worlds[during]
                .iter()
                .rev()
                .any(|world| world.body(prefix).as_ref() == Some(&body));
            assert!(has_existed, "seed {seed}: {prefix:?} was never {body} during its read");
        }
        unknown += run
            .writes
            .borrow()
            .values()
            .filter(|(_, result)| is_unknown(result))
            .count();
    }
    assert!(unknown > 30, "only {unknown} outcomes were unknown");
}
