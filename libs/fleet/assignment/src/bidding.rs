//! A cheap start: active vertices of one side (*near*) bid for their best partners on the other (*far*).
//!
//! This is the auction of Bertsekas (*A distributed algorithm for the assignment problem*, 1979). A bidder takes its best partner and raises that partner's
//! potential until its own second choice, or staying unmatched, is better by `epsilon`. The vertex that loses the partner bids next. With `epsilon` 0 no bid
//! is too high, which is the augmenting row reduction of Jonker and Volgenant (1987). Bidding may stop at any point, because every state in between is
//! as valid as the last.

use std::collections::VecDeque;

use crate::graph::{NONE, Side};
use crate::limit::{LimitReached, Meter};

/// Lets the active vertices of `near` bid, on average at most `bids_each` times each. Reduced costs stay non-negative, and those of matched
/// edges stay at most `epsilon` if they were before. Both also hold if the limit stops the bidding.
pub(crate) fn bid(
    near: &mut Side,
    far: &mut Side,
    epsilon: i64,
    bids_each: usize,
    meter: &mut Meter<'_>,
) -> Result<(), LimitReached> {
    let mut bidders: VecDeque<u32> = near.numbers().filter(|&vertex| near.vertex(vertex).is_active()).collect();
    let mut bids = bidders.len().saturating_mul(bids_each);
    while let Some(bidder) = bidders.pop_front() {
        if bids == 0 {
            break;
        }
        bids -= 1;
        let unmatched = -near.vertex(bidder).floor;
        let (mut best, mut best_at) = (unmatched, NONE);
        let (mut second, mut second_at) = (unmatched, NONE);
        let mut scanned = 1;
        for edge in near.edges(bidder) {
            if edge.number() >= second {
                break;
            }
            scanned += 1;
            let offer = edge.number() + far.vertex(edge.vertex()).above_floor();
            if offer < best {
                (second, second_at) = (best, best_at);
                (best, best_at) = (offer, edge.vertex());
            } else if offer < second {
                (second, second_at) = (offer, edge.vertex());
            }
        }
        meter.add(scanned)?;
        near.vertex_mut(bidder).potential = -second;
        if best_at == NONE {
            continue; // nothing is better than staying unmatched: it lies at its floor now
        }
        let mut wanted = best_at;
        if epsilon == 0 && best == second && far.vertex(wanted).mate != NONE {
            // Taking this partner would only displace another bidder. On a tie, take the second choice if it is free; otherwise stay
            // unmatched.
            if second_at == NONE || far.vertex(second_at).mate != NONE {
                continue;
            }
            wanted = second_at;
        }
        let target = far.vertex_mut(wanted);
        if wanted == best_at {
            target.potential += second - best + epsilon;
        }
        let loser = std::mem::replace(&mut target.mate, bidder);
        near.vertex_mut(bidder).mate = wanted;
        if loser != NONE {
            near.vertex_mut(loser).mate = NONE;
            if near.vertex(loser).is_active() {
                bidders.push_back(loser);
            }
        }
    }
    Ok(())
}
