//! The solver: keeps a matching while the problem changes.

use crate::bidding::bid;
use crate::certificate::{Flaw, Instance, InstanceRow, Solution};
use crate::graph::{COST_MAX, NONE, Packed, Side, VERTICES_MAX, Vertex};
use crate::ids::{ColumnId, RowId};
use crate::limit::{LimitReached, Meter, Stopped};
use crate::repair::{RowState, Start, repair};
use crate::scaling::{Spread, scale};
use crate::search::{Scratch, search};

/// Bids per active vertex before it is searched for. More bids would settle a few more vertices. But where partners are scarce, bids raise
/// prices in small steps, while one search raises them at once.
const BIDS_EACH: usize = 4;

/// Why a change was refused. Nothing has changed then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The row belongs to another solver.
    #[error("{0} does not exist")]
    NoSuchRow(RowId),
    /// The column belongs to another solver.
    #[error("{0} does not exist")]
    NoSuchColumn(ColumnId),
    /// A cost beyond ±[`COST_MAX`].
    #[error("cost {0} is outside ±{COST_MAX}")]
    CostOutOfRange(i64),
    /// The maximum number of rows or columns is reached.
    #[error("the limit of {VERTICES_MAX} rows or columns is reached")]
    Full,
}

/// The result of solving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Summary {
    /// The least possible cost: of all taken candidates and all unmatched rows together.
    pub cost: i64,
    /// Matched rows.
    pub matched: usize,
    /// What was done, in scanned edges (and one for each vertex).
    pub work: u64,
    /// Augmenting paths that had to be searched for.
    pub searches: usize,
}

/// A minimum-cost matching of rows and columns that is kept while both are added and changed. See the [crate](crate) for how.
///
/// Changes cost little; [`solve`](Self::solve) does the work. Until then, queries return the last matching, without the pairs that are no candidates any more.
///
/// Deterministic: the same calls in the same order give the same ids, the same matching, and the same counts of work.
#[derive(Debug, Clone)]
pub struct Solver {
    rows: Side,
    columns: Side,
    states: Vec<RowState>,
    /// Per column, how many of its edges, from the first, are sorted.
    sorted: Vec<usize>,
    /// Per row, the floor that the columns' edges to it include. A changed floor is copied there at the next solve.
    mirrored_floors: Vec<i64>,
    /// Whether the next solve starts cold, without useful prices.
    is_cold: bool,
    scratch: Scratch,
    /// Per column, the `mark` of the last candidate list that contained it. Used to drop duplicates.
    marks: Vec<u64>,
    mark: u64,
}

impl Default for Solver {
    fn default() -> Self {
        Self::new()
    }
}

impl Solver {
    /// Without rows and columns.
    #[must_use]
    pub fn new() -> Self {
        Self {
            rows: Side::default(),
            columns: Side::default(),
            states: Vec::new(),
            sorted: Vec::new(),
            mirrored_floors: Vec::new(),
            is_cold: true,
            scratch: Scratch::default(),
            marks: Vec::new(),
            mark: 0,
        }
    }

    /// Adds a column that nobody can take yet.
    ///
    /// # Errors
    /// [`Error::Full`].
    pub fn add_column(&mut self) -> Result<ColumnId, Error> {
        let column = push(&mut self.columns, Vertex::new(0))?;
        self.sorted.push(0);
        self.marks.push(0);
        Ok(ColumnId(column))
    }

    /// Adds a row that costs `unserved` while unmatched, and may take one of `candidates` for the cost beside it. Of several for the same
    /// column the cheapest counts; the order of candidates means nothing.
    ///
    /// # Errors
    /// [`Error::NoSuchColumn`], [`Error::CostOutOfRange`], [`Error::Full`].
    pub fn add_row(&mut self, unserved: i64, candidates: &[(ColumnId, i64)]) -> Result<RowId, Error> {
        self.check_row_costs(unserved, candidates)?;
        let row = push(&mut self.rows, Vertex::new(-unserved))?;
        self.states.push(RowState::New);
        self.mirrored_floors.push(-unserved);
        let edges = self.pack(candidates);
        self.replace_edges(row, edges);
        Ok(RowId(row))
    }

    /// Gives a row another unserved cost and other candidates, as [`add_row`](Self::add_row) takes them. Costs nothing later if they are
    /// the same as before.
    ///
    /// # Errors
    /// [`Error::NoSuchRow`], [`Error::NoSuchColumn`], [`Error::CostOutOfRange`].
    pub fn set_row(&mut self, row: RowId, unserved: i64, candidates: &[(ColumnId, i64)]) -> Result<(), Error> {
        self.check_row_costs(unserved, candidates)?;
        self.set_unserved(row, unserved)?;
        let edges = self.pack(candidates);
        self.replace_edges(row.vertex(), edges);
        Ok(())
    }

