//! Random clients on two adapters and a faulty store. Their results are checked against the store's log, which has the true order.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::rig::{Rig, SEC, TestAdapter, acquire, content, key, set, under};
use crate::StoreError;
use crate::error::{Error, Result};
use crate::keys::{Consistency, Format};
use crate::model::KEY_PREFIX;
use crate::model::record::Record;
use crate::model::session::{Behavior, Scope, SessionId};
use crate::model::write::{Content, Outcome, Write};
use crate::model::{decode, encode};
use crate::queries::Query;
use crate::sessions::Update;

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
        let are_live =
            records.iter().filter_map(|(_, record)| record.holder()).all(|holder| self.live.contains(&holder.session));
        are_live.then(|| encode(&Vec::from_iter(records.iter().filter_map(|(key, record)| record.pair(key)))))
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
        self.rig.memory.lock().log.len()
    }

    async fn read(&self, instance: &TestAdapter, prefix: &'static str, known: u64) -> Result<u64> {
        let (query, started) = (query(prefix), self.now());
        let view = instance.queries.block(&query, known, 9_999 * SEC).await?;
        let body = view.body.map_or("[]".to_owned(), |body| String::from_utf8(body.to_vec()).unwrap());
        self.reads.borrow_mut().push(Read { prefix, body, during: started..=self.now() });
        Ok(view.fingerprint.index_for(known))
    }

    async fn client(&self, client: u64) {
        let (mut rng, mut session) = (StdRng::seed_from_u64(self.seed * CLIENTS + client), None);
        for flags in client * STEPS..(client + 1) * STEPS {
            sleep(Duration::from_millis(rng.random_range(0..20))).await;
            let instance = if rng.random() { &self.rig.fast } else { &self.rig.slow };
            let name = NAMES[rng.random_range(0..NAMES.len())];
            let Some(id) = session else {
                let behavior = if rng.random() { Behavior::Release } else { Behavior::Delete };
                session = instance.session(behavior, SEC / 2, Duration::ZERO).await.ok();
                continue;
            };
            let write = match rng.random_range(0..10) {
                0 => Write::Set(content(flags)),
                1 => Write::Cas(content(flags), self.read(instance, name, 0).await.unwrap_or(0)),
                2 | 3 => Write::Acquire(content(flags), id),
                4 => Write::Release(content(flags), id),
                5 => Write::Delete,
                6 => {
                    let _ = self.read(instance, "", 0).await;
                    continue;
                }
                choice => {
                    let update = if choice == 7 { Update::Destroy } else { Update::Renew };
                    // A renewal races with it.
                    let racing =
                        [update, Update::Renew].map(|update| instance.keys.sessions.update(id, update, &Scope::All));
                    if matches!(join_all(racing).await[0], Ok(None)) {
                        session = None;
                    }
                    continue;
                }
            };
            let result = instance.keys.write(&key(name), &write, &Scope::All).await;
            self.writes.borrow_mut().insert(flags, (write, result));
        }
    }

    /// Checks each change of the log, and returns all states of the store.
    fn replay(&self) -> Vec<World> {
        let (mut worlds, mut ended, mut applied) = (vec![World::default()], HashSet::new(), HashSet::new());
        let (seed, writes) = (self.seed, self.writes.borrow());
        for (stored, json) in &self.rig.memory.lock().log {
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
                    let old =
                        world.records.insert(stored[KEY_PREFIX.len()..].to_owned(), new.clone()).unwrap_or_default();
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
                    assert!(is_allowed && new.modify_index > old.modify_index, "seed {seed}: {old:?} became {new:?}");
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
        "" => Query::Pairs(under(""), Consistency::Snapshot),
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
        let run = Run { seed, rig: Rig::new(seed), reads: RefCell::default(), writes: RefCell::default() };
        run.rig.memory.lock().fault_rate = 0.02;
        let watchers = ["", "a", "b"].map(|prefix| (prefix, Cell::new(0)));
        let watching = join_all(watchers.iter().map(async |(prefix, index)| {
            loop {
                index.set(run.read(&run.rig.slow, prefix, index.get()).await.unwrap_or(index.get()));
            }
        }));
        let working = async {
            join_all((0..CLIENTS).map(|client| run.client(client))).await;
            run.rig.memory.lock().fault_rate = 0.0;
            sleep(5 * SEC).await;
        };
        tokio::select! {
            biased;
            _ = watching => unreachable!(),
            () = working => {}
        }
        for (prefix, index) in watchers {
            let current = run.rig.fast.queries.read(&query(prefix)).await.unwrap().fingerprint;
            assert_eq!(current.index_for(index.get()), index.get(), "seed {seed}: {prefix:?} missed a change");
        }
        let worlds = run.replay();
        for Read { prefix, body, during } in run.reads.take() {
            let has_existed = worlds[during].iter().rev().any(|world| world.body(prefix).as_ref() == Some(&body));
            assert!(has_existed, "seed {seed}: {prefix:?} was never {body} during its read");
        }
        unknown += run.writes.borrow().values().filter(|(_, result)| is_unknown(result)).count();
    }
    assert!(unknown > 30, "only {unknown} outcomes were unknown");
}

