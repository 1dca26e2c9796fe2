//! The store against a model: the pure acceptor and the pure rules of membership and ring, applied to a map.

use std::collections::BTreeMap;

use register::membership::{self, DropRecords, Peer};
use register::reconfiguration::{self, NodeRingState, RingRules};
use register::repair::merkle::{MerkleTree, leaf_of};
use register::scan::Partitions;

use super::*;

#[derive(Debug, Clone)]
enum Step {
    Decide(Vec<(u8, Request)>),
    Read(u8),
    Node(RequestKind),
    Adopt(NextDocument),
    /// Up to this many steps of the sweep.
    Sweep(u8),
    Reopen,
    /// The process dies, and the next one opens the files as they are.
    Crash,
}

/// A kind of request about the node. Its details depend on the node's state and are added when the request is made.
#[derive(Debug, Clone)]
enum RequestKind {
    Status,
    Admit { right: bool },
    Remember { name: u8, generation: u64, commit: u64 },
    Refill { above: u64, if_commit_below: Option<u64> },
    Raise { floor: u64 },
    Vote { right: bool },
}

/// The content of the next ring document.
#[derive(Debug, Clone)]
struct NextDocument {
    stage: Stage,
    taken: Vec<u8>,
    is_member: bool,
    bar: u64,
    floor: u64,
}

fn next_documents() -> impl Strategy<Value = NextDocument> {
    let stages = prop::sample::select(vec![Stage::Settled, Stage::Settled, Stage::Copying, Stage::Joint]);
    let taken = proptest::collection::vec(0..RING_KEY, 0..5);
    (stages, taken, prop::bool::weighted(0.9), 1u64..8, 1u64..8)
        .prop_map(|(stage, taken, is_member, bar, floor)| NextDocument { stage, taken, is_member, bar, floor })
}

fn request_kinds() -> impl Strategy<Value = RequestKind> {
    let times = 1u64..12;
    prop_oneof![
        1 => Just(RequestKind::Status),
        6 => prop::bool::weighted(0.9).prop_map(|right| RequestKind::Admit { right }),
        1 => (0u8..3, 1u64..3, 0u64..9).prop_map(|(name, generation, commit)| RequestKind::Remember { name, generation, commit }),
        2 => (times.clone(), prop::option::weighted(0.3, 0u64..40))
            .prop_map(|(above, if_commit_below)| RequestKind::Refill { above, if_commit_below }),
        1 => times.prop_map(|floor| RequestKind::Raise { floor }),
        3 => prop::bool::weighted(0.9).prop_map(|right| RequestKind::Vote { right }),
    ]
}

/// Larger than an entry of the commit log may be.
const LARGE: usize = 40_000;

fn requests() -> impl Strategy<Value = Request> {
    // Most ballots are later than the stored ones, so that most changes succeed.
    let times = prop_oneof![1u64..12, 1u64..90];
    let install = |time: u64| Request::Install { ballot: ballot(time), state: state(&time.to_string(), ballot(time)) };
    let ending = |(time, ends_at_ms): (u64, Option<u64>)| {
        let mut request = accept(time, &time.to_string());
        if let Request::Accept { state, .. } = &mut request {
            match ends_at_ms {
                Some(at) => state.expires_at_ms = Some(at),
                None => state.value = None,
            }
        }
        request
    };
    prop_oneof![
        1 => Just(Request::Read),
        1 => times.clone().prop_map(|time| Request::Prepare { ballot: ballot(time) }),
        4 => times.clone().prop_map(|time| accept(time, &time.to_string())),
        2 => (times.clone(), prop::option::of(1u64..9)).prop_map(ending),
        1 => times.clone().prop_map(|time| hint(time, &time.to_string())),
        1 => times.clone().prop_map(|time| accept(time, &"x".repeat(LARGE))),
        1 => times.clone().prop_map(|time| accept(time, &"y".repeat(5_000))),
        1 => times.clone().prop_map(install),
        2 => times.clone().prop_map(|time| copy(time, &time.to_string())),
        1 => times.clone().prop_map(|time| Request::Forget { ballot: ballot(time) }),
        1 => times.clone().prop_map(|time| Request::Retire { ballot: ballot(time) }),
        1 => times.prop_map(|time| Request::Collect { ballot: ballot(time) }),
    ]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        16 => proptest::collection::vec((0..=RING_KEY, requests()), 1..6).prop_map(Step::Decide),
        4 => (0..=RING_KEY).prop_map(Step::Read),
        3 => request_kinds().prop_map(Step::Node),
        3 => next_documents().prop_map(Step::Adopt),
        4 => (1u8..9).prop_map(Step::Sweep),
        1 => Just(Step::Reopen),
        1 => Just(Step::Crash),
    ];
    proptest::collection::vec(step, 1..50)
}

