//! A port that refuses connections, and that the system gives to no other test.
//!
//! Binding without listening is not portable: macOS drops the SYN, so the client times out. A connected socket holds its port too, but
//! matches only its peer's packets, so all others get a reset.

#![expect(clippy::unwrap_used, reason = "a panic is the test's report")]

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};

/// Holds the port until it is dropped. A server can still bind it by number, which ends the refusals.
pub struct ClosedPort {
    /// On the loopback interface, unless given to [`Self::at`].
    pub addr: SocketAddr,
    /// Without a trailing slash.
    pub url: String,
    _connection: (Socket, TcpStream),
}

impl ClosedPort {
    /// Takes a free port.
    #[expect(clippy::new_without_default, reason = "it opens sockets")]
    pub fn new() -> Self {
        Self::at((Ipv4Addr::LOCALHOST, 0).into()).unwrap()
    }

    /// Fails while a server listens there.
    pub fn at(addr: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&addr.into())?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.connect(&listener.local_addr()?.into())?;
        let addr = socket.local_addr()?.as_socket().unwrap();
        // Another test's client may still be calling an earlier owner of the listener's port.
        let peer = loop {
            let (peer, from) = listener.accept()?;
            if from == addr {
                break peer;
            }
        };
        Ok(Self { addr, url: format!("http://{addr}"), _connection: (socket, peer) })
    }
}