const SEMAPHORE_LIMIT: usize = 2;

/// The fields of a listed key that a semaphore reads.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    key: String,
    value: String,
    session: Option<SessionId>,
    modify_index: u64,
}

/// A client of Consul's semaphore. It holds a key of its own, and enters by adding its session to `.lock` with a CAS.
struct Contender<'a> {
    instance: &'a TestAdapter,
    id: SessionId,
}

impl<'a> Contender<'a> {
    async fn join(instance: &'a TestAdapter, own_key: &str) -> Self {
        let id = instance.session(Behavior::Release, 999 * SEC, Duration::ZERO).await.unwrap();
        instance.change(own_key, acquire(id)).await;
        Self { instance, id }
    }

    /// Evicts the sessions that hold no key in its list, and enters if there is room.
    async fn try_enter(&self, consistency: Consistency) -> bool {
        let Ok(list) = self.instance.keys.list(&under(""), Format::Pairs, consistency).await else {
            return false;
        };
        assert_eq!(list.has_mixed_values, consistency == Consistency::Snapshot);
        let listed: Vec<Listed> = serde_json::from_str(&list.into_json()).unwrap();
        let Some(lock) = listed.iter().find(|pair| pair.key == ".lock") else {
            return self.enter(Vec::new(), 0).await;
        };
        let mut holders: Vec<SessionId> =
            serde_json::from_slice(&BASE64_STANDARD.decode(&lock.value).unwrap()).unwrap();
        holders.retain(|holder| listed.iter().any(|pair| pair.session == Some(*holder)));
        holders.len() < SEMAPHORE_LIMIT && self.enter(holders, lock.modify_index).await
    }

    async fn enter(&self, mut holders: Vec<SessionId>, index: u64) -> bool {
        holders.push(self.id);
        let value = Content::new(encode(&holders).as_bytes(), 0).unwrap();
        matches!(self.instance.write(".lock", Write::Cas(value, index)).await, Outcome::Written(_))
    }
}

/// Returns how many of two contenders get the last slot. One lists slowly, and its rival joins and enters after `delay`.
///
/// Keys that begin with `-` sort before `.lock`, so a scan can miss the rival's key and still find its session there.
async fn race_for_the_last_slot(consistency: Consistency, delay: Duration, reuses_key: bool) -> usize {
    let Rig { memory, fast, slow } = Rig::new(0);
    memory.lock().page_delay = SEC / 4;
    let (holder, lister) = (Contender::join(&fast, "-1").await, Contender::join(&slow, "-2").await);
    assert!(holder.enter(Vec::new(), 0).await);
    let index = fast.get(".lock").await.modify_index;
    if reuses_key {
        fast.change("-0", set(0)).await;
    }
    let rival = async {
        sleep(delay).await;
        Contender::join(&fast, "-0").await.enter(vec![holder.id], index).await
    };
    let race = Box::pin(async { tokio::join!(lister.try_enter(consistency), rival) });
    let (first, second) = fast.while_writing("busy", &[set(1), set(2)], race).await;
    usize::from(first) + usize::from(second)
}

#[tokio::test(start_paused = true)]
async fn a_list_with_mixed_values_evicts_no_live_holder_of_a_semaphore() {
    for reuses_key in [false, true] {
        let without_snapshot = race_for_the_last_slot(Consistency::SingleScan, SEC / 2, reuses_key).await;
        assert_eq!(without_snapshot, 2);
        // The rival comes during each page of the last two scans, and after them.
        for delay in (7..28).map(|pages| pages * SEC / 4) {
            let winners = race_for_the_last_slot(Consistency::Snapshot, delay, reuses_key).await;
            assert_eq!(winners, 1, "after {delay:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_semaphore_keeps_its_limit_while_a_plain_value_keeps_changing() {
    for seed in 0..SEEDS / 4 {
        let Rig { memory, fast, slow } = Rig::new(seed);
        memory.lock().page_delay = SEC / 5;
        let (inside, most_inside) = (Cell::new(0), Cell::new(0));
        let contenders = join_all((0..CLIENTS).map(async |client| {
            let (mut rng, own_key) = (StdRng::seed_from_u64(seed * CLIENTS + client), format!("-{client}"));
            sleep(rng.random_range(SEC..20 * SEC)).await;
            let contender = Contender::join(&slow, &own_key).await;
            while !contender.try_enter(Consistency::Snapshot).await {}
            inside.set(inside.get() + 1);
            most_inside.set(most_inside.get().max(inside.get()));
            sleep(rng.random_range(10 * SEC..20 * SEC)).await;
            inside.set(inside.get() - 1);
            if rng.random() {
                slow.change(&own_key, Write::Delete).await;
            } else {
                slow.keys.sessions.update(contender.id, Update::Destroy, &Scope::All).await.unwrap();
            }
        }));
        fast.while_writing("busy", &[set(1), set(2)], timeout(300 * SEC, contenders)).await.unwrap();
        assert_eq!(most_inside.get(), SEMAPHORE_LIMIT, "seed {seed}");
    }
}
