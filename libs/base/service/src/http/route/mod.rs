//! One route: its method, path, right and handler, and what the OpenAPI document says about it.
//!
//! The schemas of body, parameters and response follow from the handler's signature, through [`Input`] and [`Output`].
//! The methods of [`Route`] add the rest. [`Routes::group`](super::Routes::group) puts routes into a server's table.

mod boxed;
mod builder;
pub(super) mod common;
mod signature;
pub(super) mod spec;

pub(super) use boxed::Boxed;
pub use builder::Route;
pub use common::{document, health, metrics, ready};
pub use signature::Signature;
pub(super) use signature::undescribed;
pub use signature::{Accepted, Created, Input, Output, delete, get, patch, post, put};
