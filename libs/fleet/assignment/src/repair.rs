//! Makes a state valid again after the problem has changed, and keeps as many matches as it can.
//!
//! A state is *dual-feasible* if no reduced cost is negative, matched edges have reduced cost 0, and no potential is below its floor. Only candidates that are new
//! or became cheaper break the first condition. Such an edge can be mended at either end: lower the row's value, or raise the column's price. Either may
//! cost that vertex its match. A drone that has moved breaks edges of many rows, an order with new candidates breaks edges to many columns. So each edge is
//! mended at the end with more broken edges, which leaves few vertices to search for.

use crate::graph::{FAR, NONE, Packed, Side, Vertex};
use crate::limit::Meter;

/// What has happened to a row since it was last dual-feasible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowState {
    /// Nothing.
    Feasible,
    /// It has other candidates or another unserved cost.
    Changed,
    /// It is new: its value means nothing yet.
    New,
}

/// The initial potentials of a cold start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// Prices start at 0, and searches start from rows.
    Rows,
    /// Values start at the unserved cost, and searches start from columns.
    Columns,
}

/// Makes the state dual-feasible.
pub(crate) fn repair(
    rows: &mut Side,
    columns: &mut Side,
    states: &mut [RowState],
    start: Start,
    meter: &mut Meter<'_>,
) {
    let mut changed: Vec<u32> = rows.numbers().filter(|&row| states[row as usize] != RowState::Feasible).collect();
    if start == Start::Columns {
        for &row in &changed {
            for edge in rows.edges(row) {
                let column = columns.vertex_mut(edge.vertex());
                column.potential = column.potential.max(-rows.vertex(row).potential - edge.number());
            }
        }
    } else {
        restore_feasibility(rows, columns, states, &mut changed);
    }
    for row in changed {
        states[row as usize] = RowState::Feasible;
        meter.spend(rows.edges(row).len() + 1);
        settle(rows, columns, row);
    }
}

/// Raises the prices of those columns where more edges are broken than at the rows, and adds their rows to the changed ones.
fn restore_feasibility(rows: &Side, columns: &mut Side, states: &mut [RowState], changed: &mut Vec<u32>) {
    let mut broken: Vec<(u32, Packed)> = Vec::new();
    let mut at_row = vec![0_u32; rows.vertices.len()];
    let mut at_column = vec![0_u32; columns.vertices.len()];
    // A new row has no value that could be kept.
    for &row in changed.iter().filter(|&&row| states[row as usize] == RowState::Changed) {
        let vertex = rows.vertex(row);
        for edge in rows.edges(row) {
            if edge.number() + vertex.potential >= 0 {
                break; // sorted, and prices are not negative
            }
            let column = columns.vertex(edge.vertex());
            // The edge to the mate does not count: the row's value falls with its cost, and no match is lost.
            if edge.number() + vertex.potential + column.potential < 0 && edge.vertex() != vertex.mate {
                broken.push((row, *edge));
                at_row[row as usize] += 1;
                at_column[edge.vertex() as usize] += 1;
            }
        }
    }
    for (row, edge) in broken {
        let column = columns.vertex_mut(edge.vertex());
        // Raising the price of an unmatched column breaks no match, so such a column wins ties.
        let in_favour = at_column[edge.vertex() as usize] + u32::from(column.mate == NONE);
        if in_favour <= at_row[row as usize] {
            continue;
        }
        column.potential = column.potential.max(-rows.vertex(row).potential - edge.number());
        if column.mate != NONE && states[column.mate as usize] == RowState::Feasible {
            states[column.mate as usize] = RowState::Changed;
            changed.push(column.mate);
        }
    }
}

/// Gives a row the value that candidates and prices allow. If its match is not tight then, it is given up.
fn settle(rows: &mut Side, columns: &mut Side, row: u32) {
    let Vertex { floor, mate, .. } = *rows.vertex(row);
    let (mut value, mut mate_offer) = (-floor, FAR);
    for edge in rows.edges(row) {
        // `>` rather than `>=`: the mate's edge may cost exactly `value`.
        if edge.number() > value {
            break;
        }
        let offer = edge.number() + columns.vertex(edge.vertex()).potential;
        value = value.min(offer);
        if edge.vertex() == mate {
            mate_offer = offer;
        }
    }
    let vertex = rows.vertex_mut(row);
    vertex.potential = -value;
    if mate != NONE && mate_offer != value {
        vertex.mate = NONE;
        columns.vertex_mut(mate).mate = NONE;
    }
}
