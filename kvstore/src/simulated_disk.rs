//! The hooks for tests that run whole clusters on one thread, with the crate `virtual-time`.
//!
//! The simulation replaces clocks, sockets and random numbers in the C library. Only threads and the hardware's sizes need these hooks.

use std::sync::OnceLock;
use std::time::Instant;

use tokio::task::JoinError;
use tokio::time::sleep_until;

/// The simulated disk of the calling node. File operations return at once, and their caller then waits for their virtual time.
pub struct SimulatedDisk {
    /// When the reads that the caller has just made end.
    pub reads_end: fn() -> Instant,
    /// When all of the writer's operations so far end.
    pub writes_end: fn() -> Instant,
    /// The total and the free bytes.
    pub volume: fn() -> (u64, u64),
    /// The memory of its machine.
    pub memory_bytes: fn() -> u64,
}

/// Once it is set, the nodes of this process do the work of their threads in tasks.
pub static SIMULATED_DISK: OnceLock<SimulatedDisk> = OnceLock::new();

pub(crate) fn is_simulated() -> bool {
    SIMULATED_DISK.get().is_some()
}

pub(crate) async fn simulate_read_time() {
    wait_until(|disk| (disk.reads_end)()).await;
}

pub(crate) async fn simulate_write_time() {
    wait_until(|disk| (disk.writes_end)()).await;
}

async fn wait_until(end: fn(&SimulatedDisk) -> Instant) {
    if let Some(end) = SIMULATED_DISK.get().map(end)
        && end > Instant::now()
    {
        // Boxed, so that the timer does not enlarge the futures of real requests.
        Box::pin(sleep_until(end.into())).await;
    }
}

/// Runs `work` on a blocking thread, or in place if the node is simulated.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, JoinError> {
    if !is_simulated() {
        return tokio::task::spawn_blocking(work).await;
    }
    let result = work();
    simulate_read_time().await;
    Ok(result)
}
