//! Selects the containers of the examined installation from all those on this machine.

use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};

use super::compose_project::Project;
use super::machine::Container;
use super::services::KVSTORES;
use crate::ports;

/// The containers of the project that publishes the examined ports, or else those of `fallback`. None if the host is another machine.
pub(super) fn containers(all: &[Container], host: &str, port_base: u16, fallback: Option<&Project>) -> Vec<Container> {
    let addresses = format!("{host}:0").to_socket_addrs().into_iter().flatten();
    // Only an address of this machine can be bound.
    let local: Vec<_> = addresses.filter(|addr| UdpSocket::bind(addr).is_ok()).map(|addr| addr.ip()).collect();
    if local.is_empty() {
        return Vec::new();
    }
    let mut services =
        [("lb", ports::LB), ("kvfront", ports::KVFRONT)].into_iter().chain(KVSTORES.into_iter().zip(ports::KVSTORES));
    let publisher = services.find_map(|(service, port)| {
        let is_examined = |addr: &SocketAddr| {
            addr.port() == port.number(port_base) && (addr.ip().is_unspecified() || local.contains(&addr.ip()))
        };
        all.iter().find(|container| container.service == service && container.published.iter().any(is_examined))
    });
    let project = publisher.map(|container| &container.project).or(fallback.map(|project| &project.name));
    all.iter().filter(|container| Some(&container.project) == project).cloned().collect()
}
