//! The listeners of all services. All ports are opened before any service starts. So a port that is in use is
//! reported at once, and never leaves half a system running.

use std::net::{IpAddr, SocketAddr};

use operator_tools::ports::{self, Port};
use service::net::{BindError, bind};
use tokio::net::TcpListener;

/// The kvstores of one process, as in compose: `kvstore_a`, `kvstore_b`, `kvstore_c`.
pub(crate) const KVSTORES: [&str; 3] = ["kvstore_a", "kvstore_b", "kvstore_c"];

/// The kvstore that may join them later. Its port follows theirs.
pub(crate) const FOURTH_KVSTORE: &str = "kvstore_d";

/// The open listeners of the whole system.
#[derive(Debug)]
pub(crate) struct Listeners {
    /// One per name of [`KVSTORES`].
    pub kvstores: Vec<TcpListener>,
    /// The KV coordinator.
    pub kvfront: TcpListener,
    /// Everything else.
    pub rest: ServiceListeners,
}

/// The open listeners of the services around the KV.
#[derive(Debug)]
pub(crate) struct ServiceListeners {
    /// The gateways.
    pub gateways: Vec<TcpListener>,
    /// The public entrance.
    pub lb: TcpListener,
    /// Health and metrics of the dispatcher.
    pub dispatcher: TcpListener,
    /// Health and metrics of the simulated fleet.
    pub drone: TcpListener,
    /// The distributor. The system runs without it if its port is taken.
    pub distributor: Result<TcpListener, BindError>,
    /// The workflow service, likewise.
    pub workflow: Result<TcpListener, BindError>,
}

impl Listeners {
    /// Opens every port.
    ///
    /// # Errors
    /// The first port that cannot be opened, with its service and the flag that moves it.
    pub(crate) async fn open(ip: IpAddr, port_base: u16, gateways: usize) -> Result<Self, BindError> {
        let open = async |service: &str, port: Port, above: u16| {
            open_at(service, address(ip, port_base, port.offset + above)).await
        };
        let mut kvstores = Vec::new();
        for (port, name) in ports::KVSTORES.into_iter().zip(KVSTORES) {
            kvstores.push(open(name, port, 0).await?);
        }
        let kvfront = open("kvfront", ports::KVFRONT, 0).await?;
        let mut own = Vec::new();
        for i in (0..).take(gateways) {
            own.push(open("gateway", ports::GATEWAY, i).await?);
        }
        Ok(Self {
            kvstores,
            kvfront,
            rest: ServiceListeners {
                gateways: own,
                lb: open("lb", ports::LB, 0).await?,
                dispatcher: open("dispatcher", ports::DISPATCHER, 0).await?,
                drone: open("drone", ports::DRONE, 0).await?,
                distributor: open("distributor", ports::DISTRIBUTOR, 0).await,
                workflow: open("workflow", ports::WORKFLOW, 0).await,
            },
        })
    }
}

fn address(ip: IpAddr, port_base: u16, offset: u16) -> SocketAddr {
    // Base 0 means any free port, for each service.
    let port = if port_base == 0 { 0 } else { port_base.saturating_add(offset) };
    SocketAddr::new(ip, port)
}

/// Where [`FOURTH_KVSTORE`] listens. The port is opened only when that node exists.
#[must_use]
pub(crate) fn fourth_addr(ip: IpAddr, port_base: u16) -> SocketAddr {
    address(ip, port_base, ports::KVSTORES[KVSTORES.len() - 1].offset + 1)
}

/// Opens the port of a service.
///
/// # Errors
/// It cannot be opened. The error names the service and the flag that moves it.
pub(crate) async fn open_at(service: &str, addr: SocketAddr) -> Result<TcpListener, BindError> {
    bind(service, addr, "move every port with --port-base N (PORT_BASE)").await
}

/// The URL under which this machine reaches a listener.
///
/// # Errors
/// When the listener has no address.
pub fn url(listener: &TcpListener) -> std::io::Result<String> {
    listener.local_addr().map(service::net::own_url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_taken_port_names_port_service_and_flag() {
        let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = taken.local_addr().unwrap().port();
        if !(ports::LB.offset..=64_000).contains(&port) {
            return; // no port base puts lb there
        }
        // Other ports may be taken too, but the first error must be helpful in any case.
        let error = Listeners::open([127, 0, 0, 1].into(), port - ports::LB.offset, 1).await.unwrap_err().to_string();
        assert!(error.contains("--port-base") && error.contains("taken"), "{error}");
    }

    #[tokio::test]
    async fn services_that_nobody_needs_may_find_their_port_taken() {
        for _ in 0..20 {
            let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = taken.local_addr().unwrap().port();
            let Some(base) = port.checked_sub(ports::DISTRIBUTOR.offset).filter(|base| *base <= 64_000) else {
                continue;
            };
            // Another port may be taken by chance.
            if let Ok(listeners) = Listeners::open([127, 0, 0, 1].into(), base, 1).await {
                let error = listeners.rest.distributor.unwrap_err().to_string();
                assert!(error.contains(&port.to_string()), "{error}");
                return;
            }
        }
        panic!("no twenty free ports");
    }

    #[tokio::test]
    async fn base_zero_takes_free_ports() {
        let listeners = Listeners::open([127, 0, 0, 1].into(), 0, 2).await.unwrap();
        assert_eq!((listeners.kvstores.len(), listeners.rest.gateways.len()), (3, 2));
        assert!(url(&listeners.rest.lb).unwrap().starts_with("http://127.0.0.1:"));
    }
}
