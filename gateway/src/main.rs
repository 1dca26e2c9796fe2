//! The gateway as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    service::program::serve(service::settings::parse(), gateway::run_with_rabbit)
}
