//! Names of earlier releases, so that programs written against them keep compiling.

#[doc(hidden)]
pub use crate::{catalog::MUTANTS as TEETH, mutants::ShellMutant as ShellTooth};

impl crate::Kind {
    /// The kinds whose ring never changes. [`Self::all`] has the others too.
    #[doc(hidden)]
    pub const ALL: &'static [Self] = Self::FIXED;
}

#[cfg(test)]
#[expect(unused_imports, reason = "the test is that the released paths resolve")]
mod tests {
    // Only here is `register` built with its feature `mutants`.
    use register::teeth::bite_with as _;

    use crate::{ShellTooth as _, TEETH as _};

    const _: &[crate::Kind] = crate::Kind::ALL;
}
