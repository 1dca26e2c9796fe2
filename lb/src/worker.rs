//! Workers: threads that serve connections, each with its own runtime, connections to gateways, and memory.
//!
//! One thread accepts all connections and gives each to the worker that has the fewest. This keeps the load even. With
//! one listener per worker (`SO_REUSEPORT`), the kernel would distribute connections at random, and connections that
//! wait at a stopping worker would be lost.

use std::cell::{Cell, RefCell};
use std::hash::RandomState;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use service::Shutdown;
use service::file_budget::FileBudget;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::admission::clients::{ConnectionLimitReached, ConnectionPermit, Trust};
use crate::limits::{ABORT_TIMEOUT, ACCEPT_BACKOFF, TICK};
use crate::net::timer::{Clock, Phase};
use crate::net::upstream::Pool;
use crate::proxy::connection;
use crate::shared::{Shared, Worker};

/// How often a worker closes expired idle connections to gateways.
const PRUNE_EVERY_MS: u64 = 1_000;

/// An accepted connection that is being given to a worker.
struct AcceptedConnection {
    stream: std::net::TcpStream,
    peer: SocketAddr,
    slot: OwnedSemaphorePermit,
    /// The permit for one more connection of this client, where connections are counted.
    permit: Result<Option<ConnectionPermit>, ConnectionLimitReached>,
}

/// The accepting thread's handle to a worker.
struct WorkerHandle {
    sender: mpsc::UnboundedSender<AcceptedConnection>,
    connections: Arc<AtomicUsize>,
    ended: oneshot::Receiver<()>,
}

/// Serves until `shutdown`. Then idle connections and event streams end, other responses may finish within the grace
/// period, and the rest is interrupted.
///
/// # Errors
/// If a thread or its runtime cannot be started.
pub(crate) async fn serve(
    shared: &Arc<Shared>,
    listener: TcpListener,
    workers: usize,
    shutdown: &Shutdown,
) -> io::Result<()> {
    let mut handles = (0..workers.max(1))
        .map(|number| start(number, Arc::clone(shared), shutdown.clone()))
        .collect::<io::Result<Vec<_>>>()?;
    let slots = Arc::new(Semaphore::new(shared.limits.connections));
    let files = FileBudget::of_process();
    loop {
        let accepted = tokio::select! {
            () = shutdown.stopped() => break,
            accepted = accept(&listener, &slots, shared) => accepted,
        };
        let open = shared.limits.connections - slots.available_permits();
        match accepted {
            // The limit on connections does not count other servers in this process.
            Ok(accepted) if !files.admits(&accepted.stream, open) => {
                tracing::debug!(peer = %accepted.peer, "no file is left for a connection");
            }
            Ok(accepted) => assign_to_worker(&handles, accepted),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                shutdown.sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    for worker in &mut handles {
        // An error means that the worker has already ended.
        let _ = (&mut worker.ended).await;
    }
    Ok(())
}

async fn accept(listener: &TcpListener, slots: &Arc<Semaphore>, shared: &Shared) -> io::Result<AcceptedConnection> {
    let slot = Arc::clone(slots).acquire_owned().await.map_err(io::Error::other)?;
    let (stream, peer) = listener.accept().await?;
    // A trusted proxy forwards requests of many clients.
    let permit = match shared.proxies.trust(peer.ip()) {
        Trust::Proxy => Ok(None),
        Trust::Unset | Trust::Untrusted => shared.per_client.take(peer.ip()),
    };
    if permit.is_err() {
        shared.metrics.connections_rejected.inc();
    }
    Ok(AcceptedConnection { stream: stream.into_std()?, peer, slot, permit })
}

fn assign_to_worker(handles: &[WorkerHandle], accepted: AcceptedConnection) {
    let Some(worker) = handles.iter().min_by_key(|worker| worker.connections.load(Ordering::Relaxed)) else {
        return;
    };
    worker.connections.fetch_add(1, Ordering::Relaxed);
    if worker.sender.send(accepted).is_err() {
        tracing::error!("a worker exited unexpectedly");
    }
}

fn start(number: usize, shared: Arc<Shared>, shutdown: Shutdown) -> io::Result<WorkerHandle> {
    // The limit on connections bounds this channel.
    let (sender, receiver) = mpsc::unbounded_channel();
    let connections = Arc::new(AtomicUsize::new(0));
    let (ends, ended) = oneshot::channel();
    let count = Arc::clone(&connections);
    std::thread::Builder::new().name(format!("lb-{number}")).spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build_local(tokio::runtime::LocalOptions::default());
        match runtime {
            Ok(runtime) => runtime.block_on(work(shared, receiver, count, shutdown)),
            Err(error) => tracing::error!(%error, "cannot start a worker's runtime"),
        }
        let _ = ends.send(());
    })?;
    Ok(WorkerHandle { sender, connections, ended })
}

async fn work(
    shared: Arc<Shared>,
    mut receiver: mpsc::UnboundedReceiver<AcceptedConnection>,
    connections: Arc<AtomicUsize>,
    shutdown: Shutdown,
) {
    let pool = Pool::new(shared.limits.idle_per_gateway, shared.timeouts.upstream_idle);
    let worker = Rc::new(Worker {
        shared,
        clock: Clock::new(),
        buffers: Rc::default(),
        pool,
        scratch: RefCell::default(),
        ids: Cell::new(0),
        ids_seed: RandomState::new(),
    });
    let ticking = Rc::clone(&worker);
    let ticker = tokio::task::spawn_local(async move {
        let mut prune_at_ms = PRUNE_EVERY_MS;
        loop {
            let now_ms = ticking.clock.tick(prune_at_ms).await;
            if now_ms >= prune_at_ms {
                ticking.pool.prune(&ticking.shared.routes.servers(), now_ms);
                prune_at_ms = now_ms + PRUNE_EVERY_MS;
            }
        }
    });
    loop {
        let accepted = tokio::select! {
            () = shutdown.stopped() => break,
            accepted = receiver.recv() => accepted,
        };
        let Some(accepted) = accepted else { break };
        begin(&worker, accepted, &connections);
    }
    worker.clock.enter(Phase::Stopping);
    // Connections that were accepted just before the signal are served too.
    receiver.close();
    while let Ok(accepted) = receiver.try_recv() {
        begin(&worker, accepted, &connections);
    }
    for (phase, timeout) in [(Phase::Stopping, worker.shared.timeouts.grace), (Phase::Aborting, ABORT_TIMEOUT)] {
        worker.clock.enter(phase);
        let over = Instant::now() + timeout;
        while connections.load(Ordering::Relaxed) > 0 && Instant::now() < over {
            tokio::time::sleep(TICK / 5).await;
        }
    }
    ticker.abort();
}

/// Counts a connection of a worker. It is released even after a panic, because a stop waits for the count to reach
/// zero.
struct ConnectionGuard(Arc<AtomicUsize>);

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn begin(worker: &Rc<Worker>, accepted: AcceptedConnection, connections: &Arc<AtomicUsize>) {
    let (worker, counted) = (Rc::clone(worker), ConnectionGuard(Arc::clone(connections)));
    let AcceptedConnection { stream, peer, slot, permit } = accepted;
    tokio::task::spawn_local(async move {
        match TcpStream::from_std(stream) {
            Ok(stream) => connection::serve(worker, stream, peer.ip(), permit.as_ref().err().copied()).await,
            Err(error) => tracing::warn!(%error, "cannot serve a connection"),
        }
        drop(counted);
        drop(permit);
        drop(slot);
    });
}
