//! The paths that earlier releases exported.

pub use crate::model::response as answers;

#[doc(hidden)]
pub mod front {
    pub use crate::coordinator::{Front, NotStarted};
    pub use crate::model::command::{ClientRequest, KeyCommand};
}

#[doc(hidden)]
pub mod fronts {
    pub use crate::coordinator::Fronts;
}
