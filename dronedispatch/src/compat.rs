//! Keeps code compiling that was written against a release. `tests/program/released_api.rs` holds it.

use std::sync::Arc;

use crate::chaos::control::Switches;
use crate::chaos::switch::Switch;

/// Lets `Control::serve` take a plain list of switches.
#[doc(hidden)]
impl From<Arc<Vec<Arc<Switch>>>> for Switches {
    fn from(fixed: Arc<Vec<Arc<Switch>>>) -> Self {
        Self { fixed: Arc::unwrap_or_clone(fixed), growth: None }
    }
}
