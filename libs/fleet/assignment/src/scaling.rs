//! Good first prices for a problem about which nothing is known yet: an auction with ε-scaling.
//!
//! Searches alone would find the optimum from any prices, but far from it every path is long. An auction with a large ε soon brings all prices near their
//! final values, and auctions with smaller ε, each starting from the last prices, improve them (Bertsekas, *The auction algorithm: a distributed relaxation
//! method for the assignment problem*, 1988). Vertices may stay unmatched here. One that an early auction priced too high, and that nobody wants, bids for
//! partners itself: the combined forward and reverse auction of Bertsekas, Castañón and Tsaknakis (*Reverse auction and the solution of inequality
//! constrained assignment problems*, 1993).
//!
//! The result is an estimate. Reduced costs are never negative, and only tight matches are kept, so bids and searches then finish it exactly with little
//! work.

use crate::bidding::bid;
use crate::graph::{FAR, NONE, Side};
use crate::limit::{LimitReached, Meter};

/// The first ε is the greatest possible gain divided by this.
const FIRST_PART: i64 = 8;

/// Each ε is the one before divided by this.
const FACTOR: i64 = 5;

/// The last ε is about the typical difference between a row's candidates divided by this. Measured: with a smaller one auctions
/// scan more edges than the searches saved.
const LAST_PART: i64 = 64;

/// Most bids per bidder and auction; a tenth of this is usually enough. A longer auction means that many bidders compete for few partners,
/// which searches resolve faster.
const BIDS_EACH: usize = 100;

/// How much costs differ.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spread {
    /// The most that matching a row can save.
    pub(crate) most: i64,
    /// Between the best and the worst candidate of a row, on the average.
    pub(crate) typical: i64,
}

/// Finds prices from a dual-feasible state; the new one is dual-feasible too, also when stopped.
pub(crate) fn scale(
    near: &mut Side,
    far: &mut Side,
    spread: Spread,
    meter: &mut Meter<'_>,
) -> Result<(), LimitReached> {
    let mut epsilon = spread.most / FIRST_PART;
    let last = (spread.typical / LAST_PART).max(1);
    let mut outcome = Ok(());
    while epsilon >= last && outcome.is_ok() {
        outcome = bid(near, far, epsilon, BIDS_EACH, meter).and_then(|()| bid(far, near, epsilon, BIDS_EACH, meter));
        epsilon /= FACTOR;
        let is_over = epsilon < last || outcome.is_err();
        let slack = if is_over { 0 } else { epsilon };
        tighten(near, far, slack, meter);
        tighten(far, near, slack, meter);
    }
    outcome
}

/// Lowers the potentials of `near` as far as edges allow, and unmatches pairs whose reduced cost is still above `slack`.
fn tighten(near: &mut Side, far: &mut Side, slack: i64, meter: &mut Meter<'_>) {
    for number in near.numbers() {
        let vertex = near.vertex(number);
        let mate = vertex.mate;
        if mate == NONE && !vertex.is_active() {
            continue;
        }
        let (mut value, mut mate_offer) = (-vertex.floor, FAR);
        let mut scanned = 1;
        for edge in near.edges(number) {
            if edge.number() > value && (mate == NONE || mate_offer != FAR) {
                break;
            }
            scanned += 1;
            let offer = edge.number() + far.vertex(edge.vertex()).above_floor();
            value = value.min(offer);
            if edge.vertex() == mate {
                mate_offer = offer;
            }
        }
        meter.spend(scanned);
        let vertex = near.vertex_mut(number);
        vertex.potential = -value;
        if mate != NONE && mate_offer - value > slack {
            vertex.mate = NONE;
            far.vertex_mut(mate).mate = NONE;
        }
    }
}
