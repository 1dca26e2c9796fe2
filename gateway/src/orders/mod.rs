//! Placing, reading and cancelling orders. Start with `submit`.
//!
//! - `order_body`, `weight`: validation; `sender`: who places an order
//! - `submit`: stores it in the KV; `idempotency`: prevents duplicates; `traces`: its trace context
//! - `notifications`: notifies the dispatcher; `status`: receives its announcements; `index`: the newest ids
//! - `listing`: reads; `visibility`: who sees which order
//! - `cancel`: cancellation before the pick-up; `close`: ends an order and frees its drone

pub(crate) mod cancel;
pub(crate) mod close;
pub(crate) mod idempotency;
pub(crate) mod index;
pub(crate) mod listing;
pub(crate) mod notifications;
pub(crate) mod order_body;
pub(crate) mod sender;
pub(crate) mod status;
pub(crate) mod submit;
pub(crate) mod traces;
pub(crate) mod visibility;
pub(crate) mod weight;
