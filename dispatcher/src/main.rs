//! The `dispatcher` program.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    service::program::serve(service::settings::parse(), dispatcher::run_with_rabbit)
}
