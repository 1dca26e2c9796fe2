//! Shared by our own programs. Not a stable API.

use std::sync::Arc;

use crate::identity::SameCluster;
pub use crate::identity::{CLUSTER_HEADER, cluster_at, cluster_headers, confirm, confirm_connection};
pub use crate::lookup::{ALL_NAMESERVERS_TIMEOUT, Fallback, leads_to, lookup_with};
use crate::{Client, Credentials, Options};

/// A client of lb or a gateway, which does not use another installation at their old address.
#[must_use]
pub fn same_cluster_client(credentials: &Credentials, options: Options) -> Client {
    Client::configured(credentials, options, Some(Arc::new(SameCluster)))
}
