//! The `kvfront` program.

use std::cell::Cell;
use std::process::ExitCode;

use service::settings::SettingError;

/// The exit code for an invalid setting.
const USAGE: u8 = 2;

fn main() -> ExitCode {
    allocator::return_memory_when_idle();
    let is_setting = Cell::new(false);
    let code =
        service::program::serve(service::settings::parse(), |config: kvfront::Config, listener, shutdown| async {
            let result = kvfront::run(config, listener, shutdown).await;
            // Whether `RF` fits is known only after the nodes were contacted. It ends the program like any other wrong setting.
            result.inspect_err(|error| is_setting.set(error.is::<SettingError>()))
        });
    if is_setting.get() { USAGE.into() } else { code }
}
