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

/// Makes the allocator return free memory at once, instead of after a second in which it can take as much again as the live data.
///
/// mimalloc reads this option before `main`, and has no safe way to set it later, so the program replaces itself. Call it early in `main`.
#[cfg(unix)]
pub fn return_memory_at_once() {
    use std::os::unix::process::CommandExt as _;
    use std::process::Command;

    const OPTION: &str = "MIMALLOC_PURGE_DELAY";
    let mut args = std::env::args_os();
    if let (None, Ok(program), Some(name)) = (std::env::var_os(OPTION), std::env::current_exe(), args.next()) {
        // If this fails, the only cost is memory.
        drop(Command::new(program).arg0(name).args(args).env(OPTION, "0").exec());
    }
}
