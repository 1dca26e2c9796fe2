//! Paths and names of earlier releases, so that programs written against them keep compiling.

#[doc(hidden)]
pub mod hints {
    pub use crate::notifications::{Notifications as Hints, *};
}
