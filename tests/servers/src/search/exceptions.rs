//! The conditions under which `kv-guarantees.md` lifts a promise, each with the time for which it has held.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;
use virtual_time::{ms, now};

use crate::cluster::{Server, ZoneByNode};

/// How far a refill's floor is ahead of the time at which it begins.
const FLOOR_LEAD: Duration = ms(1_500);

pub type Period = RangeInclusive<Duration>;

/// The nodes that a request depends on.
#[derive(Clone, PartialEq, Eq)]
pub struct Scope {
    pub nodes: Vec<String>,
    pub zones: ZoneByNode,
    /// The length of a preference list.
    pub list: usize,
    /// An operation on one key retries, and tries suspected nodes too.
    pub is_one_key: bool,
}

impl Scope {
    pub fn of(nodes: &[Rc<Server>], rf: usize, zones: &ZoneByNode) -> Self {
        Self {
            zones: zones.clone(),
            nodes: nodes.iter().map(|node| node.name.clone()).collect(),
            list: nodes.len().min(2 * rf - 1),
            is_one_key: false,
        }
    }

    pub fn quorum(&self) -> usize {
        self.list / 2 + 1
    }

    /// How many of the nodes may fail, whatever their zones.
    pub fn tolerance(&self) -> usize {
        self.list - self.quorum()
    }

    /// The most nodes of one zone in a list.
    pub fn laps(&self) -> usize {
        (1..self.list).find(|laps| self.capped(&self.nodes, *laps) >= self.list).unwrap_or(self.list)
    }

    /// The most of these nodes that one list has. It is computed here again, so that the servers are not judged by their own rule.
    pub fn weight<'a>(&self, nodes: impl IntoIterator<Item = &'a String>) -> usize {
        self.capped(nodes, self.laps())
    }

    fn capped<'a>(&self, nodes: impl IntoIterator<Item = &'a String>, per_zone: usize) -> usize {
        let mut counts = BTreeMap::<_, usize>::new();
        for node in nodes {
            *counts.entry(self.zones.get(node).unwrap_or(node)).or_default() += 1;
        }
        counts.values().map(|count| per_zone.min(*count)).sum()
    }

    /// Whether every list has a quorum without these nodes.
    pub fn tolerates(&self, is_missing: impl Fn(&String) -> bool) -> bool {
        let missing = Vec::from_iter(self.nodes.iter().filter(|node| is_missing(node)));
        2 * missing.len() < self.nodes.len() && self.weight(missing) <= self.tolerance()
    }
}

#[derive(PartialEq, Eq)]
pub enum Exception {
    /// This kvfront cannot use this node, through a fault of either or between them.
    Unusable { front: String, node: String },
    /// A request of another job has failed between them.
    Suspected { front: String, node: String },
    /// This kvfront does not run, or packets are slow between it and its clients.
    Stalled(String),
    /// A refill raises the floors.
    Refill,
    /// This node loses its feed, or leaves the ring.
    LostFeed(String),
    /// Full nodes keep a watch from deciding the deletes that they have rejected, so its position keeps a lost feed's hole.
    FullNodes,
    /// Requests need a quorum of the old and of the new ring.
    RingChange([Scope; 2]),
}

struct Span {
    exception: Exception,
    from: Duration,
    to: Cell<Duration>,
}

/// Ends its exception when it is dropped.
#[must_use]
pub struct Lasting(Rc<Span>);

impl Drop for Lasting {
    fn drop(&mut self) {
        self.0.to.update(|to| to.min(now()));
    }
}

#[derive(Default, Clone)]
pub struct Exceptions(Rc<RefCell<Vec<Rc<Span>>>>);

/// The exceptions of one fault.
#[must_use]
pub struct Outage {
    exceptions: Exceptions,
    links: Vec<(Rc<Server>, Rc<Server>, Lasting)>,
    feeds: Vec<Lasting>,
}

impl Exceptions {
    pub fn add(&self, exception: Exception, period: Period) {
        let (from, to) = (*period.start(), Cell::new(*period.end()));
        self.0.borrow_mut().push(Rc::new(Span { exception, from, to }));
    }

    pub fn begin(&self, exception: Exception) -> Lasting {
        self.add(exception, now()..=Duration::MAX);
        Lasting(Rc::clone(self.0.borrow().last().unwrap()))
    }

