//! The order generator as a program of its own.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    service::program::work(service::settings::parse(), ordergen::run_and_report)
}