    /// Adds candidates to those a row has. If a column is already a candidate, the new cost replaces the old one.
    ///
    /// # Errors
    /// [`Error::NoSuchRow`], [`Error::NoSuchColumn`], [`Error::CostOutOfRange`].
    pub fn add_candidates(&mut self, row: RowId, candidates: &[(ColumnId, i64)]) -> Result<(), Error> {
        self.check_row(row)?;
        self.check_row_costs(0, candidates)?;
        let mut edges = self.pack(candidates);
        let kept = self.rows.edges(row.vertex()).iter().filter(|edge| self.marks[edge.vertex() as usize] != self.mark);
        edges.extend(kept);
        edges.sort_unstable();
        self.replace_edges(row.vertex(), edges);
        Ok(())
    }

    /// Gives a row another unserved cost.
    ///
    /// # Errors
    /// [`Error::NoSuchRow`], [`Error::CostOutOfRange`].
    pub fn set_unserved(&mut self, row: RowId, unserved: i64) -> Result<(), Error> {
        self.check_row(row)?;
        check_cost(unserved)?;
        let vertex = self.rows.vertex_mut(row.vertex());
        if vertex.floor == -unserved {
            return Ok(());
        }
        // An unserved row stays at its floor, the new one, until `repair` has checked it against its candidates.
        let rests = vertex.mate == NONE && vertex.potential == vertex.floor;
        vertex.floor = -unserved;
        vertex.potential = if rests { vertex.floor } else { vertex.potential.max(vertex.floor) };
        self.touch(row.vertex());
        Ok(())
    }

    /// Finds the matching of least cost, however long it takes.
    pub fn solve(&mut self) -> Summary {
        match self.solve_while(u64::MAX, |_| true) {
            Ok(summary) => summary,
            // A limit of `u64::MAX` is never reached.
            Err(stopped) => unreachable!("{stopped}"),
        }
    }

    /// Finds the matching of least cost, unless it takes about `limit` scanned edges or more.
    ///
    /// # Errors
    /// [`Stopped`] at the limit. The partial matching is optimal among the matched rows and columns, but some rows may wrongly be
    /// unmatched. The caller may give them free columns, or call again to resume. An interrupted search starts over, so a limit below the
    /// work of one search (at most all edges and rows) may never finish. The limit does not interrupt the initial repair after changes.
    pub fn solve_within(&mut self, limit: u64) -> Result<Summary, Stopped> {
        self.solve_while(limit, |_| true)
    }

    /// As [`solve_within`](Self::solve_within), and asks `keep_going` every 65,536 edges or so, telling it how many were scanned.
    ///
    /// # Errors
    /// [`Stopped`] at the limit, or when `keep_going` said no.
    pub fn solve_while(&mut self, limit: u64, mut keep_going: impl FnMut(u64) -> bool) -> Result<Summary, Stopped> {
        let mut meter = Meter::new(limit, &mut keep_going);
        self.prepare(&mut meter);
        let mut searches = 0;
        match self.settle_all(&mut meter, &mut searches) {
            Ok(()) => {
                let (cost, matched) = self.totals();
                Ok(Summary { cost, matched, work: meter.work(), searches })
            }
            Err(LimitReached) => {
                let active = |side: &Side| side.vertices.iter().filter(|vertex| vertex.is_active()).count();
                Err(Stopped { work: meter.work(), left: active(&self.rows) + active(&self.columns) })
            }
        }
    }

    /// The column of a row, if it is matched.
    #[must_use]
    pub fn column_of(&self, row: RowId) -> Option<ColumnId> {
        self.check_row(row).ok()?;
        let mate = self.rows.vertex(row.vertex()).mate;
        (mate != NONE).then_some(ColumnId(mate))
    }

