//! Rate limits on the injected clock, for periodic work and for repeated warnings.

use std::collections::HashMap;

use crate::limits::{COMPLAIN_EVERY_SEC, COMPLAINTS_MAX};

/// Tells when something periodic is due on the injected clock. A clock that jumps back makes it due at once.
#[derive(Debug, Default)]
pub(crate) struct Timer {
    last: Option<f64>,
}

impl Timer {
    pub(crate) fn is_due(&self, now: f64, every_sec: f64) -> bool {
        self.last.is_none_or(|last| now < last || now - last >= every_sec)
    }

    pub(crate) fn done(&mut self, now: f64) {
        self.last = Some(now);
    }

    pub(crate) fn force(&mut self) {
        self.last = None;
    }

    /// Whether it is due regardless of the time: at first, and after [`Self::force`].
    pub(crate) fn is_forced(&self) -> bool {
        self.last.is_none()
    }
}

/// Limits how often the same warning is logged.
#[derive(Debug, Default)]
pub(crate) struct LogLimiter {
    last: HashMap<String, f64>,
}

impl LogLimiter {
    pub(crate) fn allows(&mut self, about: &str, now: f64) -> bool {
        if self.last.get(about).is_some_and(|last| (0.0..COMPLAIN_EVERY_SEC).contains(&(now - last))) {
            return false;
        }
        if self.last.len() >= COMPLAINTS_MAX {
            self.last.clear();
        }
        self.last.insert(about.to_owned(), now);
        true
    }
}
