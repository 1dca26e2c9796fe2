//! A value that is built from files, and built again when they change. Bad files leave the last good value in place.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::pem::{FileError, PemFile};

/// Minimum time between two reads of the files.
pub const RELOAD_EVERY: Duration = Duration::from_secs(1);

pub(crate) struct Reloading<T> {
    files: Vec<PemFile>,
    build: Box<dyn Fn() -> Result<T, FileError> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    error: Option<FileError>,
    /// Contents are compared, because copies and links can preserve a file's modification time.
    contents: Vec<Result<Vec<u8>, FileError>>,
    read_at: Instant,
}

impl<T> Reloading<T> {
    pub(crate) fn new(
        files: Vec<PemFile>,
        build: impl Fn() -> Result<T, FileError> + Send + Sync + 'static,
    ) -> Result<Self, FileError> {
        let state = Mutex::new(State {
            contents: files.iter().map(PemFile::bytes).collect(),
            value: Arc::new(build()?),
            error: None,
            read_at: Instant::now(),
        });
        let build = Box::new(build);
        Ok(Self { files, build, state })
    }

    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.refreshed().value)
    }

    /// The error that keeps the current files from being loaded, if any.
    pub(crate) fn error(&self) -> Option<FileError> {
        self.refreshed().error.clone()
    }

    fn refreshed(&self) -> MutexGuard<'_, State<T>> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.read_at.elapsed() < RELOAD_EVERY {
            return state;
        }
        state.read_at = Instant::now();
        let contents: Vec<_> = self.files.iter().map(PemFile::bytes).collect();
        if contents != state.contents {
            state.contents = contents;
            state.error = (self.build)().map(|value| state.value = Arc::new(value)).err();
            match &state.error {
                None => tracing::info!("certificates were read again"),
                Some(error) => tracing::warn!(%error, "the last good certificates stay in use"),
            }
        }
        state
    }
}

impl<T> fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.files).finish()
    }
}
