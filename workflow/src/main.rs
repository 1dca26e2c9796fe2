//! The workflow service as a separate program.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve(service::settings::parse(), workflow::run)
}
