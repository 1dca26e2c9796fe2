//! Gives mimalloc to each program that names this crate: `use allocator as _;`
//!
//! Its code is compiled here, and not in the programs, because release builds do not optimise those.

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Disables transparent huge pages for this process and its children, for programs that hold a kvstore's records.
///
/// One live record keeps a whole huge page resident, so memory would stay at its peak after many deletes.
pub fn disable_huge_pages() {
    // If the call fails, the only cost is memory.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);
}
