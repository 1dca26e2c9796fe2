//! The distributor as a separate program.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    service::program::serve(service::settings::parse(), distributor::run)
}
