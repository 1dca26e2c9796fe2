//! [`Store`], the handle that the HTTP routes call. It opens the files, starts the writer's thread, and queues writes for it.
//! Its read methods are in `read/requests.rs`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kv_api::{DiskStatus, MemoryStatus};
use kv_http::SetAside;
use parking_lot::Mutex;
use register::command::{Answer, Command};
use register::identity::{Assignment, Identity};
use register::membership::{NodeRequest, NodeStatus};
use register::message::{Reply, Request};
use register::reconfiguration::Adoption;
use register::rollback::old_files::{Amendment, counts_in_quorums};
use register::{Epoch, Key, RequestId};
use service::clock::WallClock;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::timeout;

use super::cluster::identity;
use super::cluster::placement::{Placement, RingState};
use super::commit_log::Unapplied;
use super::database::checkpoint::Checkpoints;
use super::database::files;
use super::database::open::{self, Loaded, OpenError};
use super::error::{RingError, StoreError};
use super::health::{Health, Trouble};
use super::heap::{Fingerprints, LiveRecords};
use super::metrics::StoreMetrics;
use super::read::cache::CacheLimits;
use super::read::disk::Readers;
use super::read::expiry::Expiries;
use super::read::feed::Feed;
use super::read::merkle_tree::SharedTree;
use super::read::view::{Progress, View};
use super::space::{Memory, Space};
use super::write::job::{Job, Origin};
use super::write::shared::{Shared, SharedIdentity};
use super::write::thread::WriterThread;
use super::write::writer::Writer;
use crate::clock::NodeClock;
use crate::simulated_disk::simulate_write_time;

/// Jobs that may wait for the writer. Further jobs wait at their senders.
const QUEUE_JOBS: usize = 1_024;

/// How long a job waits for room in the queue. If it gets none, nothing was changed.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the sender of a queued job waits for its response. After that the outcome is unknown.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The error message of a salvaged node.
pub(crate) const SALVAGED: &str = "this node's database was damaged, so it counts as a lost disk until the other nodes refill it; \
    without other copies, save its records with `dronedispatch backup --from-nodes`";

/// Options for opening a store.
#[derive(Clone)]
pub struct StoreOptions {
    /// Limits of the cache.
    pub cache: CacheLimits,
    /// How far ahead of the wall clock another clock may be, in milliseconds.
    pub max_clock_skew_ms: u64,
    /// The wall clock.
    pub wall: WallClock,
    /// The incarnation for a new database: random, never used before.
    pub new_incarnation: u64,
    /// Forget the ring that the node belongs to, and join that of the next coordinator. An error for a node with a ring document.
    pub adopt_ring: bool,
    /// The most disk space to set aside, to keep serving when the disk is full.
    pub reserve_bytes: u64,
    /// The metrics to update.
    pub metrics: StoreMetrics,
}

impl std::fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoreOptions").field("cache", &self.cache).finish_non_exhaustive()
    }
}

/// The node's store. Clones share it.
#[derive(Debug, Clone)]
pub struct Store {
    jobs: mpsc::Sender<Job>,
    identity: SharedIdentity,
    pub(super) view: Arc<View>,
    pub(super) tree: Arc<SharedTree>,
    pub(super) feed: Arc<Feed>,
    pub(super) expiries: Arc<Expiries>,
    pub(super) readers: Readers,
    clock: NodeClock,
    pub(super) metrics: StoreMetrics,
    health: Arc<Health>,
    disk: watch::Receiver<Option<DiskStatus>>,
    memory: Memory,
    pub(super) kept_folders: watch::Receiver<Vec<String>>,
    pub(super) has_stale: Arc<Notify>,
    writer: Arc<Mutex<Option<WriterThread>>>,
}

