//! The ids of rows and columns: small, dense numbers.

use std::fmt;

macro_rules! id {
    ($name:ident, $what:literal) => {
        #[doc = concat!("A ", $what, " of a [`Solver`](crate::Solver).")]
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub(crate) u32);

        impl $name {
            #[doc = concat!("The ", $what, "'s place, for tables of the caller: the number of ", $what, "s that were added before it.")]
            #[must_use]
            pub fn slot(self) -> usize {
                self.0 as usize
            }

            pub(crate) fn vertex(self) -> u32 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, concat!($what, " {}"), self.0)
            }
        }
    };
}

id!(RowId, "row");
id!(ColumnId, "column");