/// The last of the keys is one of the ring's own.
const RING_KEY: u8 = 6;

fn name(key: u8) -> Key {
    if key == RING_KEY { Key::ring("own") } else { Key::data(&key.to_string()) }
}

/// The expected state of the store.
struct Model {
    status: NodeStatus,
    place: Option<NodeRingState>,
    /// Without stale ones.
    records: BTreeMap<u8, (register::Record, u64)>,
    /// The states accepted since the feed began: commit, key, ballot.
    feed: Vec<(u64, u8, Ballot)>,
    feed_after: u64,
}

impl Model {
    fn epoch(&self) -> Epoch {
        self.status.epoch.unwrap_or(EPOCH)
    }

    fn adoption(&self, next: &NextDocument) -> Adoption {
        let number = self.place.as_ref().map_or(1, |place| place.document.number) + 1;
        let taken: Vec<_> = next.taken.iter().copied().map(name).collect();
        let mut offered = if next.is_member { adoption(number, next.stage, &taken) } else { removal(number) };
        (offered.document.bar, offered.document.floor) = (ballot(next.bar), ballot(next.floor));
        offered
    }

    /// Takes a document. `fresh` is the new incarnation, if the node needs one.
    fn adopt(&mut self, offered: &Adoption, fresh: u64) -> Result<(), reconfiguration::AdoptionError> {
        let adopted = reconfiguration::adopt(&self.status, self.place.as_ref(), offered, fresh)?.unwrap();
        self.records.retain(|key, _| *key != RING_KEY && !adopted.place.is_stale(&name(*key)));
        self.take_status(adopted.status);
        self.place = Some(adopted.place);
        Ok(())
    }

    fn take_status(&mut self, status: NodeStatus) {
        if status.incarnation != self.status.incarnation {
            self.feed.clear();
            self.feed_after = self.status.commit;
        }
        self.status = status;
    }

    /// The store decides when its sweep ends. A record that it left behind would show from then on.
    fn follow_sweep(&mut self, store: &Store) {
        if let Some(place) = &mut self.place
            && store.placement().stale_partitions() == 0
        {
            place.stale = Partitions::default();
        }
    }

    fn decide(&mut self, key: u8, request: &Request) -> Reply {
        if self.place.as_ref().is_some_and(|place| place.is_stale(&name(key))) {
            return Placement::stale_reply();
        }
        let rules = self.place.as_ref().map_or_else(RingRules::default, |place| place.document.rules());
        let record = self.records.get(&key).map(|(record, _)| record);
        let before = record.map(|record| record.accepted).unwrap_or_default();
        let decision = rules.decide(self.status.standing, record, self.status.floor, request);
        match decision.change {
            acceptor::Change::Nothing => {}
            acceptor::Change::Put(record) => {
                self.status.commit += 1;
                if record.accepted != before && key != RING_KEY && !matches!(request, Request::Copy { .. }) {
                    self.feed.push((self.status.commit, key, record.accepted));
                }
                self.records.insert(key, (record, self.status.commit));
            }
            acceptor::Change::Remove { floor } => {
                self.status.commit += 1;
                self.status.floor = floor;
                self.records.remove(&key);
            }
        }
        decision.reply
    }

