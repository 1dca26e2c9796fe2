//! The simulated fleet as a separate program, with RabbitMQ as its bus.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::disable_huge_pages();
    service::program::serve::<drone_sim::Config, _, _>(drone_sim::run_with_rabbit)
}
