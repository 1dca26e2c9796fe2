//! The headers with which lb makes a request conditional before it can be late.
//!
//! lb may send a request to two gateways, and a paused one acts on its copy long afterwards. So lb first sends it with [`ASK_HEADER`].
//! The gateway changes nothing, and responds with 428 and an `ETag`. lb then sends the request with that tag in `If-Match`.

/// Asks for the entity tag instead of the change, unless the request has `If-Match`.
pub const ASK_HEADER: &str = "x-ask-first";

/// For how long the sender had to wait for the tag, in milliseconds.
pub const WAITED_HEADER: &str = "x-waited-ms";