    fn request(&self, kind: &RequestKind) -> NodeRequest {
        let incarnation = |right: bool| self.status.incarnation.wrapping_add(u64::from(!right));
        let above = match self.status.standing {
            Standing::Filling { above } => above,
            _ => Ballot::ZERO,
        };
        match *kind {
            RequestKind::Status => NodeRequest::Status,
            RequestKind::Admit { right } => NodeRequest::Admit { incarnation: incarnation(right), commit: 0 },
            RequestKind::Remember { name, generation, commit } => NodeRequest::Remember {
                peers: vec![Peer { name: name.to_string().into(), generation, incarnation: generation, commit }],
            },
            RequestKind::Refill { above, if_commit_below } => NodeRequest::Refill {
                incarnation: self.status.incarnation,
                if_commit_below,
                generation: self.status.generation + 1,
                above: ballot(above),
            },
            RequestKind::Raise { floor } => NodeRequest::Raise { floor: ballot(floor) },
            RequestKind::Vote { right } => NodeRequest::Vote { incarnation: incarnation(right), above },
        }
    }

    /// Applies a decision. `fresh` is the new incarnation, for decisions that need one.
    fn node(&mut self, request: &NodeRequest, fresh: u64) -> bool {
        let decision = membership::decide(&self.status, request, fresh, self.epoch());
        if let Some(status) = decision.status {
            self.take_status(status);
        }
        self.records.retain(|_, (record, _)| !decision.drop.drops(record.accepted, record.promised));
        assert!(decision.done || decision.drop == DropRecords::None);
        decision.done
    }

    fn reopen(&mut self) {
        self.status = self.status.clone().after_restart();
        self.feed.clear();
        self.feed_after = self.status.commit;
    }

    /// The expected content of a list: keys with their commits.
    fn listed(&self, wanted: impl Fn(u8, &register::Record) -> bool) -> Vec<(Key, u64)> {
        let records = self.records.iter().filter(|(key, (record, _))| **key != RING_KEY && wanted(**key, record));
        records.map(|(key, (_, commit))| (name(*key), *commit)).collect()
    }

    async fn check(&self, store: &Store) -> Result<(), TestCaseError> {
        let (_, status) = store.node(NodeRequest::Status, self.epoch()).await.unwrap();
        prop_assert_eq!(&status, &self.status);
        let progress = store.progress();
        prop_assert_eq!(
            (progress.commit, progress.floor, progress.standing),
            (status.commit, status.floor, status.standing)
        );

        let mut tree = MerkleTree::default();
        for (key, (record, _)) in &self.records {
            tree.change(&name(*key), Ballot::ZERO, record.accepted);
        }
        prop_assert_eq!(store.hashes(None), tree.roots());

        let ended = |_, record: &register::Record| match &record.state {
            None => true,
            Some(state) => state.value.is_none() || state.expires_at_ms.is_some_and(|at| at <= 5),
        };
        let leaves = [0, 2, RING_KEY].map(|key| u32::try_from(leaf_of(&name(key))).unwrap());
        let lists = [
            (List::Hints { after_commit: 0 }, self.listed(|_, record| record.hint_for.is_some()), true),
            (List::Ended { after_commit: 0, expired_at_ms: 5 }, self.listed(ended), true),
            (List::Leaves { leaves: leaves.to_vec(), after: None }, self.listed(|key, _| key == 0 || key == 2), false),
        ];
        for (list, mut expected, by_commit) in lists {
            if by_commit {
                expected.sort_by_key(|(_, commit)| *commit);
            }
            let page = store.page(list, 100).await.unwrap();
            let found: Vec<_> = page.records.into_iter().map(|record| (record.key, record.commit)).collect();
            prop_assert_eq!(found, expected);
            prop_assert_eq!((page.commit, page.standing), (status.commit, status.standing));
        }

        for reverse in [false, true] {
            let mut expected: Vec<_> = self.listed(|_, _| true);
            if reverse {
                expected.reverse();
            }
            prop_assert_eq!(in_pages(store, reverse).await, expected);
        }

        let reported =
            store.changes(self.epoch(), status.incarnation, self.feed_after, 100, Duration::ZERO).await.unwrap();
        prop_assert_eq!((reported.lost, reported.commit), (false, status.commit));
        let reported: Vec<_> =
            reported.changes.into_iter().map(|change| (change.commit, change.key, change.accepted)).collect();
        let expected: Vec<_> =
            self.feed.iter().map(|(commit, key, accepted)| (*commit, name(*key), *accepted)).collect();
        prop_assert_eq!(reported, expected);

        let own = Vec::from_iter(self.records.contains_key(&RING_KEY).then(|| name(RING_KEY)));
        prop_assert_eq!(listed(store, keys_with("r")).await, own);
        let placement = store.placement();
        prop_assert_eq!(placement.place(), self.place.as_ref());
        store.probe().await.unwrap();
        // Stale records are counted until they are swept.
        if placement.stale_partitions() > 0 {
            return Ok(());
        }
        let counts = (store.metrics.records.get(), store.metrics.hints.get());
        let hints = self.records.values().filter(|(record, _)| record.hint_for.is_some());
        let expected = (self.records.len(), hints.count());
        prop_assert_eq!(counts, (expected.0.try_into().unwrap(), expected.1.try_into().unwrap()));
        Ok(())
    }
}

