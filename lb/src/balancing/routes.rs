//! Where a request goes: to the gateways, or to another service if its path begins with a prefix from `ROUTES`.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::balancing::backends::{Backend, Backends};
use crate::balancing::expected_service::ExpectedService;
use crate::balancing::target::PathRoute;
use crate::error::Server;

/// The servers of one service.
pub(crate) struct Service {
    pub(crate) backends: Arc<Backends>,
    /// As the user wrote it, for error messages.
    pub(crate) target: String,
    /// `None` for the gateways.
    pub(crate) route: Option<Arc<PathRoute>>,
    pub(crate) expected_service: ExpectedService,
}

impl Service {
    /// One of its servers, as errors name it.
    pub(crate) fn server(&self, address: SocketAddr) -> Server {
        let route = self.route.clone();
        Server { address, route }
    }
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.target)
    }
}

/// All services.
#[derive(Debug)]
pub(crate) struct Routes {
    gateways: Service,
    /// The longest prefix comes first.
    others: Vec<(String, Service)>,
}

impl Routes {
    pub(crate) fn new(gateways: Service, mut others: Vec<(String, Service)>) -> Self {
        others.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
        Self { gateways, others }
    }

    pub(crate) fn gateways(&self) -> &Backends {
        &self.gateways.backends
    }

    /// The service that a path without its query leads to.
    pub(crate) fn of(&self, path: &[u8]) -> &Service {
        let leads = |prefix: &str| {
            let rest = path.strip_prefix(prefix.as_bytes());
            rest.is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
        };
        let other = self.others.iter().find(|(prefix, _)| leads(prefix));
        other.map_or(&self.gateways, |(_, service)| service)
    }

    /// The known servers of all services.
    pub(crate) fn servers(&self) -> Vec<Arc<Backend>> {
        let services = std::iter::once(&self.gateways).chain(self.others.iter().map(|(_, service)| service));
        services.flat_map(|service| service.backends.list().to_vec()).collect()
    }
}
