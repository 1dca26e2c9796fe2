//! Room for a refill's promises on nodes whose memory is full.

use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::message::Request;

/// A prepare that only claims a record for the key, which a full node grants from room that no client can use up. The commit that follows
/// needs that record for its promise. No coordinator has this incarnation.
#[must_use]
pub const fn claim_room(time: HlcTime) -> Request {
    let incarnation = u64::MAX;
    Request::Prepare { ballot: Ballot { time, incarnation } }
}

/// Whether it is such a [claim](claim_room).
#[must_use]
pub fn claims_room(request: &Request) -> bool {
    *request == claim_room(request.newest())
}