impl Store {
    /// Opens or creates the database at `path` and starts the writer. Blocks until the integrity check is done (half a second at most) and
    /// all records have been read once (one to two seconds for a million records on a slow machine).
    ///
    /// # Errors
    /// [`OpenError`], which names the file and what to do.
    pub fn open(path: &Path, options: StoreOptions) -> Result<Self, OpenError> {
        let fingerprints = Fingerprints::default();
        let mut space = Space::new(path, options.reserve_bytes, options.metrics.clone());
        let mut opened = loop {
            match open::open(path, &fingerprints, options.new_incarnation, options.adopt_ring) {
                Err(error) if error.is_out_of_space() && space.release() => {}
                result => break result?,
            }
        };
        space.refresh();
        let disk = space.subscribe();
        let readers = open::open_readers(path).map_err(|source| OpenError::of_sqlite(path, source))?;
        let readers = Readers::new(readers);
        let identity = identity::read(&opened.writer)
            .map(SharedIdentity::new)
            .map_err(|source| OpenError::of_sqlite(path, source))?;
        let Loaded { found, node, peers, placement, was_log_damaged } = opened.loaded;
        options.metrics.damage_found.inc_by(was_log_damaged.into());
        let view = Arc::new(View::new(
            options.cache,
            Unapplied::none(node),
            found.index,
            fingerprints,
            Arc::clone(&placement),
        ));
        let tree = Arc::new(SharedTree::new(found.tree));
        let feed = Arc::new(Feed::new(node.incarnation, node.commit));
        let expiries = Arc::new(Expiries::new());
        let clock = NodeClock::new(node.incarnation, options.max_clock_skew_ms, node.clock, options.wall);
        let ahead_ms = node.clock.unix_ms().saturating_sub(clock.now_unix_ms());
        if ahead_ms > options.max_clock_skew_ms {
            tracing::warn!(
                ahead_ms,
                "this machine's clock is behind the versions that this node has stored; writes may be rejected for clock skew"
            );
        }
        options.metrics.set_heap(found.heap.bytes(), view.live_bytes());
        tracing::info!(
            standing = ?node.standing,
            generation = node.generation,
            incarnation = node.incarnation,
            commit = node.commit,
            epoch = ?node.epoch,
            document = placement.number(),
            "the database is open"
        );
        let (health, has_stale) = (Arc::default(), Arc::default());
        let checkpoint_seconds = options.metrics.checkpoint_seconds.clone();
        let checkpoints = Checkpoints::start(path, &mut opened.writer, checkpoint_seconds, Arc::clone(&health))?;
        let memory = Memory::of_process(options.cache.bytes, node.records);
        options.metrics.set_max_records(memory.status(node.records).max_records);
        let shared = Box::new(Shared {
            memory,
            path: path.to_owned(),
            identity: identity.clone(),
            readers: readers.clone(),
            view: Arc::clone(&view),
            tree: Arc::clone(&tree),
            feed: Arc::clone(&feed),
            expiries: Arc::clone(&expiries),
            clock: clock.clone(),
            metrics: options.metrics.clone(),
            health: Arc::clone(&health),
            has_stale: Arc::clone(&has_stale),
            space,
            kept_folders: watch::Sender::new(files::kept_folders(path)),
            set_aside: None,
            _lock: opened.lock,
        });
        let kept_folders = shared.kept_folders.subscribe();
        shared.announce(&node, &placement);
        let writer = Writer::new(shared, opened.writer, checkpoints, found.heap, node, peers);
        let (jobs, queue) = mpsc::channel(QUEUE_JOBS);
        let thread = WriterThread::start(writer, queue).map_err(|source| OpenError::Thread { source })?;
        let writer = Arc::new(Mutex::new(Some(thread)));
        Ok(Self {
            jobs,
            identity,
            view,
            tree,
            feed,
            expiries,
            readers,
            clock,
            metrics: options.metrics,
            health,
            disk,
            memory,
            kept_folders,
            has_stale,
            writer,
        })
    }

    /// The node's clock.
    #[must_use]
    pub(crate) fn clock(&self) -> &NodeClock {
        &self.clock
    }

    /// The node's commit number, floor and membership state as of the last commit.
    #[must_use]
    pub(crate) fn progress(&self) -> Progress {
        self.view.progress()
    }

    /// The commit number that the node found at its last restart.
    pub(crate) fn start_commit(&self) -> u64 {
        self.view.start_commit()
    }

    /// The node's place in the ring as of the last commit.
    #[must_use]
    pub(crate) fn placement(&self) -> Arc<Placement> {
        self.view.placement()
    }

    /// How many records the node stores as of the last commit, stale ones included.
    #[must_use]
    pub(crate) fn records(&self) -> u64 {
        self.view.unapplied().node.records
    }

