//! The stages, and the schedules of operations and faults that each one runs.
//!
//! Random faults rarely hit the moment between two messages of one operation. So most schedules stop an operation of the first copy
//! at a chosen message, and look at the key through the second copy meanwhile.

use self::Request::{Cas, CasOnLatest, Get, Put};
use self::Step::{Crash, Progress, Race, Release, Restart, Send};
use super::advice::Mistake;
use super::faults::{ALL, COPIES, CopyId, Cut, FIRST, Fate, NODES, NodeId, SECOND};

/// What each stage adds to those before it.
pub(super) const STAGES: [&str; 5] = [
    "gets and puts through both copies",
    "progress while each node is down in turn",
    "no stale read, and no read that goes back",
    "racing CAS",
    "a silent node, lost replies, random delays, and crashes",
];

/// The depth is the number of requests that one operation sends to one node. Schedules stop an operation before each of them.
pub(super) const MIN_DEPTH: usize = 3;
/// Bounds the number of schedules.
pub(super) const MAX_DEPTH: usize = 6;

/// An operation whose new value is not chosen yet. Writes count from 1, so each has its own value.
#[derive(Debug, Clone, Copy)]
pub(super) enum Request {
    Get,
    Put,
    /// A CAS that expects this value.
    Cas(Option<u32>),
    /// A CAS that expects the value of the latest response.
    CasOnLatest,
}

#[derive(Debug, Clone)]
pub(super) enum Step {
    /// Starts an operation, and waits until it has ended or the cut has stopped it.
    Send(CopyId, Request, Cut),
    /// Ends the faults of a copy, delivers its held requests, and waits for its operations.
    Release(CopyId),
    /// Requires that these operations succeed one after the other, with this cut on both copies.
    Progress(Cut, Vec<(CopyId, Request)>),
    /// Starts clients that send random operations at once, and waits until they are halfway through.
    Race { seed: u64, has_faults: bool },
    /// Kills a copy, and starts it again.
    Crash(CopyId),
    /// Stops a node without its pending replies, and starts it again from its files.
    Restart(NodeId),
}

/// The steps for one new key.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    pub(super) name: String,
    pub(super) steps: Vec<Step>,
    /// The mistake that it is directed at, for a wrong history that could have several causes.
    pub(super) target: Option<Mistake>,
}

impl Schedule {
    fn new(name: impl Into<String>, target: Option<Mistake>, parts: &[&[Step]]) -> Self {
        let (name, steps) = (name.into(), parts.concat());
        Self { name, steps, target }
    }

    /// Whether it needs the cluster for itself. Progress is judged only without the faults of other schedules.
    pub(super) fn is_exclusive(&self) -> bool {
        let is_global = |step: &Step| matches!(step, Step::Progress(..) | Step::Crash(_) | Step::Restart(_));
        self.steps.iter().any(is_global)
    }
}

/// Stores the value 1 on all nodes.
const SETUP: Step = Send(SECOND, Put, Cut::NONE);

/// Gets and puts without faults. Each copy overwrites the other one's value, also after it has written less often.
fn without_faults() -> Schedule {
    let turn = |own, other| [(own, Put), (own, Put), (other, Get), (other, Put), (own, Get), (other, Get)];
    let operations = [&[(FIRST, Get)][..], &turn(FIRST, SECOND), &turn(SECOND, FIRST)].concat();
    Schedule::new("no-faults", Some(Mistake::NotShared), &[&[Progress(Cut::NONE, operations)]])
}

/// Shows that the program still works after the faults of other schedules.
pub(super) fn recovery() -> Schedule {
    let steps = [Progress(Cut::NONE, vec![(FIRST, Get), (SECOND, Put), (FIRST, Put), (SECOND, Get)])];
    Schedule::new("recovery", Some(Mistake::Stuck), &[&steps])
}

/// The schedules of a stage from 1 to 5. A greater depth only adds to them, and leaves the first one as it is.
pub(super) fn of_stage(stage: usize, depth: usize) -> Vec<Schedule> {
    match stage {
        1 => vec![without_faults()],
        2 => vec![in_turn("node-down", None, |node| {
            // Each turn begins with a put, so that stale copies do not matter before the next stage.
            let operations = [(FIRST, Put), (SECOND, Get), (SECOND, Put), (FIRST, Get)];
            vec![Progress(without(node), operations.repeat(4))]
        })],
        3 => reads(depth),
        4 => races(depth),
        _ => [delays(depth), crashes(depth)].concat(),
    }
}

