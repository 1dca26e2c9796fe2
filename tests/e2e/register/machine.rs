//! How busy the machine is, so that promised times can also be checked on one that has other work.

use std::fs::File;
use std::hint::black_box;
use std::io::{Seek, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::record::micros;

/// A timer counts as punctual if it is late by at most this.
const TIMER_MARGIN: Duration = Duration::from_millis(2);
/// A disk that takes up to this long for a sync counts as slow, but healthy.
const SYNC_MARGIN: Duration = Duration::from_millis(50);
/// Additions that take about [`USUAL`] in a debug build on an idle core of an EPYC server, where the promised times hold.
const ADDITIONS: u64 = 100_000;
const USUAL: Duration = Duration::from_millis(1);

/// Measurements of the test's own timers, syncs and computing.
#[derive(Debug)]
pub(super) struct MachineLoad {
    /// How late timers and syncs were in total.
    late_us: AtomicU64,
    computed: AtomicU64,
    computing_us: AtomicU64,
    /// A file beside the nodes' databases.
    file: Arc<File>,
}

impl MachineLoad {
    pub(super) fn new() -> Self {
        Self {
            late_us: AtomicU64::new(0),
            computed: AtomicU64::new(0),
            computing_us: AtomicU64::new(0),
            file: Arc::new(tempfile::tempfile().expect("a file in the folder for temporary ones")),
        }
    }

    /// Forgets what was measured.
    pub(super) fn reset(&self) {
        for number in [&self.late_us, &self.computed, &self.computing_us] {
            number.store(0, Ordering::Relaxed);
        }
    }

    /// Sleeps, and measures the machine.
    pub(super) async fn sleep(&self, duration: Duration) {
        let asleep = Instant::now();
        tokio::time::sleep(duration).await;
        let late = asleep.elapsed().saturating_sub(duration + TIMER_MARGIN);
        let disk_late = self.sync().await.saturating_sub(SYNC_MARGIN);
        self.late_us.fetch_add(micros(late + disk_late), Ordering::Relaxed);
        let begun = Instant::now();
        black_box((0..black_box(ADDITIONS)).fold(0_u64, |sum, number| sum.wrapping_add(black_box(number))));
        self.computing_us.fetch_add(micros(begun.elapsed()), Ordering::Relaxed);
        self.computed.fetch_add(1, Ordering::Relaxed);
    }

    /// Measures how long a sync takes. Nodes acknowledge a change only after a sync, so no client gets a response while the disk hangs.
    async fn sync(&self) -> Duration {
        let (begun, mut file) = (Instant::now(), Arc::clone(&self.file));
        let sync = move || file.rewind().and_then(|()| file.write_all(b"kept?")).and_then(|()| file.sync_data());
        let synced = tokio::task::spawn_blocking(sync).await;
        synced.expect("it does not panic").expect("the disk has room for a few bytes");
        begun.elapsed()
    }

    /// How long something may take on this machine that otherwise takes at most `promised`.
    pub(super) fn scaled_limit(&self, promised: Duration) -> Duration {
        let usual_us = micros(USUAL) * self.computed.load(Ordering::Relaxed);
        #[expect(clippy::cast_precision_loss, reason = "a ratio")]
        let slowness = self.computing_us.load(Ordering::Relaxed) as f64 / usual_us.max(1) as f64;
        let late = Duration::from_micros(self.late_us.load(Ordering::Relaxed));
        promised.mul_f64(slowness.max(1.0)) + late
    }
}
