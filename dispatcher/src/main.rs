//! The `dispatcher` program.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve(service::settings::parse(), dispatcher::run_with_rabbit)
}