    /// How many of them are hints.
    pub(crate) fn hints(&self) -> u64 {
        self.view.unapplied().node.hints
    }

    /// The budget of records as of the last commit.
    pub(crate) fn memory(&self) -> MemoryStatus {
        self.memory.with_standing(self.progress().standing).status(self.records())
    }

    /// The current disk fault. `None` if the last commit succeeded and none hangs.
    #[must_use]
    pub(crate) fn trouble(&self) -> Option<Trouble> {
        self.health.trouble()
    }

    /// The space on the disk as of the last batch. `None` if the file system reports no size.
    #[must_use]
    pub(crate) fn disk(&self) -> Option<DiskStatus> {
        *self.disk.borrow()
    }

    /// Makes the writer measure the disk, repair damage, and reclaim garbage if space is tight. Does not wait for it.
    pub(crate) fn check_space(&self) {
        // A writer with a full queue measures the disk before each batch anyway.
        let _ = self.jobs.try_send(Job::CheckSpace);
    }

    /// Decides a coordinator's requests in order, according to the node's standing, and returns once the changes are durable. `Read` is
    /// allowed here, but [`Self::read`] does not wait for the writer.
    ///
    /// # Errors
    /// [`StoreError::Closed`]; [`StoreError::Ring`] if the node has another ring document than the sender when the writer reaches them; or
    /// [`StoreError::Unknown`] if the requests may have taken effect. Otherwise a request that was not stored is a [`Reply::Failed`].
    pub(crate) async fn decide(&self, sender: Epoch, requests: Vec<(Key, Request)>) -> Result<Vec<Reply>, StoreError> {
        self.decide_for(Origin::Coordinator(sender), requests).await
    }

    /// Like [`Self::decide`], but for this node's own KV API and independent of the standing. Outside the cluster's guarantee.
    ///
    /// # Errors
    /// Like [`Self::decide`].
    pub async fn decide_locally(&self, key: Key, request: Request) -> Result<Reply, StoreError> {
        let mut replies = self.decide_for(Origin::Local, vec![(key, request)]).await?;
        replies.pop().ok_or(StoreError::Closed)
    }

    pub(super) async fn decide_for(
        &self,
        from: Origin,
        requests: Vec<(Key, Request)>,
    ) -> Result<Vec<Reply>, StoreError> {
        let count = requests.len();
        let result = self.submit(|responder| Job::Decide { requests, from, responder }).await;
        match result {
            Err(StoreError::Failed { reason }) => Ok(vec![Reply::Failed { reason }; count]),
            other => other,
        }
    }

    /// Changes a key on this node alone, with a ballot of the node's own: prepare and accept in one step. Outside the cluster's guarantee.
    ///
    /// # Errors
    /// [`StoreError`]; only [`StoreError::Unknown`] may have taken effect.
    pub(crate) async fn change(&self, key: Key, command: Command, request: RequestId) -> Result<Answer, StoreError> {
        self.submit(|responder| Job::Change { key, command, request, responder }).await
    }

    /// Decides a coordinator's request about the node itself. Returns the node's durable status afterwards, and false if the request did
    /// not fit the node.
    ///
    /// # Errors
    /// [`StoreError::Ring`] for a sender of another ring. [`StoreError::Unknown`] if the request may have taken effect. After any other
    /// error it is not done, though it may have raised the floor and dropped some records.
    pub(crate) async fn node(&self, request: NodeRequest, epoch: Epoch) -> Result<(bool, NodeStatus), StoreError> {
        self.amended_node(request, None, epoch).await
    }

    /// Like [`Self::node`], with an amendment to the request.
    pub(crate) async fn amended_node(
        &self,
        request: NodeRequest,
        amendment: Option<Amendment>,
        epoch: Epoch,
    ) -> Result<(bool, NodeStatus), StoreError> {
        if matches!(request, NodeRequest::Raise { .. } | NodeRequest::Vote { .. }) {
            // A refill relies on the lists of this node, and would take a key that they omit for absent.
            self.verify_keys().await?;
        }
        loop {
            let request = request.clone();
            let step = self.submit(|responder| Job::Node { request, amendment, epoch, responder });
            if let Some(decided) = step.await? {
                return Ok(decided);
            }
        }
    }

