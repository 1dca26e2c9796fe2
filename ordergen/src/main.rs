//! The order generator as a program of its own.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    service::program::work(service::settings::parse(), ordergen::run_and_report)
}
