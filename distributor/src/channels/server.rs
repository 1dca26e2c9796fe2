//! Connections under the address policy, for protocols that run on TCP with or without TLS.

use std::fmt;
use std::net::Ipv6Addr;

use outbound::{Outbound, SendError};
use tokio::net::TcpStream;

/// Whether a connection will be encrypted. Without TLS, the policy's rules for `http` apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Tls,
    Plain,
}

/// A host and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Server {
    host: String,
    port: u16,
}

impl Server {
    /// None unless `host` is a name, an IPv4 address, or an IPv6 address in brackets.
    ///
    /// The policy reads the server as part of a URL, so a character such as `/` would let it check another port than is used.
    pub(super) fn new(host: &str, port: u16) -> Option<Self> {
        let is_name =
            !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        let in_brackets = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        let is_ipv6 = in_brackets.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
        ((is_name || is_ipv6) && port != 0).then(|| Self { host: host.to_owned(), port })
    }

    /// The name that its certificate must have.
    pub(super) fn name(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// Applies the policy as far as that is possible without a DNS lookup.
    pub(super) fn check(&self, http: &Outbound, transport: Transport) -> Result<(), SendError> {
        http.check(&format!("https://{self}"))?;
        match transport {
            Transport::Tls => Ok(()),
            Transport::Plain => http.check(&format!("http://{self}")).map_err(|_| self.needs_tls()),
        }
    }

    pub(super) async fn connect(&self, http: &Outbound, transport: Transport) -> Result<TcpStream, SendError> {
        self.check(http, transport)?;
        let connected = match transport {
            Transport::Tls => http.connect(&self.host, self.port).await,
            Transport::Plain => http.connect_unencrypted(&self.host, self.port).await,
        };
        let stream = connected.map_err(|error| match error {
            SendError::Unusable(_) if transport == Transport::Plain => self.needs_tls(),
            SendError::NoConnection(why) => SendError::NoConnection(format!("{self}: {why}")),
            error => error,
        })?;
        // Requests are small and each waits for its response. The connection also works if this fails.
        drop(stream.set_nodelay(true));
        Ok(stream)
    }

    fn needs_tls(&self) -> SendError {
        SendError::Unusable(format!(
            "{self}: connections without TLS are only for addresses in ALLOW_NETS and ALLOW_HOSTS"
        ))
    }
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use outbound::Rules;

    use super::*;

    #[test]
    fn hosts_are_only_names_and_addresses() {
        for host in ["db.shop.example", "kafka_1", "127.0.0.1", "[::1]"] {
            assert!(Server::new(host, 1).is_some(), "{host}");
        }
        for host in ["", "a/", "a#", "a?", "a@b", "a:1", "%2Ftmp", "::1", "[a]", "a b"] {
            assert_eq!(Server::new(host, 1), None, "{host}");
        }
    }

    #[test]
    fn public_servers_need_tls() {
        let http = Outbound::new(Rules::default(), None).unwrap();
        let server = Server::new("db.shop.example", 5432).unwrap();
        assert_eq!(server.check(&http, Transport::Tls), Ok(()));
        assert_eq!(server.check(&http, Transport::Plain), Err(server.needs_tls()));
    }
}
