//! Finds the drones near a point, and gives different orders different drones of a crowd.
//!
//! Hundreds of drones may stand at one depot. If every order listed the same few of them, the others would stay idle while orders wait.

use std::collections::BTreeMap;

use assignment::Grid;

use crate::geometry::Point;

/// The drones of a crowd count as equally near. They share a square with sides of this length.
const SQUARE_KM: f64 = 0.1;

type Square = (i32, i32);

/// Drones by position. A site is a single drone or a crowd.
pub(super) struct Sites {
    /// The single drones, then the crowds.
    grid: Grid,
    singles: Vec<usize>,
    crowds: Vec<Vec<usize>>,
}

impl Sites {
    /// Takes drones with their positions. Each order lists `listed` drones, so more than that in one square are a crowd. `None` if a
    /// coordinate is not finite.
    pub(super) fn new(drones: &[(usize, Point)], listed: usize) -> Option<Self> {
        let mut squares: Vec<Square> = drones.iter().map(|&(_, at)| square_of(at)).collect();
        squares.sort_unstable();
        let crowded = squares.chunk_by(Square::eq).filter(|same| same.len() > listed);
        let mut crowds: BTreeMap<Square, Vec<(usize, Point)>> = crowded.map(|same| (same[0], Vec::new())).collect();
        let mut singles = Vec::with_capacity(drones.len());
        for &(drone, at) in drones {
            crowds.get_mut(&square_of(at)).unwrap_or(&mut singles).push((drone, at));
        }
        let sites = singles.iter().chain(crowds.values().map(|crowd| &crowd[0]));
        let points: Vec<(f64, f64)> = sites.map(|(_, at)| (at.x, at.y)).collect();
        let without_positions = |drones: Vec<(usize, Point)>| drones.into_iter().map(|(drone, _)| drone).collect();
        Some(Self {
            grid: Grid::new(&points).ok()?,
            singles: without_positions(singles),
            crowds: crowds.into_values().map(without_positions).collect(),
        })
    }

    /// All drones with their distances from `point`, nearest first. `order` chooses with which drone each crowd begins.
    pub(super) fn nearest(&self, point: Point, order: usize) -> impl Iterator<Item = (f64, usize)> {
        self.grid.nearest(point.x, point.y).flat_map(move |near| {
            let (last, first): (&[usize], &[usize]) = match near.index.checked_sub(self.singles.len()) {
                None => (&[], &self.singles[near.index..=near.index]),
                Some(crowd) => self.crowds[crowd].split_at(spread(order, self.crowds[crowd].len())),
            };
            let km = near.distance();
            first.iter().chain(last).map(move |&drone| (km, drone))
        })
    }
}

/// A number below `len`. Those of successive orders lie evenly apart, whatever `len` is (Fibonacci hashing).
#[expect(clippy::cast_possible_truncation, reason = "the result is below `len`")]
fn spread(order: usize, len: usize) -> usize {
    let share = (order as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    ((u128::from(share) * len as u128) >> u64::BITS) as usize
}

#[expect(clippy::cast_possible_truncation, reason = "`as` saturates, far beyond any city")]
fn square_of(at: Point) -> Square {
    // Rounding keeps a depot at round coordinates in one square.
    ((at.x / SQUARE_KM).round() as i32, (at.y / SQUARE_KM).round() as i32)
}
