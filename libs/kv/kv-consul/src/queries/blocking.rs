//! Blocking queries: requests that wait until the index of their result differs from the one that they sent.
//!
//! Requests with the same query form a topic, and share its reads and response bodies. A topic reads again when a request joins, when the
//! store reports a change of its keys, and when the watch starts or has a gap. So every change is followed by a read, and none is missed.
//! A request gets only the result of a read that began after it joined, which keeps it linearizable. No result is kept between reads.
//!
//! A holder watches its key to learn when it loses the lock. Behind a network partition it would wait in silence, while its session expires
//! and another client takes over. So each topic checks the holders in its result, and fails its requests if it cannot. The deadlines of
//! checks and reads include their wait for a slot, so other keys and queries cannot postpone them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use service::Shutdown;
use service::metrics::Metrics;
use tokio::sync::{Notify, Semaphore, SemaphorePermit, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::query::{Query, View};
use crate::error::{Error, Result};
use crate::keys::{Keys, PARALLEL_KEYS};
use crate::model::index::Fingerprint;
use crate::model::session::SessionId;

/// Topics of single keys that read at a time. A gap makes all of them read.
const PARALLEL_READS: usize = 128;
/// The same for topics of lists, which are slower and must not hold up the others.
const PARALLEL_LISTS: usize = 16;
/// Requests that are woken before other tasks run. Thousands at once would delay the store's messages until operations time out.
const WAKE_BATCH: usize = 16;
/// A failed read is retried this long for blocking queries, because clients give up their locks when one fails.
const RETRY_FOR: Duration = Duration::from_secs(3);
/// The pause before such a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The pause between two checks of a topic's holders.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// A topic fails its requests if a holder cannot be checked for this long.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The holders in one check. Those of a longer list take turns, and an outage fails any turn.
const HOLDERS_PER_CHECK: usize = 400;
/// The holders that all topics together check at a time.
const PARALLEL_CHECKS: usize = 128;
/// The watch stays open for at least this long after the last blocking query began.
const LINGER: Duration = Duration::from_secs(10);

pub(crate) struct Queries {
    keys: Arc<Keys>,
    /// By [`Query::target`].
    topics: Mutex<HashMap<String, HashMap<Query, Arc<Topic>>>>,
    reads: Semaphore,
    lists: Semaphore,
    checks: Semaphore,
    blocked: Gauge,
    max_blocked: usize,
    arrived: Notify,
    stop: Shutdown,
}

struct Topic {
    query: Query,
    state: Mutex<TopicState>,
}

#[derive(Default)]
struct TopicState {
    /// By their number, in the order of arrival.
    waiters: BTreeMap<u64, Waiter>,
    next_number: u64,
    needs_read: bool,
    has_reader: bool,
    /// Those of the last successful read.
    holders: Arc<[SessionId]>,
    has_checker: bool,
    /// The last result, and the first waiter that was not compared with it.
    compared: Option<(Fingerprint, u64)>,
}

struct Waiter {
    known_index: u64,
    result: oneshot::Sender<Result<View>>,
}

impl Waiter {
    fn is_blocking(&self) -> bool {
        self.known_index != 0
    }
}

/// Removes a waiter when its request ends or its client disconnects.
struct Membership<'a> {
    queries: &'a Queries,
    topic: Arc<Topic>,
    number: u64,
}

/// Counts a blocking query until it is dropped.
struct Slot<'a>(&'a Gauge);

impl Queries {
    pub(crate) fn new(keys: Arc<Keys>, max_blocked: usize, metrics: &Metrics, stop: Shutdown) -> Self {
        Self {
            keys,
            topics: Mutex::default(),
            reads: Semaphore::new(PARALLEL_READS),
            lists: Semaphore::new(PARALLEL_LISTS),
            checks: Semaphore::new(PARALLEL_CHECKS),
            blocked: metrics.register("consul_blocking_queries", "Blocking queries that are waiting", Gauge::default()),
            max_blocked,
            arrived: Notify::new(),
            stop,
        }
    }

    /// The current result.
    pub(crate) async fn read(self: &Arc<Self>, query: &Query) -> Result<View> {
        if query.is_list() {
            self.differing_from(query, 0).await
        } else {
            // Boxed, or each blocked request would keep room for it.
            Box::pin(query.run(&self.keys)).await
        }
    }

