//! Gives mimalloc to each program that names this crate: `use allocator as _;`
//!
//! Our programs make many small, short-lived allocations, mostly for JSON, which are slower with the C library's allocator.

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Disables transparent huge pages for this process and its children.
///
/// One live object keeps a whole huge page resident, so an idle program would take several times its data, and stay at its peak.
pub fn disable_huge_pages() {
    // If the call fails, the only cost is memory.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);
}
