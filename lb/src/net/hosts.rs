//! Connects to a gateway's address. With TLS, its certificate must have the name that led to the address.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{PoisonError, RwLock};

use service::tls::{Stream, Tls};
use tokio::net::TcpStream;

/// The host that each address was resolved from.
#[derive(Debug, Default)]
pub(crate) struct Hosts(RwLock<HashMap<SocketAddr, String>>);

impl Hosts {
    pub(crate) fn replace(&self, hosts: HashMap<SocketAddr, String>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = hosts;
    }

    pub(crate) async fn connect(&self, addr: SocketAddr, tls: &Tls) -> io::Result<Stream> {
        let host = self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&addr)
            .cloned();
        let socket = TcpStream::connect(addr).await?;
        // Small requests must not wait for the gateway's delayed ACK.
        socket.set_nodelay(true)?;
        tls.connect_internal(socket, &host.unwrap_or_else(|| addr.ip().to_string()))
            .await
    }
}
