//! Connects to a gateway's address. With TLS, its certificate must have the name that led to the address.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

use parking_lot::RwLock;
use service::tls::{Stream, Tls};
use tokio::net::TcpStream;

/// The host that each address was resolved from.
#[derive(Debug, Default)]
pub(crate) struct Hosts(RwLock<HashMap<SocketAddr, Host>>);

#[derive(Debug, Clone)]
pub(crate) struct Host {
    pub(crate) name: String,
    /// The last lookup has failed, so the address may belong to another server by now.
    pub(crate) is_old: bool,
}

impl Host {
    /// `host:port` for one of its addresses.
    pub(crate) fn authority(&self, addr: SocketAddr) -> String {
        match self.name.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(_) => addr.to_string(),
            Err(_) => format!("{}:{}", self.name.to_ascii_lowercase(), addr.port()),
        }
    }
}

impl Hosts {
    pub(crate) fn replace(&self, hosts: HashMap<SocketAddr, Host>) {
        *self.0.write() = hosts;
    }

    pub(crate) fn of(&self, addr: SocketAddr) -> Host {
        let hosts = self.0.read();
        hosts.get(&addr).cloned().unwrap_or_else(|| Host { name: addr.ip().to_string(), is_old: false })
    }

    pub(crate) async fn connect(&self, addr: SocketAddr, tls: &Tls) -> io::Result<Stream> {
        let host = self.of(addr);
        let socket = TcpStream::connect(addr).await?;
        // Small requests must not wait for the gateway's delayed ACK.
        socket.set_nodelay(true)?;
        tls.connect_internal(socket, &host.name).await
    }
}
