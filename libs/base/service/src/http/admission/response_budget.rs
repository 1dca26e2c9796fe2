//! Reserves a response part by part, before it is built.

use std::sync::Arc;

use parking_lot::Mutex;

use super::ticket::{SMALL_BODY_BYTES, Ticket};

/// A part of a response does not fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the response has no room for this value within the memory limit (SERVICE_MEMORY); retry only this operation")]
pub struct ResponseFull;

/// The memory of a response whose size the request does not show, such as that of a batch. The default has no limit.
#[derive(Debug, Default)]
pub struct ResponseBudget {
    ticket: Option<Arc<Ticket>>,
    parts: Mutex<Parts>,
}

#[derive(Debug, Default)]
struct Parts {
    bytes: usize,
    is_full: bool,
}

impl ResponseBudget {
    pub(super) fn new(ticket: Option<Arc<Ticket>>) -> Self {
        let parts = Mutex::default();
        Self { ticket, parts }
    }

    /// Reserves a part until the response is sent. The first one may have any size, so that retries of the rest make progress.
    ///
    /// # Errors
    /// The part does not fit, and the caller must drop it.
    pub fn reserve(&self, bytes: usize) -> Result<(), ResponseFull> {
        let Some(ticket) = &self.ticket else { return Ok(()) };
        let mut parts = self.parts.lock();
        let total = parts.bytes.saturating_add(bytes);
        let is_allowed = parts.bytes == 0 || total <= ticket.response.max_bytes();
        if total > SMALL_BODY_BYTES && !(is_allowed && ticket.response.grow_to(total)) {
            parts.is_full = true;
            return Err(ResponseFull);
        }
        parts.bytes = total;
        Ok(())
    }

    /// Checks whether further parts are worth fetching.
    ///
    /// # Errors
    /// A part has been rejected.
    pub fn check(&self) -> Result<(), ResponseFull> {
        let parts = self.parts.lock();
        if parts.is_full { Err(ResponseFull) } else { Ok(()) }
    }
}
