//! Applies the address policy to the connections that rskafka opens.
//!
//! A broker's metadata names further brokers, and rskafka connects to those by itself. Its only hook is a SOCKS5 proxy
//! (RFC 1928), so each client gets one on a loopback port. rskafka cannot log in to a proxy. The relay therefore holds nothing of
//! value: TLS and SASL pass through it, and it reaches only what the policy allows.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use outbound::{Outbound, SendError};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::channels::server::{Server, Transport};

/// Most connections of one relay. A client has one for each cached partition, and one for metadata.
const CONNECTIONS_MAX: usize = 256;
/// How long a client may take to name its server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Version 5, with one method: no authentication.
const GREETING: [u8; 3] = [5, 1, 0];
const NO_AUTHENTICATION: [u8; 2] = [5, 0];
/// The command `CONNECT`, to a host given as text.
const CONNECT_TO_NAME: [u8; 4] = [5, 1, 0, 3];
/// Success, with an empty IPv4 address and port.
const CONNECTED: [u8; 10] = [5, 0, 0, 1, 0, 0, 0, 0, 0, 0];

/// Dropping it closes its port and all its connections.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    failure: watch::Receiver<Option<SendError>>,
    _listener: JoinSet<()>,
}

/// What the connections of a relay share.
struct Policy {
    http: Outbound,
    transport: Transport,
    failure: watch::Sender<Option<SendError>>,
}

impl Relay {
    pub(super) async fn start(http: Outbound, transport: Transport) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let (sender, failure) = watch::channel(None);
        let policy = Arc::new(Policy {
            http,
            transport,
            failure: sender,
        });
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            // After an error the client's next connection fails, and the client is replaced along with its relay.
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                if connections.len() < CONNECTIONS_MAX {
                    connections.spawn(Arc::clone(&policy).serve(client));
                }
            }
        });
        Ok(Self {
            address,
            failure,
            _listener: task,
        })
    }

    /// Why no broker was reached since the last successful connection. SOCKS5 cannot carry the reason.
    pub(super) fn failure(&self) -> Option<SendError> {
        self.failure.borrow().clone()
    }
}

impl Policy {
    async fn serve(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let (host, port) = timeout(REQUEST_TIMEOUT, read_request(&mut client)).await??;
        let connected = match Server::new(&host, port) {
            Some(server) => server.connect(&self.http, self.transport).await,
            None => Err(SendError::Unusable(format!(
                "the cluster names the broker {host:?} with port {port}; expected a host name or an IPv4 address"
            ))),
        };
        self.failure.send_modify(|failure| match (&connected, &*failure) {
            // A forbidden broker is no reason to give up while an allowed one may recover.
            (Err(SendError::Unusable(_)), Some(SendError::NoConnection(_))) => {}
            _ => *failure = connected.as_ref().err().cloned(),
        });
        let mut broker = connected.map_err(io::Error::other)?;
        client.write_all(&CONNECTED).await?;
        let ((mut requests, mut to_client), (mut responses, mut to_broker)) = (client.split(), broker.split());
        // The end of either side closes both, so that a broker cannot keep a connection that the client has left.
        tokio::select! {
            copied = copy(&mut requests, &mut to_broker) => copied.map(drop),
            copied = copy(&mut responses, &mut to_client) => copied.map(drop),
        }
    }
}

/// Reads the host and port. It accepts only the form that rskafka sends.
async fn read_request(client: &mut TcpStream) -> io::Result<(String, u16)> {
    expect(client, GREETING).await?;
    client.write_all(&NO_AUTHENTICATION).await?;
    expect(client, CONNECT_TO_NAME).await?;
    let mut host = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut host).await?;
    Ok((String::from_utf8_lossy(&host).into_owned(), client.read_u16().await?))
}

async fn expect<const N: usize>(client: &mut TcpStream, expected: [u8; N]) -> io::Result<()> {
    let mut received = [0; N];
    client.read_exact(&mut received).await?;
    if received != expected {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(())
}
