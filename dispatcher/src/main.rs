//! The `dispatcher` program.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    service::program::serve(service::settings::parse(), dispatcher::run_with_rabbit)
}
