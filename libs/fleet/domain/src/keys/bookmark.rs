//! The key by which the distributor keeps gateways from removing orders that it has yet to read.

/// Up to when the distributor has read the orders, in Unix seconds. Gateways keep the later ones.
pub const ORDERS_READ: &str = "distributor:orders_read";
