//! The `kvfront` program.

use std::process::ExitCode;

use service::settings::{SettingError, exit_with};

fn main() -> ExitCode {
    // Most of a watcher's connection buffers is never written. Huge pages would keep it resident nevertheless.
    allocator::disable_huge_pages();
    service::program::serve(|config, listener, shutdown| async {
        let result = kvfront::run(config, listener, shutdown).await;
        // Whether `RF` fits is known only after the nodes were contacted. It ends the program like any other wrong setting.
        result.map_err(|error| match error.downcast::<SettingError>() {
            Ok(setting) => exit_with(&setting.to_string()),
            Err(other) => other,
        })
    })
}
