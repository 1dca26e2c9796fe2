//! Identifies clients, by their connection or by what a trusted proxy reports, and limits connections per client.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use ipnet::IpNet;
use parking_lot::Mutex;
use service::net::client_network;

/// Networks of trusted proxies.
#[derive(Debug, Clone, Default)]
pub(crate) struct Proxies(Vec<IpNet>);

/// How far the forwarding headers of a connection are trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    /// No proxies are configured: the headers are forwarded, but the load balancer does not use them.
    Unset,
    /// The connection comes from a trusted proxy.
    Proxy,
    /// The connection comes from any other peer: the headers are replaced.
    Untrusted,
}

impl Proxies {
    pub(crate) fn new(networks: Vec<IpNet>) -> Self {
        Self(networks)
    }

    pub(crate) fn trust(&self, peer: IpAddr) -> Trust {
        if self.0.is_empty() {
            Trust::Unset
        } else if self.contains(peer) {
            Trust::Proxy
        } else {
            Trust::Untrusted
        }
    }

    fn contains(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        self.0.iter().any(|network| network.contains(&ip))
    }

    /// The client behind a trusted proxy: the last address in the chain that is not itself a trusted proxy. `chain`
    /// holds the values of `X-Forwarded-For`, the last first. Anything that is not an address ends the chain, because
    /// the origin of everything before it is unknown.
    pub(crate) fn client<'a>(&self, peer: IpAddr, chain: impl Iterator<Item = &'a [u8]>) -> IpAddr {
        let mut client = peer;
        for hop in chain.flat_map(|value| value.rsplit(|byte| *byte == b',')) {
            let Some(ip) = address(hop) else { break };
            client = ip;
            if !self.contains(ip) {
                break;
            }
        }
        client
    }
}

/// Parses an address as proxies write it: bare, with a port, or in brackets.
fn address(text: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(text).ok()?.trim();
    if let Ok(ip) = text.parse::<IpAddr>() {
        return Some(ip);
    }
    if let Ok(with_port) = text.parse::<SocketAddr>() {
        return Some(with_port.ip());
    }
    let bare = text.strip_prefix('[')?.strip_suffix(']')?;
    bare.parse::<Ipv6Addr>().ok().map(IpAddr::V6)
}

/// Counts the connections of each client. Only clients with open connections are stored, so the limit on all
/// connections bounds the memory.
#[derive(Debug)]
pub(crate) struct ConnectionLimit {
    /// The limit per client. 0 means no limit, and nothing is counted.
    max: usize,
    open: Mutex<HashMap<IpAddr, usize>>,
}

/// One counted connection of a client. Dropping the permit releases it.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    limit: Arc<ConnectionLimit>,
    client: IpAddr,
}

/// The client has reached its limit of connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionLimitReached(pub(crate) usize);

impl ConnectionLimit {
    pub(crate) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, open: Mutex::default() })
    }

    /// Counts a connection. Returns `None` if there is no limit.
    pub(crate) fn take(self: &Arc<Self>, client: IpAddr) -> Result<Option<ConnectionPermit>, ConnectionLimitReached> {
        if self.max == 0 {
            return Ok(None);
        }
        let client = client_network(client);
        let mut open = self.open.lock();
        match open.entry(client) {
            Entry::Occupied(count) if *count.get() >= self.max => return Err(ConnectionLimitReached(self.max)),
            Entry::Occupied(mut count) => *count.get_mut() += 1,
            Entry::Vacant(first) => {
                first.insert(1);
            }
        }
        Ok(Some(ConnectionPermit { limit: Arc::clone(self), client }))
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.limit.open.lock();
        if let Entry::Occupied(mut count) = open.entry(self.client) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{ProptestConfig, any, prop};
    use proptest::{prop_assert_eq, prop_assume, proptest};

    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn proxies() -> Proxies {
        Proxies::new(["10.0.0.0/8", "2001:db8::/32"].map(|net| net.parse().unwrap()).to_vec())
    }

    #[test]
    fn only_listed_proxies_are_trusted() {
        assert_eq!(Proxies::default().trust(ip("10.1.2.3")), Trust::Unset);
        assert_eq!(proxies().trust(ip("10.1.2.3")), Trust::Proxy);
        assert_eq!(proxies().trust(ip("::ffff:10.1.2.3")), Trust::Proxy);
        assert_eq!(proxies().trust(ip("2001:db8::1")), Trust::Proxy);
        assert_eq!(proxies().trust(ip("11.1.2.3")), Trust::Untrusted);
        assert_eq!(proxies().trust(ip("2001:db9::1")), Trust::Untrusted);
    }

    #[test]
    fn the_client_is_the_last_untrusted_address_in_the_chain() {
        let client = |chain: &[&str]| {
            let values = chain.iter().rev().map(|value| value.as_bytes());
            proxies().client(ip("10.0.0.1"), values).to_string()
        };
        assert_eq!(client(&[]), "10.0.0.1", "the proxy's own request");
        assert_eq!(client(&["203.0.113.9"]), "203.0.113.9");
        assert_eq!(client(&["1.1.1.1, 203.0.113.9 , 10.9.9.9"]), "203.0.113.9");
        assert_eq!(client(&["1.1.1.1", "203.0.113.9", "10.9.9.9,10.8.8.8"]), "203.0.113.9");
        assert_eq!(client(&["10.7.7.7, 10.8.8.8"]), "10.7.7.7", "trusted all the way");
        assert_eq!(client(&["203.0.113.9, unknown, 10.8.8.8"]), "10.8.8.8");
        assert_eq!(client(&["203.0.113.9:4711"]), "203.0.113.9");
        assert_eq!(client(&["[2001:db9::1]:80"]), "2001:db9::1");
        assert_eq!(client(&["[2001:db9::1]"]), "2001:db9::1");
        assert_eq!(client(&[""]), "10.0.0.1");
    }

    #[test]
    fn connections_are_limited_per_client_and_unused_entries_are_removed() {
        let limit = ConnectionLimit::new(2);
        let (alice, bob) = (ip("192.0.2.1"), ip("2001:db8::1"));
        let first = limit.take(alice).unwrap();
        let _second = limit.take(alice).unwrap();
        assert_eq!(limit.take(alice).unwrap_err(), ConnectionLimitReached(2));
        let held = [limit.take(bob).unwrap(), limit.take(ip("2001:db8::2")).unwrap()];
        assert_eq!(limit.take(ip("2001:db8::3")).unwrap_err(), ConnectionLimitReached(2), "one network");
        drop(first);
        assert!(limit.take(alice).is_ok());
        drop(held);
        assert_eq!(limit.open.lock().len(), 1);
        let none = ConnectionLimit::new(0);
        assert!(none.take(alice).unwrap().is_none() && none.open.lock().is_empty());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]

        /// A client behind a trusted proxy cannot pretend to be another one, whatever it sends in the header.
        #[test]
        fn a_client_cannot_spoof_its_address(forged in prop::collection::vec(any::<u8>(), 0..60), real in any::<[u8; 4]>()) {
            let real = IpAddr::from(real);
            prop_assume!(proxies().trust(real) == Trust::Untrusted);
            let chain = [&forged, b", ".as_slice(), real.to_string().as_bytes(), b", 10.9.9.9"].concat();
            prop_assert_eq!(proxies().client(ip("10.0.0.1"), [chain.as_slice()].into_iter()), real);
        }
    }
}
