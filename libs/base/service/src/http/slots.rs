//! Decides how many connections a port serves, by its limit, the memory and the open files.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::admission::Surplus;
use crate::file_budget::FileBudget;
use crate::memory::Gauge;

/// Connections that are served however full the memory is.
const ASSURED_CONNECTIONS: usize = 512;
/// The least time between two warnings that the limit on open files is reached.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The next connection that may be served or rejected. Those for which no file is left are closed at once.
pub(super) async fn accept(
    listener: &TcpListener,
    slots: &mut Slots,
) -> std::io::Result<(TcpStream, SocketAddr, Slot)> {
    loop {
        let (stream, peer) = listener.accept().await?;
        let has_file = slots.files.admits(&stream, slots.open());
        if !has_file {
            slots.warn_of_files();
        }
        if has_file || slots.files.tolerates(&stream) {
            return Ok((stream, peer, slots.take(has_file).await?));
        }
    }
}

/// Counts the open connections.
pub(super) struct Slots {
    max: usize,
    regular: Arc<Semaphore>,
    /// Beyond these, connections wait in the listener's backlog.
    surplus: Arc<Semaphore>,
    gauge: Gauge,
    files: FileBudget,
    warned_at: Option<Instant>,
}

pub(super) struct Slot {
    _permit: OwnedSemaphorePermit,
    pub(super) surplus: Option<Surplus>,
}

impl Slots {
    pub(super) fn new(max: usize, gauge: Gauge, files: FileBudget) -> Self {
        Self {
            max,
            regular: Arc::new(Semaphore::new(max)),
            surplus: Arc::new(Semaphore::new(files.surplus())),
            gauge,
            files,
            warned_at: None,
        }
    }

    fn open(&self) -> usize {
        self.max - self.regular.available_permits()
    }

    fn warn_of_files(&mut self) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            self.warned_at = Some(Instant::now());
            let (open, limit) = (self.open(), self.files.limit);
            tracing::warn!(
                open,
                limit,
                "rejecting new connections: the limit on open files (ulimit -Hn) is nearly reached"
            );
        }
    }

    async fn take(&self, has_file: bool) -> std::io::Result<Slot> {
        let has_room = has_file && (self.open() < ASSURED_CONNECTIONS || !self.gauge.is_full());
        if has_room && let Ok(permit) = Arc::clone(&self.regular).try_acquire_owned() {
            return Ok(Slot { _permit: permit, surplus: None });
        }
        let permit = Arc::clone(&self.surplus).acquire_owned().await;
        Ok(Slot { _permit: permit.map_err(std::io::Error::other)?, surplus: Some(Surplus) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_full_process_keeps_only_the_assured_connections() {
        let full = Gauge { limit_bytes: 1_600, resident_bytes: || 1_500 };
        let (slots, mut taken) = (Slots::new(8_192, full, FileBudget { limit: usize::MAX }), Vec::new());
        for _ in 0..=ASSURED_CONNECTIONS {
            taken.push(slots.take(true).await.unwrap());
        }
        assert_eq!(taken.iter().position(|slot| slot.surplus.is_some()), Some(ASSURED_CONNECTIONS));
    }
}
