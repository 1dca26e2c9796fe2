//! The dependencies between the steps of a document.

/// Steps without a dependency cycle, by index.
#[derive(Debug)]
pub(crate) struct Graph {
    /// All steps, each after those that it depends on.
    pub(crate) sorted: Vec<usize>,
    /// For each step, whether each other step is its ancestor.
    ancestors: Vec<Vec<bool>>,
}

/// A step that is in a dependency cycle or depends on one.
#[derive(Debug)]
pub(crate) struct Cycle(pub(super) usize);

impl Graph {
    /// Sorts steps, given the steps that each one depends on.
    pub(crate) fn new(depends_on: &[Vec<usize>]) -> Result<Self, Cycle> {
        let count = depends_on.len();
        let mut graph = Self {
            sorted: Vec::with_capacity(count),
            ancestors: vec![Vec::new(); count],
        };
        let mut is_sorted = vec![false; count];
        while let Some(first_left) = is_sorted.iter().position(|is_sorted| !is_sorted) {
            let is_next = |step: &usize| !is_sorted[*step] && depends_on[*step].iter().all(|parent| is_sorted[*parent]);
            let step = (first_left..count).find(is_next).ok_or(Cycle(first_left))?;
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
        Ok(graph)
    }

    /// Whether `step` depends on `other`, directly or through other steps.
    pub(crate) fn depends(&self, step: usize, other: usize) -> bool {
        self.ancestors[step][other]
    }
}