    pub fn end_all(&self) {
        let spans = self.0.borrow();
        let open = spans.iter().filter(|span| span.to.get() == Duration::MAX);
        open.for_each(|span| span.to.set(now()));
    }

    /// What `select` makes of the exceptions that held at any time in this period.
    pub fn during<T>(&self, period: &Period, select: impl Fn(&Exception) -> Option<T>) -> Vec<T> {
        let overlaps = |span: &&Rc<Span>| span.from <= *period.end() && *period.start() <= span.to.get();
        let spans = self.0.borrow();
        let held = spans.iter().filter(overlaps);
        held.filter_map(|span| select(&span.exception)).collect()
    }

    pub fn held(&self, period: &Period, is_wanted: impl Fn(&Exception) -> bool) -> bool {
        !self.during(period, |exception| is_wanted(exception).then_some(())).is_empty()
    }

    pub fn unusable_nodes(&self, by: &str, scope: &Scope, period: &Period) -> BTreeSet<String> {
        BTreeSet::from_iter(self.during(period, |exception| match exception {
            Exception::Unusable { front, node } if front == by => Some(node.clone()),
            Exception::Suspected { front, node } if front == by && !scope.is_one_key => Some(node.clone()),
            _ => None,
        }))
    }

    pub fn ring_changes(&self, period: &Period) -> Vec<[Scope; 2]> {
        self.during(period, |exception| match exception {
            Exception::RingChange(rings) => Some(rings.clone()),
            _ => None,
        })
    }

    /// Whether this kvfront could use enough nodes throughout.
    pub fn has_quorum(&self, front: &str, scope: &Scope, period: &Period) -> bool {
        let unusable = self.unusable_nodes(front, scope, period);
        let suffices = |scope: &Scope| scope.tolerates(|node| unusable.contains(node));
        suffices(scope) && self.ring_changes(period).iter().flatten().all(suffices)
    }

    /// Begins a fault that has no exceptions yet.
    pub fn outage(&self) -> Outage {
        Outage { exceptions: self.clone(), links: Vec::new(), feeds: Vec::new() }
    }
}

impl Outage {
    pub fn separates(&mut self, front: &Rc<Server>, node: &Rc<Server>) {
        let lasting = self.exceptions.begin(Exception::Unusable { front: front.name.clone(), node: node.name.clone() });
        self.links.push((Rc::clone(front), Rc::clone(node), lasting));
    }

    pub fn loses_feed(&mut self, node: &Server) {
        let exception = Exception::LostFeed(node.name.clone());
        self.feeds.push(self.exceptions.begin(exception));
    }

    /// The fault has passed. Each exception lasts until its node votes on all keys, and its kvfront knows that.
    pub fn end(self) {
        let (feeds, ended) = (Rc::new(self.feeds), now());
        for (front, node, lasting) in self.links {
            let (feeds, exceptions) = (Rc::clone(&feeds), self.exceptions.clone());
            tokio::task::spawn_local(async move {
                let (mut is_filling, mut asked) = (false, lasting.0.from);
                while lasting.0.to.get() > now() && !is_usable(&front, &node).await {
                    let status = node.get("/status").await;
                    if !is_filling && status.body["standing"] == "filling" {
                        is_filling = true;
                        exceptions.add(Exception::Refill, asked..=now() + FLOOR_LEAD);
                    }
                    asked = status.sent;
                    sleep(((now() - ended) / 4).clamp(ms(50), ms(400))).await;
                }
                drop(feeds);
            });
        }
    }
}

async fn is_usable(front: &Server, node: &Server) -> bool {
    if node.get("/ready/voting").await.status != 200 || front.get("/ready").await.status != 200 {
        return false;
    }
    let status = node.get("/status").await.body;
    if status["damage"]["keys"].as_u64() > Some(0) {
        return false;
    }
    // Old files are also ready if they are from a time when the node had left the ring.
    let votes = status["standing"] == "voting";
    let report = front.get("/cluster").await.body;
    report["nodes"].as_array().is_some_and(|nodes| {
        let mut entries = nodes.iter().filter(|entry| entry["name"] == *node.name);
        entries.all(|entry| votes && entry["up"] == true && entry["standing"] == "voting")
    })
}