    /// All matched pairs, by the rows' slots.
    pub fn pairs(&self) -> impl Iterator<Item = (RowId, ColumnId)> + '_ {
        self.rows().filter_map(|row| Some((row, self.column_of(row)?)))
    }

    /// The rows, by their slots.
    pub(crate) fn rows(&self) -> impl Iterator<Item = RowId> + '_ {
        self.rows.numbers().map(RowId)
    }

    /// The columns, by their slots.
    pub(crate) fn columns(&self) -> impl Iterator<Item = ColumnId> + '_ {
        self.columns.numbers().map(ColumnId)
    }

    /// A column's price at the last solve: one more identical column would save at most this much. 0 for an unknown column.
    #[must_use]
    pub fn price(&self, column: ColumnId) -> i64 {
        self.check_column(column).map_or(0, |()| self.columns.vertex(column.vertex()).potential)
    }

    /// A row's value at the last solve: the cost plus the price of its column, or the unserved cost if it is unmatched. A new candidate
    /// matters only if its cost plus price is below this. 0 for an unknown row.
    #[must_use]
    pub fn value(&self, row: RowId) -> i64 {
        self.check_row(row).map_or(0, |()| -self.rows.vertex(row.vertex()).potential)
    }

    /// Problem, matching and duals in plain numbers, rows and columns in the order of their slots. The solution is valid only right after
    /// solving.
    #[must_use]
    pub fn export(&self) -> (Instance, Solution) {
        let prices: Vec<i64> = self.columns().map(|column| self.price(column)).collect();
        let mut instance = Instance { columns: prices.len(), rows: Vec::new() };
        let mut solution = Solution { prices, cost: self.totals().0, ..Solution::default() };
        for row in self.rows() {
            let edges = self.rows.edges(row.vertex()).iter();
            instance.rows.push(InstanceRow {
                unserved: -self.rows.vertex(row.vertex()).floor,
                candidates: edges.map(|edge| (edge.vertex() as usize, edge.number())).collect(),
            });
            solution.column_of.push(self.column_of(row).map(ColumnId::slot));
            solution.values.push(self.value(row));
        }
        (instance, solution)
    }

    /// Checks that the matching is the best one, by [`Solution::verify`]. Looks at every edge.
    ///
    /// # Errors
    /// A [`Flaw`], if something was changed since it was last solved, or the last time was stopped.
    pub fn verify(&self) -> Result<(), Flaw> {
        let (instance, solution) = self.export();
        solution.verify(&instance)
    }

    /// Brings edges and potentials in order after changes.
    fn prepare(&mut self, meter: &mut Meter<'_>) {
        self.mirror_floors();
        for (edges, sorted) in self.columns.edges.iter_mut().zip(&mut self.sorted) {
            if *sorted < edges.len() {
                // The stable sort is fast on input that is mostly sorted.
                edges.sort();
                *sorted = edges.len();
            }
        }
        let start = if self.is_cold && self.columns.vertices.len() < self.rows.vertices.len() {
            Start::Columns
        } else {
            Start::Rows
        };
        repair(&mut self.rows, &mut self.columns, &mut self.states, start, meter);
    }

    /// Updates the columns' edges for rows whose floor has changed.
    fn mirror_floors(&mut self) {
        let floors = &mut self.mirrored_floors;
        let rises: Vec<i64> = (self.rows.vertices.iter().zip(floors.iter_mut()))
            .map(|(row, mirrored)| row.floor - std::mem::replace(mirrored, row.floor))
            .collect();
        if rises.iter().all(|rise| *rise == 0) {
            return;
        }
        for (edges, sorted) in self.columns.edges.iter_mut().zip(&mut self.sorted) {
            for edge in edges {
                let rise = rises[edge.vertex() as usize];
                if rise != 0 {
                    *edge = Packed::new(edge.number() + rise, edge.vertex());
                    *sorted = 0;
                }
            }
        }
    }

    /// Makes every active vertex inactive.
    fn settle_all(&mut self, meter: &mut Meter<'_>, searches: &mut usize) -> Result<(), LimitReached> {
        let spread = self.spread();
        let Self { rows, columns, scratch, .. } = self;
        if self.is_cold && !rows.vertices.is_empty() {
            self.is_cold = false;
            // The smaller side bids: there are enough partners for it, so its bidders do not outbid each other for long.
            if columns.vertices.len() < rows.vertices.len() {
                scale(columns, rows, spread, meter)?;
            } else {
                scale(rows, columns, spread, meter)?;
            }
        }
        settle_side(rows, columns, scratch, meter, searches)?;
        settle_side(columns, rows, scratch, meter, searches)
    }

    /// How much costs differ. Looks only at the ends of each row's candidates.
    fn spread(&self) -> Spread {
        let mut spread = Spread { most: 0, typical: 0 };
        let mut counted = 0;
        for (row, edges) in self.rows.vertices.iter().zip(&self.rows.edges) {
            if let [first, .., last] = edges.as_slice() {
                spread.typical += last.number() - first.number();
                counted += 1;
            }
            if let Some(first) = edges.first() {
                spread.most = spread.most.max(-row.floor - first.number());
            }
        }
        spread.typical /= counted.max(1);
        spread
    }

    /// Cost and number of matched rows, as of now.
    fn totals(&self) -> (i64, usize) {
        let (mut cost, mut matched) = (0, 0);
        for row in self.rows() {
            let vertex = self.rows.vertex(row.vertex());
            let taken = self.rows.edges(row.vertex()).iter().find(|edge| edge.vertex() == vertex.mate);
            cost += taken.map_or(-vertex.floor, |edge| edge.number());
            matched += usize::from(taken.is_some());
        }
        (cost, matched)
    }

    fn touch(&mut self, row: u32) {
        let state = &mut self.states[row as usize];
        if *state == RowState::Feasible {
            *state = RowState::Changed;
        }
    }

    /// Candidates as sorted edges, the cheapest of each column. Marks their columns.
    fn pack(&mut self, candidates: &[(ColumnId, i64)]) -> Vec<Packed> {
        let mut edges: Vec<Packed> =
            candidates.iter().map(|&(column, cost)| Packed::new(cost, column.vertex())).collect();
        edges.sort_unstable();
        self.mark += 1;
        edges.retain(|edge| std::mem::replace(&mut self.marks[edge.vertex() as usize], self.mark) != self.mark);
        edges
    }

    /// Gives a row these edges, and updates the columns' copies only where they differ.
    fn replace_edges(&mut self, row: u32, edges: Vec<Packed>) {
        let old = std::mem::take(&mut self.rows.edges[row as usize]);
        let mate = self.rows.vertex(row).mate;
        let (mut olds, mut news) = (old.iter().peekable(), edges.iter().peekable());
        let mut changed = false;
        loop {
            let is_gone = match (olds.peek(), news.peek()) {
                (None, None) => break,
                (Some(old), Some(new)) if old == new => {
                    olds.next();
                    news.next();
                    continue;
                }
                (Some(old), Some(new)) => old < new,
                (old, _) => old.is_some(),
            };
            changed = true;
            if let Some(edge) = if is_gone { olds.next() } else { news.next() } {
                let mirrored = Packed::new(edge.number() + self.mirrored_floors[row as usize], row);
                if is_gone {
                    self.forget_edge(edge.vertex(), mirrored);
                } else {
                    self.columns.edges[edge.vertex() as usize].push(mirrored);
                }
            }
        }
        if changed && mate != NONE && !edges.iter().any(|edge| edge.vertex() == mate) {
            self.columns.vertex_mut(mate).mate = NONE;
            self.rows.vertex_mut(row).mate = NONE;
        }
        self.rows.edges[row as usize] = edges;
        if changed {
            self.touch(row);
        }
    }

    fn forget_edge(&mut self, column: u32, edge: Packed) {
        let edges = &mut self.columns.edges[column as usize];
        let sorted = &mut self.sorted[column as usize];
        if let Ok(index) = edges[..*sorted].binary_search(&edge) {
            edges.remove(index);
            *sorted -= 1;
        } else if let Some(index) = edges[*sorted..].iter().position(|other| *other == edge) {
            edges.swap_remove(*sorted + index);
        }
    }

    fn check_row(&self, row: RowId) -> Result<(), Error> {
        (row.slot() < self.rows.vertices.len()).ok_or(Error::NoSuchRow(row))
    }

    fn check_column(&self, column: ColumnId) -> Result<(), Error> {
        (column.slot() < self.columns.vertices.len()).ok_or(Error::NoSuchColumn(column))
    }

    fn check_row_costs(&self, unserved: i64, candidates: &[(ColumnId, i64)]) -> Result<(), Error> {
        check_cost(unserved)?;
        for &(column, cost) in candidates {
            self.check_column(column)?;
            check_cost(cost)?;
        }
        Ok(())
    }
}

/// Makes every active vertex of `near` inactive.
fn settle_side(
    near: &mut Side,
    far: &mut Side,
    scratch: &mut Scratch,
    meter: &mut Meter<'_>,
    searches: &mut usize,
) -> Result<(), LimitReached> {
    bid(near, far, 0, BIDS_EACH, meter)?;
    for vertex in near.numbers() {
        if near.vertex(vertex).is_active() {
            search(near, far, vertex, scratch, meter)?;
            *searches += 1;
        }
    }
    Ok(())
}

fn check_cost(cost: i64) -> Result<(), Error> {
    (-COST_MAX..=COST_MAX).contains(&cost).ok_or(Error::CostOutOfRange(cost))
}

/// Adds a vertex without edges, and returns its number.
fn push(side: &mut Side, vertex: Vertex) -> Result<u32, Error> {
    let number = side.numbers().end;
    (side.vertices.len() < VERTICES_MAX).ok_or(Error::Full)?;
    side.vertices.push(vertex);
    side.edges.push(Vec::new());
    Ok(number)
}
