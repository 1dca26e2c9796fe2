//! Node identity: a node's name, and the id of its cluster.
//!
//! A quorum is only a quorum if each address leads to the node that the coordinator means. Otherwise one node counts twice, or a healthy
//! node looks like a lost disk and is [refilled](crate::membership). Two rules prevent that:
//!
//! 1. A coordinator uses an address only after it has [identified](identify) the node there. A node without an [`Identity`] gets one then.
//! 2. Each request names the identity that it is meant for, and any other node [rejects](check_addressee) it.
//!
//! Identities travel in HTTP headers, so a node checks them before it decodes a message.

mod assignment;
mod id;
mod report;
mod survey;
#[cfg(test)]
mod tests;

pub use self::assignment::Assignment;
pub use self::id::{ClusterId, Identity, ParseError};
pub use self::report::{IdentityReport, ProcessId};
pub use self::survey::{Mismatch, Reached, Survey, Verdict, identify};
use crate::mutants::IdentityMutant;

/// In a request: the [`Identity`] that it is meant for. In the response to a ring call: the node's own.
pub const IDENTITY_HEADER: &str = "kv-identity";

/// Whether a node with the identity `own` serves a request for `addressee`.
///
/// # Errors
/// The way in which the node's identity differs.
pub fn check_addressee(own: Option<&Identity>, addressee: &Identity) -> Result<(), Mismatch> {
    let own = own.ok_or(Mismatch::Unnamed)?;
    if is_for_other_cluster(own, addressee) {
        return Err(Mismatch::OtherCluster(Some(own.clone())));
    }
    if is_for_other_node(own, addressee) {
        return Err(own.name.clone().map_or(Mismatch::Unnamed, Mismatch::OtherNode));
    }
    Ok(())
}

/// Rule: a node serves only requests that name its own cluster. Otherwise a wrong address would mix the data of two clusters.
fn is_for_other_cluster(own: &Identity, addressee: &Identity) -> bool {
    own.cluster != addressee.cluster && !IdentityMutant::AnyClusterServed.is_active()
}

/// Rule: a node serves only requests that are addressed to its own name. Otherwise a node that two addresses lead to would count twice in a
/// quorum.
fn is_for_other_node(own: &Identity, addressee: &Identity) -> bool {
    own.name != addressee.name && !IdentityMutant::AnyNameServed.is_active()
}
