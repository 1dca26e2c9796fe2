//! Identity checks: each URL must lead to the expected node of this cluster. Otherwise a node could count twice in a quorum, or receive
//! another cluster's writes. `background::discovery` polls the nodes, and [`register::identity`] has the rules.

pub(super) mod cluster;
mod gate;
mod new_node;
pub(super) mod state;
mod url_conflict;
