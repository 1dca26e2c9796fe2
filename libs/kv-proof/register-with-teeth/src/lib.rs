//! The released name of `register-with-mutants`.

pub use register_with_mutants::*;
