//! Where the services listen on this machine. `dronedispatch up` and compose.yml use the same ports.

use anyhow::bail;
use clap::Args as ClapArgs;

/// The default port base.
const BASE: u16 = 8_000;

/// The port of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Port {
    /// Its offset from the port base. The port base applies only to `dronedispatch up`.
    pub offset: u16,
    /// The variable that moves it in compose.yml. `None` if containers do not publish it.
    pub variable: Option<&'static str>,
}

/// The first gateway. The others use the next ports.
pub const GATEWAY: Port = Port::inside(0);
/// The load balancer, which is the public entrance.
pub const LB: Port = Port::published(80, "LB_PORT");
/// Health and metrics of the dispatcher.
pub const DISPATCHER: Port = Port::inside(100);
/// Health and metrics of the simulated fleet.
pub const DRONE: Port = Port::inside(200);
/// The distributor. It is also reachable through lb.
pub const DISTRIBUTOR: Port = Port::inside(300);
/// The workflow service. It is also reachable through lb.
pub const WORKFLOW: Port = Port::inside(400);
/// The KV.
pub const KVFRONT: Port = Port::published(1_000, "KVFRONT_PORT");
/// The nodes of the KV.
pub const KVSTORES: [Port; 3] = [
    Port::published(1_001, "KVSTORE_A_PORT"),
    Port::published(1_002, "KVSTORE_B_PORT"),
    Port::published(1_003, "KVSTORE_C_PORT"),
];

/// Where tools look for a system that was moved.
#[derive(Debug, Clone, Copy, ClapArgs)]
pub struct PortBase {
    /// The --port-base that `dronedispatch up` was started with. Compose's port variables take precedence
    #[arg(long, env = "PORT_BASE", default_value_t = BASE, value_name = "N", value_parser = clap::value_parser!(u16).range(..=64_000), global = true)]
    pub port_base: u16,
}

impl Port {
    const fn inside(offset: u16) -> Self {
        Self { offset, variable: None }
    }

    pub(crate) const fn published(offset: u16, variable: &'static str) -> Self {
        let variable = Some(variable);
        Self { offset, variable }
    }

    /// The port number, after the settings that move it.
    #[must_use]
    pub(crate) fn number(self, port_base: u16) -> u16 {
        let moved = self.variable.and_then(|name| std::env::var(name).ok()?.trim().parse().ok());
        moved.unwrap_or(port_base.saturating_add(self.offset))
    }
}

impl PortBase {
    pub(crate) const DEFAULT: Self = Self { port_base: BASE };

    /// Whether it names another installation than the default one.
    pub(crate) const fn is_moved(self) -> bool {
        !matches!(self.port_base, 0 | BASE)
    }

    /// The given URL, or otherwise the URL of this port on this machine.
    ///
    /// # Errors
    /// If the system uses ports that it chose itself, which only it knows.
    pub fn url(self, given: Option<&str>, port: Port) -> anyhow::Result<String> {
        match given {
            Some(url) => Ok(url.to_owned()),
            None => Ok(format!("http://127.0.0.1:{}", port.number(self.known()?))),
        }
    }

    /// The port base, if ports can be computed from it.
    ///
    /// # Errors
    /// Like [`PortBase::url`].
    pub(crate) fn known(self) -> anyhow::Result<u16> {
        match self.port_base {
            0 => bail!(
                "PORT_BASE (--port-base): 0 means free ports, which are not known here; give the URL that `dronedispatch up` has printed"
            ),
            base => Ok(base),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_system_is_found() {
        let base = |port_base| PortBase { port_base };
        assert_eq!(base(9_500).url(None, LB).unwrap(), "http://127.0.0.1:9580");
        assert_eq!(base(BASE).url(None, KVFRONT).unwrap(), kv_client::DEFAULT_URL);
        assert_eq!(base(0).url(Some("http://lb"), LB).unwrap(), "http://lb");
        assert!(base(0).url(None, LB).unwrap_err().to_string().contains("PORT_BASE"));
    }
}
