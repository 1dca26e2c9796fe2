//! The address policy, for URLs that users choose: they must not reach what only this machine or its network can reach.
//!
//! A name is resolved once, each address is checked, and the connection goes to a checked address. So a name that resolves
//! differently the next time (DNS rebinding) gains nothing.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use tokio::sync::Semaphore;
use url::{Host, Url};

use crate::error::{ConnectFailure, Error, behind};

/// Limits concurrent DNS lookups. Each takes a blocking thread, and other work needs those too.
static LOOKUPS: Semaphore = Semaphore::const_new(64);

/// Exceptions for the internal network.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// Networks that may be reached although they are internal, also without TLS.
    pub allow_nets: Vec<IpNet>,
    /// Servers that may be reached whatever their address, also without TLS: `HOST:PORT`.
    pub allow_hosts: Vec<String>,
}

/// The addresses that a connection may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// `https`: public addresses and allowed networks.
    Secure,
    /// `http`: allowed networks.
    Plain,
    /// Allowed servers: any address.
    Trusted,
}

/// IPv4 networks that are not public: <https://www.iana.org/assignments/iana-ipv4-special-registry>
const RESERVED: [Ipv4Net; 15] = [
    Ipv4Net::new_assert(Ipv4Addr::new(0, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10),
    Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8),
    Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16),
    Ipv4Net::new_assert(Ipv4Addr::new(172, 16, 0, 0), 12),
    Ipv4Net::new_assert(Ipv4Addr::new(192, 0, 0, 0), 24),
    Ipv4Net::new_assert(Ipv4Addr::new(192, 0, 2, 0), 24),
    Ipv4Net::new_assert(Ipv4Addr::new(192, 88, 99, 0), 24),
    Ipv4Net::new_assert(Ipv4Addr::new(192, 168, 0, 0), 16),
    Ipv4Net::new_assert(Ipv4Addr::new(198, 18, 0, 0), 15),
    Ipv4Net::new_assert(Ipv4Addr::new(198, 51, 100, 0), 24),
    Ipv4Net::new_assert(Ipv4Addr::new(203, 0, 113, 0), 24),
    Ipv4Net::new_assert(Ipv4Addr::new(224, 0, 0, 0), 4),
    Ipv4Net::new_assert(Ipv4Addr::new(240, 0, 0, 0), 4),
];

/// Public IPv6 addresses, and reserved parts of them: protocols, documentation, and 6to4 with an IPv4 address inside.
const PUBLIC_V6: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0x2000, 0, 0, 0, 0, 0, 0, 0), 3);
const RESERVED_V6: [Ipv6Net; 4] = [
    Ipv6Net::new_assert(Ipv6Addr::new(0x2001, 0, 0, 0, 0, 0, 0, 0), 23),
    Ipv6Net::new_assert(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0), 32),
    Ipv6Net::new_assert(Ipv6Addr::new(0x2002, 0, 0, 0, 0, 0, 0, 0), 16),
    Ipv6Net::new_assert(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 0), 20),
];
/// Addresses that gateways translate to the IPv4 address in their last 32 bits.
const TRANSLATED: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0x64, 0xff9b, 0, 0, 0, 0, 0, 0), 96);

impl Rules {
    /// For addresses that the operator has chosen, and not users: every address may be reached.
    #[must_use]
    pub fn everything() -> Self {
        Self { allow_nets: vec![IpNet::V4(Ipv4Net::default()), IpNet::V6(Ipv6Net::default())], allow_hosts: Vec::new() }
    }

    /// Checks a URL without connecting: its form, and its address if the host is an IP literal.
    ///
    /// # Errors
    /// [`Error::Forbidden`]
    pub fn check(&self, url: &str) -> Result<(), Error> {
        self.target(url).map(drop)
    }