    /// The first result whose index is not `known_index`, or the current one after `wait`.
    pub(crate) async fn block(self: &Arc<Self>, query: &Query, known_index: u64, wait: Duration) -> Result<View> {
        let (others, _slot) = (self.blocked.inc(), Slot(&self.blocked));
        if usize::try_from(others).is_ok_and(|others| others >= self.max_blocked) {
            return Err(Error::TooManyQueries(self.max_blocked));
        }
        self.arrived.notify_one();
        tokio::select! {
            biased;
            result = self.differing_from(query, known_index) => return result,
            () = sleep(wait) => {}
            () = self.stop.stopped() => {}
        }
        self.differing_from(query, 0).await
    }

    /// Waits until a query needs the store's changes.
    pub(crate) async fn until_needed(&self) {
        self.arrived.notified().await;
    }

    /// Waits until no query has needed them for a while.
    pub(crate) async fn until_idle(&self) {
        loop {
            sleep(LINGER).await;
            let has_arrivals = std::pin::pin!(self.arrived.notified()).enable();
            if !has_arrivals && self.blocked.get() == 0 {
                return;
            }
        }
    }

    /// Makes the topics that cover a key of the store read again.
    pub(crate) fn changed(self: &Arc<Self>, key: &str) {
        let topics = self.topics.lock();
        for target in (1..=key.len()).filter_map(|end| key.get(..end)) {
            for topic in topics.get(target).into_iter().flat_map(HashMap::values) {
                if topic.query.lists(key) || target == key && !topic.query.is_list() {
                    self.schedule_read(topic);
                }
            }
        }
    }

    /// Makes all topics read again.
    pub(crate) fn resync(self: &Arc<Self>) {
        for topic in self.topics.lock().values().flat_map(HashMap::values) {
            self.schedule_read(topic);
        }
    }

    /// No index is 0, so that gives the next result.
    async fn differing_from(self: &Arc<Self>, query: &Query, known_index: u64) -> Result<View> {
        let (result, received) = oneshot::channel();
        let membership = self.join(query, Waiter { known_index, result });
        self.schedule_read(&membership.topic);
        received.await.unwrap_or_else(|_| Err(Error::unavailable("the server is stopping")))
    }

