//! The runs of a node's change feed.

use std::fmt;

/// One *run* of a node's change feed: the time from one opening of its database to the next.
///
/// A node on restored files uses its commit numbers a second time. The run tells the two uses apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedRun {
    /// A random number.
    pub id: u32,
    /// The last commit that the database had when it was opened.
    pub began_after: u64,
}

impl FeedRun {
    /// The response header that carries it.
    pub const HEADER: &'static str = "kv-feed-run";

    /// The inverse of `to_string`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (id, began_after) = text.split_once('/')?;
        Some(Self { id: id.parse().ok()?, began_after: began_after.parse().ok()? })
    }
}

impl fmt::Display for FeedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.id, self.began_after)
    }
}
