//! The syntax of HTTP/1.1: heads, paths and the chunked coding.

pub(crate) mod chunked;
pub(crate) mod head;
pub(crate) mod path;