/// All keys with their commits, read in pages of two.
async fn in_pages(store: &Store, reverse: bool) -> Vec<(Key, u64)> {
    let (mut found, mut after): (Vec<(Key, u64)>, Option<String>) = (Vec::new(), None);
    loop {
        let prefix = Key::DATA.to_string();
        let list = List::Keys { prefix, after, reverse };
        let page = store.page(list, 2).await.unwrap();
        assert!(page.records.len() <= 2 && (page.end || page.records.len() == 2), "{page:?}");
        found.extend(page.records.into_iter().map(|record| (record.key, record.commit)));
        if page.end {
            return found;
        }
        after = found.last().map(|(key, _)| key.as_text().to_owned());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    /// With cache, batches, SQLite and restarts, the store responds exactly like the pure rules on a map. The hash tree, lists and feed are
    /// as if computed from the stored records.
    #[test]
    fn the_store_is_the_acceptor(steps in steps(), items in 0usize..4) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        runtime.block_on(async {
            let mut bench = Bench::new();
            bench.cache = CacheLimits { items, bytes: 1 << 20 };
            let mut store = bench.open().await;
            let (mut path, mut crashes) = (bench.path(), 0);
            let (_, status) = store.node(NodeRequest::Status, EPOCH).await.unwrap();
            let mut model = Model { status, place: None, records: BTreeMap::new(), feed: Vec::new(), feed_after: 0 };
            for step in steps {
                match step {
                    Step::Decide(requests) => {
                        let named = requests.iter().map(|(key, request)| (name(*key), request.clone())).collect();
                        let expected: Vec<Reply> = requests.iter().map(|(key, request)| model.decide(*key, request)).collect();
                        prop_assert_eq!(store.decide(model.epoch(), named).await.unwrap(), expected);
                    }
                    Step::Read(key) => {
                        let found = read(&store, &[name(key)]).await;
                        prop_assert_eq!(found, vec![model.decide(key, &Request::Read)]);
                    }
                    Step::Node(kind) => {
                        let request = model.request(&kind);
                        let (done, status) = store.node(request.clone(), model.epoch()).await.unwrap();
                        prop_assert_eq!(done, model.node(&request, status.incarnation));
                        prop_assert_eq!(status, model.status.clone());
                    }
                    Step::Adopt(next) => {
                        let offered = model.adoption(&next);
                        let state = store.ring(Some(offered.clone())).await.unwrap();
                        prop_assert_eq!(state.rejected, model.adopt(&offered, state.status.incarnation).err());
                        model.follow_sweep(&store);
                    }
                    Step::Sweep(steps) => {
                        for _ in 0..steps {
                            store.sweep_step().await.unwrap();
                        }
                        model.follow_sweep(&store);
                    }
                    Step::Reopen => {
                        store.close().await;
                        store = Store::open(&path, bench.options()).unwrap();
                        model.reopen();
                    }
                    Step::Crash => {
                        crashes += 1;
                        let copy = bench.dir.path().join(format!("{crashes}.db"));
                        crash_copy(&path, &copy);
                        path = copy;
                        store.close().await;
                        store = Store::open(&path, bench.options()).unwrap();
                        model.reopen();
                    }
                }
                model.check(&store).await?;
            }
            store.close().await;
            Ok(())
        })?;
    }
}
