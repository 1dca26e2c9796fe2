//! Checks the ports that compose.yml publishes for third-party programs. If another program uses one, the containers
//! cannot start.

use std::net::TcpStream;
use std::time::Duration;

use super::finding::Finding;
use super::machine::Container;
use crate::ports::Port;

/// The timeout for connecting to a port.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The service in compose.yml, its port, and the profile that includes it.
const THIRD_PARTY_PORTS: [(&str, Port, Option<&str>); 5] = [
    ("rabbitmq", Port::published(5_672, "RABBIT_PORT"), None),
    ("rabbitmq", Port::published(15_672, "RABBIT_UI_PORT"), None),
    ("chaos", Port::published(8_090, "CHAOS_PORT"), Some("chaos")),
    ("prometheus", Port::published(9_090, "PROMETHEUS_PORT"), Some("observability")),
    ("grafana", Port::published(3_000, "GRAFANA_PORT"), Some("observability")),
];

/// Reports the ports that another program uses.
pub(super) fn examine(host: &str, containers: &[Container]) -> Vec<Finding> {
    let others = THIRD_PARTY_PORTS.iter().filter(|(service, ..)| {
        let mut own = containers.iter().filter(|container| container.service == *service);
        !own.any(|container| container.status.starts_with("Up"))
    });
    let in_use = others.filter(|(_, port, _)| is_in_use(host, port.number(0)));
    in_use.map(|(service, port, profile)| finding(service, *port, *profile)).collect()
}

fn finding(service: &str, port: Port, profile: Option<&str>) -> Finding {
    let found = format!("port {} is taken by another program", port.number(0));
    let when = profile.map_or_else(String::new, |profile| format!(" with the profile {profile}"));
    let variable = port.variable.unwrap_or_default();
    Finding::hint(service, found, format!("containers need it{when}: {variable}=N gives them another"))
}

fn is_in_use(host: &str, port: u16) -> bool {
    use std::net::ToSocketAddrs as _;
    let mut addresses = (host, port).to_socket_addrs().into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, PROBE_TIMEOUT).is_ok())
}
