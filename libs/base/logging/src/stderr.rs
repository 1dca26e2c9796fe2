//! The queued standard error of our own programs.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::sync::{Arc, OnceLock};

use settings::{CommonArgs, SettingError};

use crate::queue::Queue;

static STDERR: OnceLock<Arc<Queue>> = OnceLock::new();

/// Like [`crate::init`], but neither a log line nor a panic blocks on `stderr`. Call [`flush`] before the process ends.
///
/// # Errors
/// `LOG` is not a valid filter.
pub fn init_queued(args: &CommonArgs, stderr: Box<dyn Write + Send>) -> Result<(), SettingError> {
    let Ok(queue) = Queue::start(stderr) else {
        return crate::init(args);
    };
    std::panic::set_hook(Box::new(|panic| {
        let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
        print(&format!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>")));
        if backtrace.status() == BacktraceStatus::Captured {
            print(&backtrace.to_string());
        }
    }));
    crate::init_to(args, Arc::clone(STDERR.get_or_init(|| queue)))
}

/// Prints a line on standard error, whatever the log level.
pub fn print(message: &str) {
    match STDERR.get() {
        Some(queue) => queue.print(message),
        // `eprintln!` would panic on a closed pipe.
        None => drop(writeln!(io::stderr(), "{message}")),
    }
}

/// Waits for a bounded time until all lines are written.
pub fn flush() {
    if let Some(queue) = STDERR.get() {
        queue.forget_stall();
        queue.wait_until_empty();
    }
}

/// The lines that did not fit the queue, or could not be written.
pub fn dropped_lines() -> u64 {
    STDERR.get().map_or(0, |queue| queue.dropped())
}
