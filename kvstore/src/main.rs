//! The `kvstore` program: one node of the KV cluster.

use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    let config: kvstore::Config = service::settings::parse();
    service::memory::set_limit(config.door.service_memory);
    // The allocator's option takes a restart, after which a secret in a pipe could not be read again.
    let can_restart = std::env::var_os("SECRET_FILE").is_none_or(|path| path.is_empty() || Path::new(&path).is_file());
    if service::memory::is_small() && can_restart {
        allocator::return_memory_at_once();
    }
    allocator::disable_huge_pages();
    service::program::serve(config, kvstore::run)
}
