//! The `dispatcher` program.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve::<dispatcher::Config, _, _>(dispatcher::run_with_rabbit)
}
