//! The page sizes of lists.

/// The largest and the default page size.
pub const LIMIT_MAX: usize = 1_000;
pub const LIMIT_DEFAULT: usize = 100;
