//! Gives mimalloc to each program that names this crate: `use allocator as _;`
//!
//! Our programs make many small, short-lived allocations, mostly for JSON, which are slower with the C library's allocator.

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Makes the allocator return free memory at once, instead of after some seconds in which it can take as much again as the live data.
///
/// A value that the user gave in `MIMALLOC_PURGE_DELAY` stays.
pub fn return_memory_at_once() {
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    }
}
