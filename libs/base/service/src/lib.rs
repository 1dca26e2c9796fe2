//! What all programs share: settings, logs, metrics, health, limits and a graceful stop.
//!
//! Every service is a library function `run(config, listener, shutdown)`, and its `main` only calls [`program::serve`].
//! So `dronedispatch`, the tests and the containers start the same code.
//!
//! - [`settings`]: each setting is an environment variable and a flag, checked at start. An error names the value and
//!   what was expected.
//! - [`auth`]: who sends a request, and what they may do. [`tls`]: certificates.
//! - [`bucket`]: a token bucket for rate limits.
//! - [`secrets`]: settings that can come from files and are never shown.
//! - [`origin_check`]: what a browser may do here on behalf of other pages (`HOSTS`).
//! - [`clock`]: wall-clock time, passed to the code that depends on it.
//! - [`files`]: the limit on open files, and private folders.
//! - [`logging`]: text or JSON lines on standard error.
//! - [`net`]: opens ports, with helpful errors.
//! - [`http`]: serving with limits, JSON in and out, errors as `{"detail": …}`.
//! - [`memory`]: how much memory a server may spend on its clients.
//! - [`tasks`]: named background loops, whose state `/ready` shows.
//! - [`metrics`]: a Prometheus registry per service, for `/metrics`.
//! - [`traces`]: sends spans to an OpenTelemetry collector.
//! - [`visible`](mod@visible): makes stored texts safe for a terminal. [`wrap`]: fits messages to its width.
//! - [`shutdown`]: one stop signal for all loops.
//! - [`program`]: the common `main`.

pub mod auth;
pub mod bucket;
pub mod file_budget;
pub mod files;
pub mod http;
pub mod memory;
pub mod metrics;
pub mod net;
pub mod origin_check;
mod own_names;
pub mod program;
pub mod shutdown;
pub mod tasks;
#[cfg(feature = "testing")]
pub mod testing;
pub mod traces;

pub use logging::visible;
pub use program::Running;
pub use settings::{secrets, wrap};
pub use shutdown::Shutdown;
pub use tasks::{Heartbeat, Tasks};
pub use {clock, logging, settings, tls};
