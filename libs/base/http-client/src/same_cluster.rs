//! A client that stays with one installation.

use std::sync::Arc;

use crate::identity::SameCluster;
use crate::{Client, Credentials, Options};

/// A client of lb or a gateway, which does not use another installation at their old address.
#[must_use]
pub fn same_cluster_client(credentials: &Credentials, options: Options) -> Client {
    Client::configured(credentials, options, Some(Arc::new(SameCluster)))
}
