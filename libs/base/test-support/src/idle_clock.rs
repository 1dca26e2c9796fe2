//! A clock for tests of time limits over real sockets.

use std::time::{Duration, Instant};

const STEP: Duration = Duration::from_millis(1);

/// The most real time that the clock makes up for after a delay.
const CATCH_UP_MAX: Duration = Duration::from_millis(20);

/// Makes tokio's clock count only the time in which all tasks wait, so that the machine's speed and load do not show in it.
///
/// The test, its clients and its servers must share one single-threaded runtime. A clock that is merely paused would jump to the
/// next timeout while a response is in a socket. This one moves in small steps, at the pace of real time or slower.
pub fn start() {
    tokio::time::pause();
    tokio::spawn(async {
        let mut due = Instant::now();
        loop {
            let before = tokio::time::Instant::now();
            tokio::time::sleep(STEP).await;
            let now = Instant::now();
            due = (due + before.elapsed()).max(now - CATCH_UP_MAX);
            std::thread::sleep(due.saturating_duration_since(now));
        }
    });
}
