//! The deliberate mistakes that an exploration can put into the protocol.

use register::mutants::Mutant;

/// A mistake in the state machines, or in the code around them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// A mistake in the state machines.
    Mutant(Mutant),
    /// An operation goes on with its old list under a newer ring document.
    OperationCrossesRings,
    /// A node takes messages that were sent under an older ring document than its own.
    OldMessagesTaken,
}

impl From<Mutant> for Mistake {
    fn from(mutant: Mutant) -> Self {
        Self::Mutant(mutant)
    }
}