fn reads(depth: usize) -> Vec<Schedule> {
    // A node misses a put, or its end. Then that node is needed.
    let mut all = Vec::from([("missed-put", 0), ("interrupted-put", 1)].map(|(name, count)| {
        in_turn(name, None, |node| {
            let put = Send(FIRST, Put, Cut::new(apart(node, count, ALL), Fate::Lost));
            vec![put, Progress(without(node.next()), vec![(SECOND, Get), (FIRST, Get)])]
        })
    }));
    let partial_put = |passes| [SETUP, Send(FIRST, Put, Cut::new(passes, Fate::Lost))];
    for passes in cuts(depth) {
        all.push(Schedule::new(named("partial-put", passes), None, &[&partial_put(passes), &gets()]));
    }
    for (node, count) in nodes_and_counts(depth) {
        let passes = apart(node, ALL, count);
        // A get finds the new value, but cannot store it on a second node.
        for reads in if count > 1 { vec![1, count] } else { vec![1] } {
            let first = Send(SECOND, Get, Cut::new(apart(node.next(), 0, reads), Fate::Lost));
            let name = format!("{}:{reads}", named("partial-get", passes));
            all.push(Schedule::new(name, None, &[&partial_put(passes), &[first, Send(SECOND, Get, without(node))]]));
        }
        // The second put cannot see the first one, and may choose the same version. The name of its copy does not prevent that.
        for (kind, copy) in [("two-puts", SECOND), ("next-put", FIRST)] {
            let parts: [&[Step]; 3] = [&partial_put(passes), &[Send(copy, Put, without(node))], &gets()];
            all.push(Schedule::new(named(kind, passes), Some(Mistake::Order), &parts));
        }
    }
    // A put's or a write-back's request arrives after a newer put. A get then asks that node, and the one that missed the put.
    // Equal versions fail here too, so these come after the schedules that name that mistake.
    for (kind, request) in [("late-get", Get), ("late-put", Put)] {
        for (node, count) in nodes_and_counts(depth) {
            let (passes, missed) = (apart(node, count, ALL), node.next());
            let old = [Send(SECOND, Put, without(node)), Send(FIRST, request, Cut::new(passes, Fate::Held))];
            let gets = [missed.next(), node].map(|node| Send(SECOND, Get, without(node)));
            let parts: [&[Step]; 3] = [&old, &[Send(SECOND, Put, without(missed)), Release(FIRST)], &gets];
            all.push(Schedule::new(named(kind, passes), Some(Mistake::Overwrite), &parts));
        }
    }
    // An old put reaches a node between a newer put's read and its CAS there. The newer one misses the node before that, so that
    // this also works if a program asks its nodes one after the other.
    for (node, count) in nodes_and_counts(depth).filter(|&(_, count)| count > 0) {
        let (old, missed) = (Cut::new(apart(node, count, ALL), Fate::Held), node.next().next());
        let puts = [Send(FIRST, Put, old), Send(SECOND, Put, Cut { down: Some(missed), ..old })];
        let gets = [node.next(), node].map(|node| Send(SECOND, Get, without(node)));
        let parts: [&[Step]; 4] = [&[SETUP], &puts, &COPIES.map(Release), &gets];
        all.push(Schedule::new(named("crossed-puts", old.passes), Some(Mistake::IgnoredRejection), &parts));
    }
    all
}

fn races(depth: usize) -> Vec<Schedule> {
    let target = Some(Mistake::Race);
    let swaps = [(FIRST, Cas(None)), (SECOND, CasOnLatest), (FIRST, Cas(Some(1)))];
    let mixed = [&swaps[..], &[(SECOND, Put), (FIRST, CasOnLatest), (SECOND, Get)]].concat();
    let mut all = vec![
        Schedule::new("cas", Some(Mistake::Comparison), &[&[Progress(Cut::NONE, mixed.clone())]]),
        in_turn("cas-node-down", target, |node| vec![Progress(without(node), mixed.clone())]),
    ];
    // Two writes stop at every pair of messages, and then finish one after the other.
    let pairs = [
        ("two-creates", &[][..], [Cas(None); 2]),
        ("two-cas", &[SETUP], [Cas(Some(1)); 2]),
        ("cas-and-put", &[SETUP], [Cas(Some(1)), Put]),
        ("put-and-cas", &[SETUP], [Put, Cas(Some(1))]),
    ];
    for (kind, setup, writes) in pairs {
        for counts in (1..depth).flat_map(|first| (1..depth).chain([ALL]).map(move |second| [first, second])) {
            let both = COPIES.map(|copy| Send(copy, writes[copy.0], Cut::new([counts[copy.0]; 3], Fate::Held)));
            let end = [Release(FIRST), Release(SECOND), Send(SECOND, Get, Cut::NONE)];
            all.push(Schedule::new(named(kind, counts), target, &[setup, &both, &end]));
        }
    }
    for (node, count) in nodes_and_counts(depth) {
        // The CAS fails halfway, but may have taken effect.
        let passes = apart(node, ALL, count);
        let cas = Send(FIRST, Cas(Some(1)), Cut::new(passes, Fate::Lost));
        all.push(Schedule::new(named("partial-cas", passes), target, &[&[SETUP, cas], &gets()]));
    }
    let [a, b, c] = NODES;
    for passes in cuts(depth).filter(|passes| is_in_step(*passes)) {
        let slow = Send(FIRST, Cas(Some(1)), Cut::new(passes, Fate::Held));
        let rival = [Send(SECOND, Cas(Some(1)), without(c)), Send(SECOND, Get, without(a))];
        let end = [Release(FIRST), Send(SECOND, Get, without(b))];
        all.push(Schedule::new(named("slow-cas", passes), target, &[&[SETUP, slow], &rival, &end]));
    }
    all.extend((1..=6).map(|seed| Schedule { target, ..random("race", seed, false, &[]) }));
    all
}

