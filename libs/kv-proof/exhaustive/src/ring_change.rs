//! The part of a configuration that says how the ring changes.

use std::fmt;

use crate::topology::{MAX_NODES, NODES};

/// The key's list under document 1, homes first.
pub const FIRST_LIST: [usize; NODES] = [0, 1, 2];

/// A step from one ring document to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RingStep {
    /// Copying begins, towards a ring in which the key has this list, homes first.
    Begin([usize; NODES]),
    /// From copying to the joint phase.
    Join,
    /// From the joint phase back to copying.
    CopyAgain,
    /// The next ring alone, once the key has passed the verification.
    Complete,
    /// The old ring alone.
    Abandon,
}

/// The documents that follow document 1, and where the ring stands at the start. The default is a ring that never changes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RingChange {
    /// The first step leads to document 2, the second to document 3, and so on.
    pub steps: Vec<RingStep>,
    /// The nodes are under this document at the start (0 stands for 1). The steps up to it were taken without a fault, and the key was
    /// copied under each copying document.
    pub starts_under: u8,
    /// This node has missed the documents from 3 up to [`Self::starts_under`].
    pub asleep: Option<usize>,
    /// Other keys have raised the floors of all nodes above the ballot of the first value.
    pub high_floors: bool,
    /// A node adopts a document only when a message under that document reaches it. Otherwise it may also take one at any other moment.
    pub lazy_nodes: bool,
    /// The verification begins only when every background task under an earlier document has ended.
    pub looks_after_chores: bool,
}

/// The reason why a [`RingChange`] is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RingChangeError {
    #[error("a list needs {NODES} distinct nodes below {MAX_NODES}")]
    InvalidList,
    #[error("there is no document {document} to start under")]
    UnknownStart { document: u8 },
    #[error("{step:?} cannot follow document {document}")]
    InvalidStep { step: RingStep, document: u64 },
}

impl RingChange {
    /// These steps, from document 1 on.
    #[must_use]
    pub fn of(steps: &[RingStep]) -> Self {
        Self { steps: steps.to_vec(), ..Self::default() }
    }

    /// A whole change to this list: document 2 is copying, 3 is joint and 4 is settled.
    #[must_use]
    pub fn to(list: [usize; NODES]) -> Self {
        Self::default().then_to(list)
    }

    /// Adds a whole change to this list, which takes three more documents.
    #[must_use]
    pub fn then_to(mut self, list: [usize; NODES]) -> Self {
        self.steps.extend([RingStep::Begin(list), RingStep::Join, RingStep::Complete]);
        self
    }

    /// Sets [`Self::starts_under`].
    #[must_use]
    pub fn starting_under(mut self, document: u8) -> Self {
        self.starts_under = document;
        self
    }

    /// Sets [`Self::lazy_nodes`].
    #[must_use]
    pub fn lazily(mut self) -> Self {
        self.lazy_nodes = true;
        self
    }

    /// Whether there is a document of this number.
    pub(crate) fn has_document(&self, number: u8) -> bool {
        (1..=self.steps.len() + 1).contains(&usize::from(number))
    }

    /// The nodes below this number are on some list.
    pub(crate) fn nodes(&self) -> usize {
        let highest = self.lists().flatten().max();
        highest.map_or(NODES, |highest| NODES.max(highest + 1))
    }

    fn lists(&self) -> impl Iterator<Item = [usize; NODES]> {
        self.steps.iter().filter_map(|step| match step {
            RingStep::Begin(list) => Some(*list),
            _ => None,
        })
    }

    pub(crate) fn validate(&self) -> Result<(), RingChangeError> {
        let repeats = |list: &[usize; NODES]| (1..NODES).any(|rank| list[..rank].contains(&list[rank]));
        if self.nodes() > MAX_NODES || self.lists().any(|list| repeats(&list)) {
            return Err(RingChangeError::InvalidList);
        }
        if !self.has_document(self.starts_under.max(1)) {
            return Err(RingChangeError::UnknownStart { document: self.starts_under });
        }
        Ok(())
    }
}

/// For example `012→034 join complete, from document 2`.
impl fmt::Display for RingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |list: [usize; NODES]| list.map(|node| node.to_string()).concat();
        f.write_str(&text(FIRST_LIST))?;
        for step in &self.steps {
            match step {
                RingStep::Begin(list) => write!(f, "→{}", text(*list))?,
                RingStep::Join => f.write_str(" join")?,
                RingStep::CopyAgain => f.write_str(" copy again")?,
                RingStep::Complete => f.write_str(" complete")?,
                RingStep::Abandon => f.write_str(" abandon")?,
            }
        }
        if self.starts_under > 1 {
            write!(f, ", from document {}", self.starts_under)?;
        }
        if let Some(node) = self.asleep {
            write!(f, ", n{node} asleep")?;
        }
        if self.high_floors {
            f.write_str(", high floors")?;
        }
        if self.lazy_nodes {
            f.write_str(", lazy nodes")?;
        }
        if self.looks_after_chores {
            f.write_str(", look after the chores")?;
        }
        Ok(())
    }
}
