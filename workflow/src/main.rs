//! The workflow service as a separate program.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    service::program::serve(service::settings::parse(), workflow::run)
}
