//! The sizes of caches and buffers in a process with little memory.

use super::process::hard_limit_bytes;

/// The memory in which the full sizes of a server's caches and buffers fit.
const FULL_SIZES_AT_MIB: usize = 256;

/// Whether this process has less memory than that.
#[must_use]
pub fn is_small() -> bool {
    hard_limit_bytes() >> 20 < FULL_SIZES_AT_MIB
}

/// The size of a cache or buffer in this process: `full_bytes`, or proportionally less below 256 MiB of memory.
#[must_use]
pub fn scaled(full_bytes: usize) -> usize {
    scaled_to(hard_limit_bytes(), full_bytes)
}

/// Like [`scaled`], for a given limit.
#[must_use]
pub fn scaled_to(limit_bytes: usize, full_bytes: usize) -> usize {
    full_bytes / FULL_SIZES_AT_MIB * FULL_SIZES_AT_MIB.min(limit_bytes >> 20)
}
