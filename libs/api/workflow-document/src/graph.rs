//! The dependencies between the steps of a document.

/// Steps without a dependency cycle, by index.
#[derive(Debug, Clone)]
pub(crate) struct Graph {
    /// All steps, each after those that it depends on.
    pub(crate) sorted: Vec<usize>,
    /// For each step, whether each other step is its ancestor.
    ancestors: Vec<Vec<bool>>,
}

impl Graph {
    /// Sorts steps, given the steps that each one depends on. Also returns the cycles, each of which it cuts at its first step.
    pub(crate) fn new(depends_on: &[Vec<usize>]) -> (Self, Vec<Vec<usize>>) {
        let count = depends_on.len();
        let mut graph = Self { sorted: Vec::with_capacity(count), ancestors: vec![Vec::new(); count] };
        let mut is_sorted = vec![false; count];
        let mut cycles = Vec::new();
        while let Some(first_left) = is_sorted.iter().position(|is_sorted| !is_sorted) {
            let is_next = |step: &usize| !is_sorted[*step] && depends_on[*step].iter().all(|parent| is_sorted[*parent]);
            let step = (first_left..count).find(is_next).unwrap_or_else(|| {
                let cycle = cycle_above(first_left, depends_on, &is_sorted);
                let first = cycle[0];
                cycles.push(cycle);
                first
            });
            let mut ancestors = vec![false; count];
            for &parent in &depends_on[step] {
                ancestors[parent] = true;
                for (own, inherited) in ancestors.iter_mut().zip(&graph.ancestors[parent]) {
                    *own |= inherited;
                }
            }
            graph.ancestors[step] = ancestors;
            graph.sorted.push(step);
            is_sorted[step] = true;
        }
        (graph, cycles)
    }

    /// One step alone.
    pub(crate) fn single() -> Self {
        Self { sorted: vec![0], ancestors: vec![vec![false]] }
    }

    /// Whether `step` depends on `other`, directly or through other steps.
    pub(crate) fn depends(&self, step: usize, other: usize) -> bool {
        self.ancestors[step][other]
    }
}

/// A cycle that `step` is in or depends on. Each step that is not sorted must depend on another such step.
fn cycle_above(mut step: usize, depends_on: &[Vec<usize>], is_sorted: &[bool]) -> Vec<usize> {
    let mut path = Vec::new();
    loop {
        if let Some(start) = path.iter().position(|seen| *seen == step) {
            return path.split_off(start);
        }
        path.push(step);
        let mut parents = depends_on[step].iter().copied();
        step = parents.find(|parent| !is_sorted[*parent]).unwrap_or(step);
    }
}
