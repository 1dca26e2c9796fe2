//! The calling process's disk and memory, for a program's hooks. File operations return at once, and their caller then waits for their
//! virtual time.

use std::time::Instant;

use crate::kernel::kernel;

const DISK_BYTES: u64 = 1 << 40;

/// When the reads that the caller has just made end.
pub fn reads_end() -> Instant {
    Instant::now() + kernel(|kernel| std::mem::take(&mut kernel.turn.disk_time))
}

/// When all of the process's writes so far end.
pub fn writes_end() -> Instant {
    let left = kernel(|kernel| {
        let (now, added) = (kernel.network.now, std::mem::take(&mut kernel.turn.disk_time));
        let end = &mut kernel.process().writes_end;
        *end = now.max(*end) + added;
        *end - now
    });
    Instant::now() + left
}

/// The total and the free bytes.
pub fn volume() -> (u64, u64) {
    (DISK_BYTES, DISK_BYTES)
}

pub fn memory_bytes() -> u64 {
    kernel(|kernel| kernel.hardware().memory_bytes)
}
