//! The request checks that kvfront and kvstore share, so that no condition is silently ignored.
//!
//! Each handler passes its [`Call`] to [`Checks`]. A condition or an expiry that the call would ignore rejects the request with 400. Any
//! other unknown name is a warning.

mod body;
mod checks;
mod limits;
mod preconditions;
mod set_back;
mod wrappers;

pub use body::{NoBody, QueryOrBody};
pub use checks::Checks;
pub use limits::Call;
pub use preconditions::{VERSION_AND_PRECONDITION, etag, precondition_failed};
pub use set_back::{SET_ASIDE_PATH, SetAside, SetBack};
pub use wrappers::CheckedJson;
