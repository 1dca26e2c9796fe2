//! The `kvstore` program: one node of the KV cluster.

use std::process::ExitCode;

fn main() -> ExitCode {
    let config: kvstore::Config = service::settings::parse();
    service::memory::set_limit(config.door.service_memory);
    if service::memory::is_small() {
        allocator::return_memory_at_once();
    }
    allocator::return_memory_when_idle();
    service::program::serve(config, kvstore::run)
}
