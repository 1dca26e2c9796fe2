//! Tools for operators. Each tool has settings (`Args`, for clap) and a `main` that returns the exit code.
//!
//! - [`doctor`]: finds problems and says what to do.
//! - [`city`]: sets, checks and shows the city.
//! - [`keys`]: API keys. [`audit`]: the audit log. [`certs`]: certificates for TLS between services.
//! - [`kv`]: the KV from the command line. [`backup`]: a whole installation to a file, and back.
//! - [`fleet`]: takes drones out of service, recalls them, and ends orders.
//! - [`ring`]: adds, removes and replaces nodes of the KV.
//! - [`slo`]: checks service level objectives. [`slo_watch`]: requests, errors and percentiles per interval.
//! - [`receive`]: a receiver of webhooks. [`webhooks`]: their destinations, messages, rules and subscriptions.
//! - [`workflow`]: checks, stores, starts and follows workflows.
//! - [`top`]: the main figures of the dashboard in a terminal. [`alerts`]: what is wrong now.
//! - `connection`: which installation a tool uses. [`gateway`]: the tools' client of its API.
//! - [`ports`]: where the services listen. [`compose`]: calls Compose. [`screen`]: output.

// Shared modules have helpers that only the omitted tools call. The full build reports code that is really unused.
#![cfg_attr(not(feature = "full"), allow(dead_code))]

pub mod alerts;
#[cfg(feature = "full")]
pub mod audit;
#[cfg(feature = "full")]
pub mod backup;
#[cfg(feature = "full")]
pub mod certs;
pub mod city;
pub mod compose;
mod connection;
#[cfg(feature = "full")]
pub mod doctor;
pub mod fleet;
pub mod gateway;
pub mod keys;
pub mod kv;
#[cfg(feature = "full")]
mod output;
#[cfg(feature = "full")]
mod paths;
#[cfg(feature = "full")]
mod pieces;
pub mod ports;
#[cfg(feature = "full")]
pub mod receive;
pub mod ring;
pub mod screen;
mod seconds;
mod secret;
pub mod shell;
#[cfg(feature = "full")]
pub mod slo;
#[cfg(feature = "full")]
pub mod slo_watch;
#[cfg(feature = "full")]
pub mod top;
pub mod watchdog;
#[cfg(feature = "full")]
pub mod webhooks;
#[cfg(feature = "full")]
pub mod workflow;

use std::future::Future;
use std::process::ExitCode;

use service::Shutdown;

/// Exit code of a tool that could not do its work, if the smaller codes have other meanings.
pub(crate) const COULD_NOT_RUN: u8 = 4;

/// Runs a tool until it ends by itself. The tool is informed of Ctrl-C.
///
/// # Errors
/// The tool's own, or if no runtime can be created.
pub(crate) fn run<Fut>(tool: impl FnOnce(Shutdown) -> Fut) -> anyhow::Result<u8>
where
    Fut: Future<Output = anyhow::Result<u8>>,
{
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let shutdown = Shutdown::new();
        shutdown.on_signals()?;
        tool(shutdown).await
    });
    // Otherwise the end of the program would wait for a thread that reads standard input.
    runtime.shutdown_background();
    result
}

/// The exit code of a tool. On an error, it prints the error and returns `failed`. A closed output pipe is not an
/// error: the reader has seen enough.
pub fn ended(result: anyhow::Result<u8>, failed: u8) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) if screen::is_closed(&error) => ExitCode::SUCCESS,
        Err(error) => {
            screen::complain(&format!("error: {error:#}"));
            ExitCode::from(failed)
        }
    }
}