    /// Checks table `keys` against its checksum, beside the writer.
    pub(super) async fn verify_keys(&self) -> Result<(), StoreError> {
        self.readers.run_on_snapshot(&self.view, |snapshot| snapshot.verify_keys()).await
    }

    /// Adopts a ring document if one is given and it is newer, durably. Returns the state afterwards.
    ///
    /// # Errors
    /// [`StoreError::Unknown`] if the document may have been adopted. After any other error nothing was changed.
    pub(crate) async fn ring(&self, adoption: Option<Adoption>) -> Result<RingState, StoreError> {
        let adoption = adoption.map(Box::new);
        self.submit(|responder| Job::Ring { adoption, responder }).await
    }

    /// The node's cluster and name, once it has them.
    #[must_use]
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.identity.get()
    }

    /// Stores an identity durably. False if the assignment does not fit the node.
    ///
    /// # Errors
    /// It could not be stored. Repeating it is harmless.
    pub(crate) async fn assign(&self, assignment: Assignment) -> Result<bool, StoreError> {
        self.submit(|responder| Job::Identity { assignment, responder }).await
    }

    /// Begins to [set the files aside](super::damage::set_aside). False if the request does not fit the node.
    pub(crate) async fn set_aside(&self, request: SetAside) -> Result<bool, StoreError> {
        self.submit(|responder| Job::SetAside { request, responder }).await
    }

    /// Checks that a sender belongs to this node's ring.
    ///
    /// # Errors
    /// If it belongs to another one.
    pub(crate) fn compare_ring(&self, sender: Epoch) -> Result<(), RingError> {
        self.view.compare_ring(sender)
    }

    /// Makes this ring the node's own, durably, if the node votes but belongs to no ring yet.
    ///
    /// # Errors
    /// [`StoreError::Ring`] if the node has joined another ring meanwhile; otherwise the reason why it could not join.
    pub(crate) async fn join_ring(&self, epoch: Epoch) -> Result<(), StoreError> {
        let progress = self.view.progress();
        if progress.epoch.is_none() && counts_in_quorums(progress.standing) {
            self.node(NodeRequest::Status, epoch).await?;
        }
        Ok(())
    }

    /// Makes an empty commit, to learn whether commits work. After a failure of a segment file, it also tries to write one.
    ///
    /// # Errors
    /// The reason why they do not.
    pub(crate) async fn probe(&self) -> Result<(), StoreError> {
        self.submit(|responder| Job::Probe { responder }).await
    }

    /// Finishes what is queued, ends the writer and closes the database. Calls after this are rejected.
    pub async fn close(&self) {
        // Fails only if the writer has already ended.
        let _ = self.jobs.send(Job::Stop).await;
        self.readers.close().await;
        let thread = self.writer.lock().take();
        if let Some(thread) = thread {
            thread.join().await;
        }
    }

    /// Number of calls that wait for changes.
    #[cfg(test)]
    pub(crate) fn waiting(&self) -> usize {
        self.feed.waiting()
    }

    /// Runs statements on the writer's connection. Tests use it to break the database.
    #[cfg(test)]
    pub(crate) async fn sql(&self, sql: &'static str) {
        self.submit(|responder| Job::Sql { sql, responder }).await.unwrap();
    }

    /// Queues a job for the writer, and waits for its result.
    pub(super) async fn submit<T>(
        &self,
        job: impl FnOnce(oneshot::Sender<Result<T, StoreError>>) -> Job,
    ) -> Result<T, StoreError> {
        let (responder, receiver) = oneshot::channel();
        match timeout(QUEUE_TIMEOUT, self.jobs.reserve()).await {
            Ok(Ok(place)) => place.send(job(responder)),
            Ok(Err(_)) => return Err(StoreError::Closed),
            Err(_) => {
                let reason = format!("the disk is overloaded: the write queue was full for {QUEUE_TIMEOUT:?}");
                return Err(StoreError::Failed { reason });
            }
        }
        match timeout(RESPONSE_TIMEOUT, receiver).await {
            Ok(Ok(result)) => {
                simulate_write_time().await;
                result
            }
            Ok(Err(_)) => Err(StoreError::Unknown { reason: "the storage writer dropped the request".to_owned() }),
            Err(_) => {
                Err(StoreError::Unknown { reason: format!("no response from the disk for {RESPONSE_TIMEOUT:?}") })
            }
        }
    }
}
