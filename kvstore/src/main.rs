//! The `kvstore` program: one node of the KV cluster.

use std::process::ExitCode;

fn main() -> ExitCode {
    if service::memory::is_small() {
        allocator::return_memory_at_once();
    }
    allocator::disable_huge_pages();
    service::program::serve(kvstore::run)
}
