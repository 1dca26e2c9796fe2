//! The simulated fleet as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

use allocator as _;

fn main() -> ExitCode {
    service::program::serve(service::settings::parse(), drone_sim::run_with_rabbit)
}
