//! The simulated fleet as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    service::program::serve(service::settings::parse(), drone_sim::run_with_rabbit)
}
