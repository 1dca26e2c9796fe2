//! One stop signal for all loops of a service. A child signal can be given without stopping its parent.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// Asks a service and all its loops to stop. Clones share the signal.
#[derive(Debug, Clone, Default)]
pub struct Shutdown(CancellationToken);

impl Shutdown {
    /// Creates a signal that was not given yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Gives the signal to all clones and children. A second call does nothing.
    pub fn stop(&self) {
        self.0.cancel();
    }

    /// Creates a child signal, which is also given when this one is.
    #[must_use]
    pub fn child(&self) -> Self {
        Self(self.0.child_token())
    }

    /// Whether the signal was given.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits for the signal. Cancel safe.
    pub async fn stopped(&self) {
        self.0.cancelled().await;
    }

    /// Waits for `pause` or the signal, whichever comes first. Returns true after the full pause. Every periodic loop
    /// uses this.
    pub async fn sleep(&self, pause: Duration) -> bool {
        tokio::select! {
            () = self.0.cancelled() => false,
            () = tokio::time::sleep(pause) => true,
        }
    }

    /// The token behind the signal, for libraries that take one.
    #[must_use]
    pub fn token(&self) -> CancellationToken {
        self.0.clone()
    }

    /// Gives the signal on SIGINT or SIGTERM, and ignores SIGUSR1. Must be called once, inside a runtime.
    ///
    /// # Errors
    /// When the process cannot install signal handlers.
    pub fn on_signals(&self) -> std::io::Result<()> {
        use tokio::signal::unix::{SignalKind, signal};
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        // Log rotation sends it so that files are reopened, and we have none. tokio never removes a handler.
        drop(signal(SignalKind::user_defined1())?);
        let shutdown = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            shutdown.stop();
        });
        Ok(())
    }
}
