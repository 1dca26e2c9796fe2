//! Who may see what, and within which limits.
//!
//! - `caller`: who sends a request; `ownership`: whose rows they read; `all_tenants`: who may count all orders
//! - `tenant`: a tenant's settings and limits

pub(crate) mod all_tenants;
pub(crate) mod caller;
pub(crate) mod ownership;
pub(crate) mod tenant;
