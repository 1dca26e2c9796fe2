//! The gateway as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    service::program::serve(service::settings::parse(), gateway::run_with_rabbit)
}