    fn join(&self, query: &Query, waiter: Waiter) -> Membership<'_> {
        let mut topics = self.topics.lock();
        let new = || Arc::new(Topic { query: query.clone(), state: Mutex::default() });
        let topic = topics.entry(query.target()).or_default().entry(query.clone()).or_insert_with(new);
        let mut state = topic.state.lock();
        let number = state.next_number;
        state.next_number += 1;
        state.waiters.insert(number, waiter);
        Membership { queries: self, topic: Arc::clone(topic), number }
    }

    fn schedule_read(self: &Arc<Self>, topic: &Arc<Topic>) {
        let mut state = topic.state.lock();
        state.needs_read = true;
        if !std::mem::replace(&mut state.has_reader, true) {
            tokio::spawn(Arc::clone(self).read_while_needed(Arc::clone(topic)));
        }
    }

    async fn read_while_needed(self: Arc<Self>, topic: Arc<Topic>) {
        while topic.state.lock().keeps_reader() {
            let deadline = Instant::now() + RETRY_FOR;
            let outage = async {
                self.keys.failures.persist().await;
                sleep_until(deadline).await;
            };
            let (result, first_late, _slot) = tokio::select! {
                biased;
                read = self.read_in_turn(&topic, deadline) => match read {
                    Some(read) => read,
                    None => continue,
                },
                () = outage => {
                    topic.fail("timed out while reads of the KV were failing").await;
                    continue;
                }
            };
            let outdated = topic.state.lock().take_outdated(&result, first_late);
            if let Ok(view) = &result {
                self.schedule_checks(&topic, view);
            }
            respond(outdated, &result).await;
        }
    }

    /// Returns the result, the first waiter that came too late for it, and the slot. `None` if all waiters have left the queue.
    async fn read_in_turn(
        &self,
        topic: &Topic,
        retry_until: Instant,
    ) -> Option<(Result<View>, u64, SemaphorePermit<'_>)> {
        let slots = if topic.query.is_list() { &self.lists } else { &self.reads };
        let slot = slots.acquire().await.expect("it is never closed");
        let first_late = topic.state.lock().begin_read()?;
        let has_blocking = || topic.state.lock().waiters.values().any(Waiter::is_blocking);
        loop {
            match Box::pin(topic.query.run(&self.keys)).await {
                Err(Error::Store(_)) if Instant::now() < retry_until && has_blocking() => {}
                result => return Some((result, first_late, slot)),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn schedule_checks(self: &Arc<Self>, topic: &Arc<Topic>, view: &View) {
        let mut state = topic.state.lock();
        state.holders = Arc::clone(&view.holders);
        if !state.has_checker && state.keeps_checker() {
            tokio::spawn(Arc::clone(self).check_while_needed(Arc::clone(topic)));
        }
    }

    async fn check_while_needed(self: Arc<Self>, topic: Arc<Topic>) {
        for turn in 0.. {
            sleep(CHECK_EVERY).await;
            let Some(holders) = topic.state.lock().holders_to_check(turn) else {
                return;
            };
            let check = |holder| timeout(CHECK_TIMEOUT, self.confirm(&topic, holder));
            let checks = stream::iter(holders).map(Ok).try_for_each_concurrent(PARALLEL_KEYS, check);
            if checks.await.is_err() {
                topic.fail("cannot check whether the session that holds this key is still live").await;
            }
        }
    }

    /// Returns once the session was found live, or the topic has read a result without it.
    async fn confirm(self: &Arc<Self>, topic: &Arc<Topic>, holder: SessionId) {
        loop {
            let slot = self.checks.acquire().await;
            match self.keys.sessions.get(holder).await {
                Ok(Some(_)) => return,
                _ if topic.state.lock().holders.binary_search(&holder).is_err() => return,
                Ok(None) => self.schedule_read(topic),
                Err(error) => tracing::debug!(%error, "cannot check a holder's session"),
            }
            drop(slot);
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn respond(waiters: impl IntoIterator<Item = Waiter>, result: &Result<View>) {
    for (woken, waiter) in (1..).zip(waiters) {
        let _ = waiter.result.send(result.clone());
        if woken % WAKE_BATCH == 0 {
            tokio::task::yield_now().await;
        }
    }
}

impl Topic {
    async fn fail(&self, reason: &str) {
        let waiters = std::mem::take(&mut self.state.lock().waiters);
        let error = Error::unchanged(reason);
        respond(waiters.into_values(), &Err(error)).await;
    }
}

impl TopicState {
    fn keeps_reader(&mut self) -> bool {
        self.has_reader = self.needs_read && !self.waiters.is_empty();
        self.has_reader
    }

    fn keeps_checker(&mut self) -> bool {
        self.has_checker = !self.holders.is_empty() && !self.waiters.is_empty();
        self.has_checker
    }

    fn holders_to_check(&mut self, turn: usize) -> Option<Vec<SessionId>> {
        let mut turns = self.keeps_checker().then(|| self.holders.chunks(HOLDERS_PER_CHECK))?;
        turns.nth(turn % turns.len()).map(<[_]>::to_vec)
    }

    /// Returns the number of the first waiter that comes too late for this read, or `None` if nobody waits.
    fn begin_read(&mut self) -> Option<u64> {
        self.needs_read = false;
        (!self.waiters.is_empty()).then_some(self.next_number)
    }

    /// Removes the waiters that get this result.
    fn take_outdated(&mut self, result: &Result<View>, first_late: u64) -> Vec<Waiter> {
        let found = result.as_ref().ok().map(|view| view.fingerprint);
        // An unchanged result concerns only new waiters. Otherwise each arrival would cost as much as there are waiters.
        let first = self.compared.filter(|(last, _)| Some(*last) == found).map_or(0, |(_, first)| first);
        self.compared = found.map(|found| (found, first_late));
        let is_outdated = |_: &u64, waiter: &mut Waiter| {
            found.is_none_or(|found| found.index_for(waiter.known_index) != waiter.known_index)
        };
        self.waiters.extract_if(first..first_late, is_outdated).map(|(_, waiter)| waiter).collect()
    }
}

impl Drop for Membership<'_> {
    fn drop(&mut self) {
        let (query, mut topics) = (&self.topic.query, self.queries.topics.lock());
        self.topic.state.lock().waiters.remove(&self.number);
        let target = query.target();
        // The query may have a newer topic by now, so this checks the one in the map.
        if let Some(of_target) = topics.get_mut(&target)
            && of_target.get(query).is_some_and(|topic| topic.state.lock().waiters.is_empty())
        {
            of_target.remove(query);
            if of_target.is_empty() {
                topics.remove(&target);
            }
        }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}