fn delays(depth: usize) -> Vec<Schedule> {
    let mut all = vec![in_turn("node-silent", None, |node| {
        // A program may wait for its timeout in every round, so these are few.
        let write = if node.0 == 1 { CasOnLatest } else { Put };
        vec![Progress(Cut::new(apart(node, 0, ALL), Fate::Held), vec![(FIRST, write), (SECOND, Get)])]
    })];
    // A write takes effect without its sender's knowledge, and is read and overwritten before it can be retried.
    for (kind, write) in [("retried-put", Put), ("retried-cas", Cas(Some(1)))] {
        for count in 1..=depth {
            let alone = NODES.map(|node| (apart(node, count, count - 1), node.next()));
            for (passes, missed) in alone.into_iter().chain([([count; 3], NODES[0])]) {
                let cut = Cut::new(passes, Fate::Held);
                let write = Send(FIRST, write, Cut { last: Fate::ReplyLost, ..cut });
                let others = [Get, Put].map(|request| Send(SECOND, request, without(missed)));
                let parts: [&[Step]; 3] = [&[SETUP, write], &others, &[Release(FIRST), Send(SECOND, Get, Cut::NONE)]];
                all.push(Schedule::new(named(kind, passes), Some(Mistake::Retry), &parts));
            }
        }
    }
    all.extend((1..=12).map(|seed| random("random", seed, true, &[])));
    all
}

fn crashes(depth: usize) -> Vec<Schedule> {
    let recovered = [Release(FIRST), Progress(Cut::NONE, vec![(FIRST, Get), (SECOND, Put), (FIRST, CasOnLatest)])];
    let mut all = Vec::new();
    // The restarted copy cannot see its own unfinished write, whose other requests arrive later.
    for count in 1..depth {
        let node = NODES[count % NODES.len()];
        let passes = apart(node, ALL, count);
        let writes = [Send(FIRST, Put, Cut::new(passes, Fate::Held)), Crash(FIRST), Send(FIRST, Put, without(node))];
        let parts: [&[Step]; 5] = [&[SETUP], &writes, &[Release(FIRST)], &gets(), &recovered];
        all.push(Schedule::new(named("crashed-put", passes), Some(Mistake::Order), &parts));
    }
    for node in NODES {
        let faults = [&[Restart(node), Crash(COPIES[node.0 % 2]), Release(SECOND)][..], &recovered].concat();
        all.push(random("crash", node.0 as u64 + 1, true, &faults));
    }
    all
}

fn in_turn(name: &str, target: Option<Mistake>, steps: impl Fn(NodeId) -> Vec<Step>) -> Schedule {
    Schedule::new(name, target, &[&NODES.map(steps).concat()])
}

fn random(kind: &str, seed: u64, has_faults: bool, meanwhile: &[Step]) -> Schedule {
    let end = [Release(FIRST), Release(SECOND), Send(SECOND, Get, Cut::NONE)];
    Schedule::new(format!("{kind}:{seed}"), None, &[&[Race { seed, has_faults }], meanwhile, &end])
}

/// Gets that miss each node in turn. Wherever a new value is, a get that sees it is followed by one that misses that node.
fn gets() -> [Step; 4] {
    [0, 1, 2, 0].map(|node| Send(SECOND, Get, without(NODES[node])))
}

fn without(node: NodeId) -> Cut {
    Cut::new(apart(node, 0, ALL), Fate::Lost)
}

/// One number for this node, and another for the other two.
fn apart(node: NodeId, own: usize, others: usize) -> [usize; 3] {
    NODES.map(|other| if other == node { own } else { others })
}

fn nodes_and_counts(depth: usize) -> impl Iterator<Item = (NodeId, usize)> {
    (0..depth).flat_map(|count| NODES.map(|node| (node, count)))
}

/// Every combination of 0, 1, 2 and all requests for the three nodes. Beyond 2 there would be too many, so only those in step.
fn cuts(depth: usize) -> impl Iterator<Item = [usize; 3]> {
    let counts = move || [ALL].into_iter().chain(0..depth);
    let all = counts().flat_map(move |a| counts().flat_map(move |b| counts().map(move |c| [a, b, c])));
    all.filter(|passes| is_in_step(*passes) || passes.iter().all(|&count| count == ALL || count < MIN_DEPTH))
}

/// Whether all links that break halfway do so at the same request.
fn is_in_step(passes: [usize; 3]) -> bool {
    let halfway = passes.into_iter().filter(|count| (1..ALL).contains(count));
    halfway.clone().min() == halfway.max()
}

fn named<const N: usize>(kind: &str, passes: [usize; N]) -> String {
    let counts = passes.map(|count| if count == ALL { "all".to_owned() } else { count.to_string() });
    format!("{kind}:{}", counts.join("-"))
}
