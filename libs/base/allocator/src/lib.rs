//! Gives mimalloc to each program that names this crate: `use allocator as _;`
//!
//! Our programs make many small, short-lived allocations, mostly for JSON, which are slower with the C library's allocator.

use std::thread;
use std::time::Duration;

use mimalloc::MiMalloc;

/// Half of the time for which mimalloc keeps free memory in case it is needed again.
const RETURN_EVERY: Duration = Duration::from_secs(2);

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Starts a thread that returns free memory to the system. Call it in each program that runs for long.
///
/// mimalloc does that only while it is used heavily, so a server that falls idle after a burst would stay at its peak.
pub fn return_memory_when_idle() {
    let return_memory = || {
        loop {
            thread::sleep(RETURN_EVERY);
            mimalloc::collect(false);
        }
    };
    // Without the thread, the only cost is memory.
    drop(thread::Builder::new().name("allocator".to_owned()).spawn(return_memory));
}

/// Makes the allocator return free memory at once, instead of after some seconds in which it can take as much again as the live data.
///
/// A value that the user gave in `MIMALLOC_PURGE_DELAY` stays.
pub fn return_memory_at_once() {
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    }
}