    /// The allowed addresses of a server, for a protocol that has its own encryption. The rules are those for `https`.
    ///
    /// # Errors
    /// [`Error::Forbidden`], or [`Error::Connect`] if the lookup fails.
    pub async fn addresses(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Error> {
        self.addresses_for("https", host, port).await
    }

    /// Like [`Self::addresses`], for a protocol without encryption. The rules are those for `http`.
    ///
    /// # Errors
    /// [`Error::Forbidden`], or [`Error::Connect`] if the lookup fails.
    pub async fn unencrypted_addresses(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Error> {
        self.addresses_for("http", host, port).await
    }

    async fn addresses_for(&self, scheme: &str, host: &str, port: u16) -> Result<Vec<SocketAddr>, Error> {
        let (url, reach) = self.target(&format!("{scheme}://{host}:{port}"))?;
        match url.host() {
            Some(Host::Ipv4(address)) => Ok(vec![(address, port).into()]),
            Some(Host::Ipv6(address)) => Ok(vec![(address, port).into()]),
            _ => (self.resolve(reach, host, port).await).map_err(|error| {
                behind(&error)
                    .cloned()
                    .unwrap_or_else(|| Error::Connect(ConnectFailure::Unreachable(error.to_string())))
            }),
        }
    }

    /// Looks a name up, and keeps the allowed addresses. If there are none, the error holds an [`Error::Forbidden`].
    pub(crate) async fn resolve(&self, reach: Reach, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let permit = LOOKUPS.acquire().await.map_err(io::Error::other)?;
        let server = (host.to_owned(), port);
        let look_up = move || {
            // The thread keeps the permit, because it goes on when the request is cancelled.
            let _permit = permit;
            server.to_socket_addrs()
        };
        let found = tokio::task::spawn_blocking(look_up).await??;
        let allowed: Vec<_> = found.filter(|found| self.allow(reach, found.ip())).collect();
        if allowed.is_empty() {
            return Err(io::Error::other(forbidden(reach, host)));
        }
        Ok(allowed)
    }

    /// Parses a URL and decides which addresses its connection may use.
    pub(crate) fn target(&self, url: &str) -> Result<(Url, Reach), Error> {
        let unusable = |why: &str| Error::Forbidden(format!("{why}; expected https://HOST/PATH"));
        let url = Url::parse(url).map_err(|error| unusable(&error.to_string()))?;
        let reach = match url.scheme() {
            "https" => Reach::Secure,
            "http" => Reach::Plain,
            other => return Err(unusable(&format!("the scheme is {other:?}"))),
        };
        if !url.username().is_empty() || url.password().is_some() {
            return Err(unusable("it has a user name or password, which belong in a header"));
        }
        let host = url.host().ok_or_else(|| unusable("it has no host"))?;
        let server = format!("{host}:{}", url.port_or_known_default().unwrap_or_default());
        let reach = if self.allow_hosts.iter().any(|allowed| allowed.eq_ignore_ascii_case(&server)) {
            Reach::Trusted
        } else {
            reach
        };
        let address = match host {
            Host::Ipv4(address) => Some(IpAddr::V4(address)),
            Host::Ipv6(address) => Some(IpAddr::V6(address)),
            Host::Domain(_) => None,
        };
        match address {
            Some(address) if !self.allow(reach, address) => Err(forbidden(reach, &address.to_string())),
            None if reach == Reach::Plain && self.allow_nets.is_empty() => Err(forbidden(reach, &server)),
            _ => Ok((url, reach)),
        }
    }

    /// Whether a connection may lead to this address.
    fn allow(&self, reach: Reach, address: IpAddr) -> bool {
        let address = embedded(address);
        let is_allowed = self.allow_nets.iter().any(|net| net.contains(&address));
        match reach {
            Reach::Trusted => true,
            Reach::Secure => is_allowed || is_public(address),
            Reach::Plain => is_allowed,
        }
    }
}

fn forbidden(reach: Reach, address: &str) -> Error {
    Error::Forbidden(match reach {
        Reach::Plain => format!("{address}: plain http is only for networks in ALLOW_NETS; use https"),
        _ => format!("{address} is an internal address; ALLOW_NETS and ALLOW_HOSTS make exceptions"),
    })
}

/// The IPv4 address inside an IPv6 one, if there is one.
fn embedded(address: IpAddr) -> IpAddr {
    let IpAddr::V6(v6) = address else { return address };
    let octets = v6.octets();
    let last = Ipv4Addr::new(octets[12], octets[13], octets[14], octets[15]);
    match v6.to_ipv4_mapped() {
        Some(v4) => v4.into(),
        None if TRANSLATED.contains(&v6) => last.into(),
        None => address,
    }
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !RESERVED.iter().any(|net| net.contains(&address)),
        IpAddr::V6(address) => PUBLIC_V6.contains(&address) && !RESERVED_V6.iter().any(|net| net.contains(&address)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(rules: &Rules, url: &str) -> bool {
        rules.target(url).is_err()
    }

    #[test]
    fn internal_addresses_are_refused_however_they_are_written() {
        let rules = Rules::default();
        for host in [
            "127.0.0.1",
            "127.1",
            "2130706433",
            "0x7f.0.0.1",
            "0",
            "10.1.2.3",
            "172.31.0.1",
            "192.168.1.1",
            "169.254.1.1",
            "100.64.0.1",
            "[::1]",
            "[::]",
            "[::ffff:127.0.0.1]",
            "[::ffff:a00:1]",
            "[::7f00:1]",
            "[64:ff9b::7f00:1]",
            "[2002:7f00:1::]",
            "[fe80::1]",
            "[fd00::1]",
            "[ff02::1]",
        ] {
            assert!(is_refused(&rules, &format!("https://{host}/hook")), "{host}");
        }
        for host in ["8.8.8.8", "172.32.0.1", "[2a00:1450::1]", "[64:ff9b::808:808]", "shop.example"] {
            assert!(!is_refused(&rules, &format!("https://{host}/hook")), "{host}");
        }
    }

    #[test]
    fn exceptions_are_made_by_network_and_by_server() {
        let rules = Rules {
            allow_nets: vec!["127.0.0.0/8".parse().unwrap()],
            allow_hosts: vec!["workflow:8400".to_owned(), "10.0.0.7:80".to_owned()],
        };
        for url in ["http://127.0.0.1:8500/", "http://[::ffff:127.0.0.1]/", "http://10.0.0.7/"] {
            assert!(!is_refused(&rules, url), "{url}");
        }
        assert_eq!(rules.target("http://Workflow:8400/").unwrap().1, Reach::Trusted);
        assert!(is_refused(&Rules::default(), "http://shop.example/"));
        assert_eq!(rules.target("http://workflow:8401/").unwrap().1, Reach::Plain);
        assert!(is_refused(&rules, "http://10.0.0.7:81/") && is_refused(&rules, "http://8.8.8.8/"));
    }

    #[test]
    fn urls_that_cannot_be_used_say_why() {
        for (url, why) in [
            ("shop.example/hook", "https://"),
            ("ftp://shop.example", "scheme"),
            ("https://", "host"),
            ("https://user:secret@shop.example", "header"),
        ] {
            let error = Rules::default().target(url).unwrap_err().to_string();
            assert!(error.contains(why) && !error.contains("secret"), "{error}");
        }
    }
}
