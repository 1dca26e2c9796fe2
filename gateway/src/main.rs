//! The gateway as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve(service::settings::parse(), gateway::run_with_rabbit)
}
