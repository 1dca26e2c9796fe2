//! The location of the services: on one host, or each in a container of the network that `doctor` itself runs in.

use crate::ports::{self, Port};

/// The host of the services outside Compose, unless the user names a host.
pub(super) const DEFAULT_HOST: &str = "127.0.0.1";
/// Set to `1` by compose.yml in the containers of the services.
const IN_COMPOSE: &str = "IN_COMPOSE";
/// In its own container, every program has its default port, which is its offset from this one.
const CONTAINER_PORT_BASE: u16 = 8_000;

/// How the services are addressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Location<'a> {
    /// By their published ports on this host.
    Host(&'a str),
    /// By their names in compose.yml.
    Compose,
}

impl<'a> Location<'a> {
    /// The host that the user has named, or else Compose inside one of its containers, and the default host outside.
    pub(super) fn of(host: Option<&'a str>) -> Self {
        match host {
            Some(host) => Self::Host(host),
            None if std::env::var_os(IN_COMPOSE).is_some_and(|value| value == "1") => Self::Compose,
            None => Self::Host(DEFAULT_HOST),
        }
    }

    pub(super) fn port(self, port: Port, port_base: u16) -> u16 {
        match self {
            Self::Host(_) => port.number(port_base),
            // A kvstore's default port is the same as kvfront's.
            Self::Compose if ports::KVSTORES.contains(&port) => self.port(ports::KVFRONT, port_base),
            Self::Compose => CONTAINER_PORT_BASE + port.offset,
        }
    }

    pub(super) fn url(self, service: &str, port: u16) -> String {
        match self {
            Self::Host(host) => format!("http://{host}:{port}"),
            Self::Compose => format!("http://{service}:{port}"),
        }
    }

    /// The URL of a service that runs, or else that of lb, which routes to it.
    pub(super) fn url_or_lb(self, service: &str, running: &[(&str, u16)]) -> Option<String> {
        let find = |wanted: &str| running.iter().find(|(name, _)| *name == wanted);
        let (name, port) = find(service).or_else(|| find("lb"))?;
        Some(self.url(name, *port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_are_addressed_by_name_at_their_own_ports() {
        let url = |location: Location<'_>, name: &str, port| location.url(name, location.port(port, 7_000));
        assert_eq!(url(Location::Compose, "kvstore_b", ports::KVSTORES[1]), "http://kvstore_b:9000");
        assert_eq!(url(Location::Compose, "drone", ports::DRONE), "http://drone:8200");
        assert_eq!(url(Location::of(Some("a")), "drone", ports::DRONE), "http://a:7200");
    }
}
