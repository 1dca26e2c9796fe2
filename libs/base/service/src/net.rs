//! Opens ports, with helpful errors.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

/// Connections that may wait to be accepted. With the usual 128, the kernel drops a burst's further connections, and their
/// clients wait for seconds. The kernel lowers the number to its own limit (`net.core.somaxconn`).
const BACKLOG: u32 = 4_096;

/// A listener could not be opened. Its text names the port, the service it is for, and what helps.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// Somebody else listens there.
    #[error("port {} (for {service}) is taken on {}: stop the program that listens there, or {remedy}", addr.port(), addr.ip())]
    Taken {
        /// Which service wanted it.
        service: String,
        /// The address.
        addr: SocketAddr,
        /// Which flag helps.
        remedy: String,
    },
    /// Anything else (no permission for a low port, no such address).
    #[error("cannot listen on {addr} (for {service}): {source}; to choose another address, {remedy}")]
    Other {
        /// Which service wanted it.
        service: String,
        /// The address.
        addr: SocketAddr,
        /// Which flag helps.
        remedy: String,
        /// What the system said.
        source: std::io::Error,
    },
}

/// Listens on `addr` for `service`. `remedy` completes the sentence "stop the program that listens there, or …".
///
/// # Errors
/// [`BindError`], which names port, service and remedy.
pub async fn bind(service: &str, addr: SocketAddr, remedy: &str) -> Result<TcpListener, BindError> {
    listen(addr).map_err(|source| {
        let (service, remedy) = (service.to_owned(), remedy.to_owned());
        match source.kind() {
            ErrorKind::AddrInUse => BindError::Taken { service, addr, remedy },
            _ => BindError::Other { service, addr, remedy, source },
        }
    })
}

fn listen(addr: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => match TcpSocket::new_v6() {
            // `[::]` means all addresses of both families, whatever the system's default, and on a kernel without IPv6.
            Err(_) if addr.ip().is_unspecified() => return listen((Ipv4Addr::UNSPECIFIED, addr.port()).into()),
            socket => socket.and_then(|socket| SockRef::from(&socket).set_only_v6(false).map(|()| socket))?,
        },
    };
    // A restarted server gets its port while old connections linger. On Windows the option would share a port that is in use.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(addr)?;
    socket.listen(BACKLOG)
}

/// The URL at which this machine reaches a server that listens on `addr`.
#[must_use]
pub fn own_url(addr: SocketAddr) -> String {
    let ip = match addr.ip() {
        // Also for `[::]`, because a container without IPv6 has no `::1`.
        ip if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        ip => ip,
    };
    format!("http://{}", SocketAddr::new(ip, addr.port()))
}

/// The network that counts as one client: a single IPv4 address, or an IPv6 /64, because an IPv6 customer can choose
/// any address in it.
#[must_use]
pub fn client_network(client: IpAddr) -> IpAddr {
    match client.to_canonical() {
        IpAddr::V4(ip) => IpAddr::V4(ip),
        IpAddr::V6(ip) => IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_burst_of_connections_waits_in_the_backlog() {
        let limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let burst = limit.trim().parse::<usize>().unwrap().min(400);
        let listener = bind("lb", "127.0.0.1:0".parse().unwrap(), "").await.unwrap();
        for number in 0..burst {
            let connecting = tokio::net::TcpStream::connect(listener.local_addr().unwrap());
            let connected = tokio::time::timeout(std::time::Duration::from_secs(30), connecting).await;
            assert!(matches!(connected, Ok(Ok(_))), "connection {number}: {connected:?}");
        }
    }

    #[tokio::test]
    async fn a_taken_port_names_port_service_and_remedy() {
        let first = bind("first", "127.0.0.1:0".parse().unwrap(), "use --listen").await.unwrap();
        let addr = first.local_addr().unwrap();
        let error = bind("lb", addr, "use --port-base").await.unwrap_err().to_string();
        for part in [addr.port().to_string().as_str(), "lb", "--port-base"] {
            assert!(error.contains(part), "{error:?} should contain {part:?}");
        }
    }
}
