//! The `kvstore` program: one node of the KV cluster.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    // Disable transparent huge pages. One live record keeps a whole huge page resident, so memory would stay at its peak after many
    // deletes. If the call fails, the only cost is memory.
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);
    service::program::serve(kvstore::run)
}
