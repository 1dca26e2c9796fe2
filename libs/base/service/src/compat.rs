//! Paths and names of earlier releases, so that programs written against them keep compiling.

#[doc(hidden)]
pub use mimalloc::MiMalloc as Allocator;

#[doc(hidden)]
pub mod door {
    pub use crate::origin_check::{OriginCheck as Door, *};
}
