//! Limits the memory of values that are being read from the store, on either engine.
//!
//! A request does not show how much it will read, so it reserves an estimate first, and waits if that does not fit. An operation reserves
//! the predicted size of its value (`sizes`), and a scan that of the largest pages.

mod sizes;

use std::time::Duration;

use access::AUTH_PREFIX;
use prometheus_client::metrics::counter::Counter;
use service::metrics::Metrics;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

pub(crate) use self::sizes::Estimate;
use self::sizes::Sizes;
use crate::model::command::KeyCommand;
use crate::model::key_space::KeySpace;
use crate::model::response::{CommandResponse, OpError};
use crate::scan::ScanRange;

/// Each pool is the memory limit divided by this.
const POOL_DIVISOR: usize = 4;
/// The copies of a value in memory: as received, made contiguous, and decoded.
const VALUE_COPIES: usize = 3;
/// Values up to this size reserve nothing, so they never wait behind large ones. `MAX_CONCURRENT_OPS` limits them.
const SMALL_VALUE_BYTES: usize = 4 << 10;
/// The factor on all reservations while the process is above its high-water mark.
const SHORTAGE_FACTOR: usize = 3;
/// The longest wait of a scan or a batch for memory. A single command waits within its deadline.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Memory that is reserved until this is dropped.
pub(crate) type Reserved<'a> = Option<SemaphorePermit<'a>>;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct ReadMemory {
    sizes: Sizes,
    pool_bytes: usize,
    /// A permit is a KiB. Scans have their own pool, so that gets do not queue behind them.
    values: Semaphore,
    pages: Semaphore,
    rejected: Counter,
}

impl ReadMemory {
    pub(crate) fn new(limit_bytes: usize, max_value_bytes: usize, registry: &Metrics) -> Self {
        let pool_bytes = limit_bytes / POOL_DIVISOR;
        Self {
            sizes: Sizes::new(max_value_bytes),
            pool_bytes,
            values: Semaphore::new(pool_bytes >> 10),
            pages: Semaphore::new(pool_bytes >> 10),
            rejected: registry.register(
                "memory_timeouts",
                "Operations, batches and scans that timed out waiting for memory to read values into",
                Counter::default(),
            ),
        }
    }

    /// How many values of the maximum size fit into a pool.
    pub(crate) fn largest_values(&self) -> usize {
        self.pool_bytes / VALUE_COPIES / self.sizes.max_value_bytes.max(1)
    }

    pub(crate) fn estimate(&self, command: &KeyCommand) -> Estimate {
        self.sizes.estimate(command)
    }

    /// Estimates as many of the first commands as may run together: at least one, and otherwise half of the pool.
    pub(crate) fn estimate_wave<'a>(&self, commands: impl Iterator<Item = &'a KeyCommand>) -> Vec<Estimate> {
        let mut bytes = 0;
        let fits = |estimate: &Estimate| {
            let is_first = bytes == 0;
            bytes += cost(estimate);
            is_first || bytes <= self.pool_bytes / 2
        };
        commands.map(|command| self.estimate(command)).take_while(fits).collect()
    }

    /// Corrects later estimates by an operation's result.
    pub(crate) fn learn(&self, estimate: Estimate, result: &Result<CommandResponse, OpError>) {
        if let Ok(response) = result {
            self.sizes.learn(estimate, response.inner());
        }
    }

    pub(crate) async fn reserve_values(
        &self,
        estimates: &[Estimate],
        max_wait: Duration,
    ) -> Result<Reserved<'_>, OpError> {
        match estimates.iter().map(cost).sum() {
            0 => Ok(None),
            bytes => Box::pin(self.reserve(&self.values, bytes, max_wait)).await,
        }
    }

    pub(crate) async fn reserve_page(&self, range: &ScanRange, bytes: usize) -> Result<Reserved<'_>, OpError> {
        // Both are small, and a revocation must get through under any load.
        if matches!(range.space, KeySpace::Locks) || range.prefix.starts_with(AUTH_PREFIX) {
            return Ok(None);
        }
        self.reserve(&self.pages, bytes, WAIT_TIMEOUT).await
    }

    async fn reserve<'a>(
        &self,
        pool: &'a Semaphore,
        bytes: usize,
        max_wait: Duration,
    ) -> Result<Reserved<'a>, OpError> {
        let factor = if service::memory::is_short() { SHORTAGE_FACTOR } else { 1 };
        // Work that is larger than the pool runs alone.
        let kib = u32::try_from((bytes * factor).min(self.pool_bytes) >> 10).unwrap_or(u32::MAX);
        let permit = timeout(max_wait, pool.acquire_many(kib)).await.map_err(|_| {
            self.rejected.inc();
            OpError::Refused(format!(
                "other reads have occupied the memory for values (SERVICE_MEMORY) for {} ms",
                max_wait.as_millis()
            ))
        })?;
        Ok(permit.ok())
    }
}

fn cost(estimate: &Estimate) -> usize {
    if estimate.bytes > SMALL_VALUE_BYTES { estimate.bytes * VALUE_COPIES } else { 0 }
}

#[cfg(test)]
mod tests {
    use register::Key;
    use register::command::Answer;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unknown_values_wait_for_memory_and_small_ones_do_not() {
        let memory = ReadMemory::new(96 << 20, 1 << 20, &Metrics::new("test"));
        let [unknown, small] = ["unknown", "small"].map(|name| KeyCommand::get(Key::data(name)));
        memory.sizes.learn(memory.estimate(&small), &Answer::Absent);
        let [unknown, small] = [&unknown, &small].map(|get| memory.estimate_wave(std::iter::repeat_n(get, 100)));
        assert_eq!((unknown.len(), small.len()), (4, 100));

        let all = memory.reserve_values(&unknown.repeat(100), WAIT_TIMEOUT).await.unwrap();
        assert!(memory.reserve_values(&small, WAIT_TIMEOUT).await.is_ok());
        assert!(matches!(memory.reserve_values(&unknown, WAIT_TIMEOUT).await, Err(OpError::Refused(_))));
        let (waited, ()) = tokio::join!(memory.reserve_values(&unknown, WAIT_TIMEOUT), async { drop(all) });
        assert!(waited.is_ok());
    }
}
