//! The `kvstore` program: one node of the KV cluster.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve(kvstore::run)
}
