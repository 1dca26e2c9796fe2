//! Notices an outage of the KV, and reports it once, however many attempts fail.

use std::convert::Infallible;
use std::time::Duration;

use kv_client::{Kv, KvError};

use crate::screen;

/// Pause between two requests of [`probe`].
const PROBE_PAUSE: Duration = Duration::from_secs(2);

/// Runs beside a watch, so that the client leaves a kvfront that hangs. The stream alone shows that only after 25 s.
pub(super) async fn probe(kv: &Kv) -> Infallible {
    while kv.kvfronts() > 1 {
        tokio::time::sleep(PROBE_PAUSE).await;
        // The watch reports failures.
        let _ = kv.healthy().await;
    }
    std::future::pending().await
}

/// Whether the last attempt of a command that keeps trying has failed.
#[derive(Debug, Default)]
pub(super) struct Outage {
    is_reported: bool,
}

impl Outage {
    /// Notes a failed attempt.
    ///
    /// # Errors
    /// The same error, if trying again would not help.
    pub(super) fn endure(&mut self, label: &str, error: KvError) -> Result<(), KvError> {
        if !error.is_outage() {
            return Err(error);
        }
        self.report(&format!("{label}: {error}; trying again"));
        Ok(())
    }

    /// Prints the line, unless the previous attempt failed too.
    pub(super) fn report(&mut self, line: &str) {
        if !std::mem::replace(&mut self.is_reported, true) {
            screen::complain(line);
        }
    }

    /// Notes a successful attempt.
    pub(super) fn end(&mut self, label: &str) {
        if std::mem::take(&mut self.is_reported) {
            screen::complain(&format!("{label}: the KV responds again"));
        }
    }
}
