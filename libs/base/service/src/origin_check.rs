//! Protects a server from requests that a browser sends on behalf of foreign pages. This check is always on.
//!
//! A browser can reach every port of its own machine, and any page can make it do so. This allows two attacks. A page
//! of another origin can send a request that changes something. And a page whose DNS name is pointed at this machine
//! (DNS rebinding) looks like one of ours. Three headers that pages cannot set reveal both: `Sec-Fetch-Site`, `Origin`
//! and `Host`. Scripts do not send the first two, so they are let through.
//!
//! Pages served by this machine and those in `HOSTS` may do everything and read the answers (CORS), but without cookies
//! and passwords.
//!
//! This module only decides and does not depend on a server. `http` uses it for every server built on hyper, and `lb`
//! calls it itself.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;

use clap::Args;
use http::StatusCode;

use crate::auth::SecurityArgs;
use crate::memory::parse_limit;

/// Default port of HTTP.
const HTTP_PORT: u16 = 80;
/// Default port of HTTPS.
const HTTPS_PORT: u16 = 443;

/// Endings of names that the public DNS never resolves (RFC 6762, RFC 8375, ICANN's `internal`), so an attacker cannot
/// register them.
const PRIVATE_ENDS: [&[u8]; 4] = [b".local", b".internal", b".home.arpa", b".localdomain"];

/// Additional answer headers that a page may read.
const EXPOSED: &str = "Location, ETag, Retry-After, RateLimit-Limit, RateLimit-Remaining, RateLimit-Reset, X-Warning";
/// Methods that a page may use.
const METHODS: &str = "GET, HEAD, POST, PUT, PATCH, DELETE";
/// How long a browser may cache the permission, in seconds.
const PREFLIGHT_KEPT_SEC: &str = "600";

/// The settings of every server: allowed hosts and origins, keys and certificates, and the memory that it may use.
#[derive(Debug, Clone, Default, Args)]
pub struct DoorArgs {
    /// Comma-separated public host names of this server, and origins allowed to call it: `fleet.example`,
    /// `https://app.example`. Pages served from localhost are always allowed
    #[arg(long, env = "HOSTS", value_delimiter = ',', value_parser = Known::parse, value_name = "NAME[,ORIGIN]",
        help_heading = "Security")]
    pub hosts: Vec<Known>,

    /// Host address and port at which this container is published (set by Compose)
    #[arg(long, env = "PUBLISHED", value_parser = Published::parse, value_name = "ADDRESS:PORT",
        help_heading = "Security")]
    pub published: Option<Published>,

    /// Keys and certificates.
    #[command(flatten)]
    pub security: SecurityArgs,

    /// Memory limit of this process, at least 6m, such as 256m or 2g; it bounds admitted requests, caches and a kvstore's
    /// records. 0 detects it from the cgroup or the machine
    #[arg(long, env = "SERVICE_MEMORY", default_value = "0", value_parser = parse_limit, value_name = "SIZE",
        help_heading = "Logging and runtime")]
    pub service_memory: usize,
}

impl DoorArgs {
    /// Warns if other machines can reach a server at `ip` without a key, unless the user has chosen that. Also warns of a security setting
    /// that has no effect.
    pub fn warn_if_open(&self, ip: IpAddr) {
        self.security.warn_if_unused();
        let ip = self.published.as_ref().map_or(ip, |published| published.ip);
        if self.security.secure.is_none() && !ip.to_canonical().is_loopback() {
            tracing::warn!(
                "other machines can reach this server without a key: SECURE=1 requires one (docs/operations/security.md), SECURE=0 silences this warning"
            );
        }
    }
}

/// An entry of `HOSTS`: a name, or the origin of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Known {
    /// `None` matches any scheme.
    scheme: Option<String>,
    /// In lower case.
    host: String,
    /// `None` matches any port.
    port: Option<u16>,
}

impl Known {
    /// Reads `host`, `host:port` or `scheme://host[:port]`.
    ///
    /// # Errors
    /// What was expected, for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        const EXPECTED: &str =
            "a name such as fleet.example, or an origin such as https://app.example:3000, is expected";
        let text = text.trim().to_ascii_lowercase();
        if !text.is_ascii() {
            return Err(format!("{EXPECTED}, in the form that browsers send (xn--…)"));
        }
        let (scheme, authority) = match text.split_once("://") {
            Some((scheme, rest)) => (Some(scheme.to_owned()), rest.strip_suffix('/').unwrap_or(rest)),
            None => (None, text.as_str()),
        };
        let (host, port) = host_and_port(authority.as_bytes()).ok_or(EXPECTED)?;
        let host = String::from_utf8_lossy(host).into_owned();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._[]:".contains(&byte);
        if host.is_empty() || !host.bytes().all(is_plain) || scheme.as_deref() == Some("") {
            return Err(EXPECTED.to_owned());
        }
        // An origin without a port has its scheme's default port.
        let port = port.or_else(|| scheme.as_deref().and_then(port_of));
        Ok(Self { scheme, host, port })
    }

    fn is(&self, origin: &Origin<'_>) -> bool {
        self.host.as_bytes().eq_ignore_ascii_case(origin.host)
            && self.scheme.as_ref().is_none_or(|own| own.as_bytes().eq_ignore_ascii_case(origin.scheme))
            && (self.port.is_none() || self.port == origin.port)
    }
}

/// Where a container's host publishes its port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    ip: IpAddr,
    /// Several ports if several containers share a range.
    ports: RangeInclusive<u16>,
}

impl Published {
    /// Parses `ADDRESS:PORT` or `ADDRESS:PORT-PORT`, the format of `ports` in compose files.
    ///
    /// # Errors
    /// What was expected, for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        let read = || {
            let (ip, ports) = text.trim().rsplit_once(':')?;
            let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
            Some(Self {
                ip: ip.trim_matches(['[', ']']).parse().ok()?,
                ports: first.parse().ok()?..=last.parse().ok()?,
            })
        };
        read().ok_or_else(|| "an address and port such as 127.0.0.1:8080 is expected".to_owned())
    }
}

impl From<SocketAddr> for Published {
    fn from(addr: SocketAddr) -> Self {
        Self { ip: addr.ip(), ports: addr.port()..=addr.port() }
    }
}

/// The parts of a request that are checked.
#[derive(Debug, Clone, Copy, Default)]
pub struct Asked<'a> {
    /// It came from this machine ([`OriginCheck::is_local`]).
    pub is_local: bool,
    /// It changes something, or it switches the connection to another protocol.
    pub changes: bool,
    /// A browser asks whether a page may send a request (`OPTIONS` with `Access-Control-Request-Method`).
    pub is_preflight: bool,
    /// The host that it names, with its port.
    pub host: Option<&'a [u8]>,
    /// `Origin`.
    pub origin: Option<&'a [u8]>,
    /// `Sec-Fetch-Site`.
    pub site: Option<&'a [u8]>,
    /// A proxy has forwarded it: it has a header that pages cannot send without permission, or it uses HTTP/1.0.
    pub is_forwarded: bool,
}

/// What a page may do with the answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// Only what browsers always allow.
    Nobody,
    /// Read it. The answer gets the headers of [`readable`].
    Page,
}

/// Why a request is refused. The text says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A page of another origin wants to change something.
    #[error(
        "a page of another site ({0}) is not allowed to make changes; if it is yours, name its origin in HOSTS, or serve it from this machine (http://localhost)"
    )]
    Page(String),
    /// A public name leads to this machine's own port.
    #[error(
        "{0:?} is not a known name of this server: if it is yours, add it to HOSTS; on this machine, use localhost"
    )]
    Name(String),
}

impl Refusal {
    /// 403 for a page, 421 (Misdirected Request) for a name.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Page(_) => StatusCode::FORBIDDEN,
            Self::Name(_) => StatusCode::MISDIRECTED_REQUEST,
        }
    }
}

/// The check for one server.
#[derive(Debug, Clone)]
pub struct OriginCheck {
    hosts: Vec<Known>,
    /// Accepted in `Host`. Unlike with `hosts`, their pages on other ports get no rights.
    own_names: Vec<String>,
    /// The port that the server listens on.
    port: u16,
    /// The published ports of its container, if only the container's host can reach them.
    published: Option<RangeInclusive<u16>>,
    /// The address from which the container's host connects in that case.
    bridge: Option<IpAddr>,
}

impl OriginCheck {
    /// Creates the check for the server that listens on `port`.
    #[must_use]
    pub fn new(args: &DoorArgs, port: u16) -> Self {
        let published = args.published.as_ref().filter(|published| published.ip.is_loopback());
        Self {
            hosts: args.hosts.clone(),
            own_names: crate::own_names::configured(),
            port,
            published: published.map(|published| published.ports.clone()),
            bridge: published.and_then(|_| default_gateway(&std::fs::read_to_string("/proc/net/route").ok()?)),
        }
    }

    /// Whether `peer` is on this machine. A browser here can be used by any page.
    #[must_use]
    pub fn is_local(&self, peer: IpAddr) -> bool {
        let peer = peer.to_canonical();
        peer.is_loopback() || self.bridge == Some(peer)
    }

    /// Checks a request, and returns who may read the answer.
    ///
    /// # Errors
    /// The reason for the refusal.
    pub fn check(&self, asked: &Asked<'_>) -> Result<Reader, Refusal> {
        let local_host = asked.host.filter(|_| asked.is_local);
        let name = local_host.and_then(|host| self.public_name(host));
        if let Some((host, name)) = local_host.zip(name)
            && !self.is_configured(name)
        {
            return Err(Refusal::Name(String::from_utf8_lossy(host).into_owned()));
        }
        let origin = asked.origin.map(Origin::read);
        if let Some(Some(origin)) = &origin
            && (origin.is_loopback() || self.hosts.iter().any(|known| known.is(origin)))
        {
            return Ok(Reader::Page);
        }
        let is_foreign = match asked.site {
            Some(site) => site.eq_ignore_ascii_case(b"cross-site"),
            // Browsers send `Sec-Fetch-Site` to this machine. It can be missing behind a proxy without TLS, and then
            // `Host` may have been set by the proxy. Without TLS it is also missing for a configured name that leads here.
            None => origin.is_some_and(|origin| {
                let is_other = |name| !origin.is_some_and(|origin| origin.host.eq_ignore_ascii_case(name));
                !asked.is_forwarded && (asked.host.is_some_and(leads_here) || name.is_some_and(is_other))
            }),
        };
        // A browser sends a preflight request only for a page of another origin.
        let asks_beforehand = asked.is_preflight && origin.is_some();
        if asks_beforehand || asked.changes && is_foreign {
            let page = asked.origin.map_or("unnamed".into(), String::from_utf8_lossy);
            return Err(Refusal::Page(page.into_owned()));
        }
        Ok(Reader::Nobody)
    }

    /// The name in `host`, if it is a public DNS name with a port of this server. A proxy in front uses another port or another machine.
    fn public_name<'a>(&self, host: &'a [u8]) -> Option<&'a [u8]> {
        let (name, port) = host_and_port(host)?;
        let port = port.unwrap_or(HTTP_PORT);
        let is_ours = port == self.port || self.published.as_ref().is_some_and(|ports| ports.contains(&port));
        (is_ours && is_public_name(name)).then_some(name)
    }

    fn is_configured(&self, name: &[u8]) -> bool {
        let mut names = self.hosts.iter().map(|known| &known.host).chain(&self.own_names);
        names.any(|known| known.as_bytes().eq_ignore_ascii_case(name))
    }
}

/// The headers that allow the page of `origin` to read an answer.
pub fn readable(origin: &[u8], mut add: impl FnMut(&'static str, &[u8])) {
    add("access-control-allow-origin", origin);
    add("access-control-expose-headers", EXPOSED.as_bytes());
    add("vary", b"Origin");
}

/// The headers that answer a preflight request from the page of `origin`. `headers`: the headers that it wants to send.
/// `is_private`: it asks for permission to reach a private network.
pub fn permitted(origin: &[u8], headers: Option<&[u8]>, is_private: bool, mut add: impl FnMut(&'static str, &[u8])) {
    add("access-control-allow-origin", origin);
    add("access-control-allow-methods", METHODS.as_bytes());
    if let Some(headers) = headers {
        add("access-control-allow-headers", headers);
    }
    if is_private {
        add("access-control-allow-private-network", b"true");
    }
    add("access-control-max-age", PREFLIGHT_KEPT_SEC.as_bytes());
    add("vary", b"Origin, Access-Control-Request-Headers, Access-Control-Request-Private-Network");
}

/// The origin of a page, as browsers send it.
#[derive(Debug, Clone, Copy)]
struct Origin<'a> {
    scheme: &'a [u8],
    host: &'a [u8],
    port: Option<u16>,
}

impl<'a> Origin<'a> {
    /// Returns `None` for `null`, which pages from files and sandboxes send, and for anything that is not an origin.
    fn read(text: &'a [u8]) -> Option<Self> {
        let at = text.windows(3).position(|three| three == b"://")?;
        let (scheme, authority) = (&text[..at], &text[at + 3..]);
        let (host, port) = host_and_port(authority)?;
        let port = port.or_else(|| port_of(std::str::from_utf8(scheme).ok()?));
        Some(Self { scheme, host, port })
    }

    /// Whether the page is served by this machine to itself.
    fn is_loopback(&self) -> bool {
        let is_web = self.scheme.eq_ignore_ascii_case(b"http") || self.scheme.eq_ignore_ascii_case(b"https");
        is_web && is_loopback_host(self.host)
    }
}

fn port_of(scheme: &str) -> Option<u16> {
    match scheme {
        "http" => Some(HTTP_PORT),
        "https" => Some(HTTPS_PORT),
        _ => None,
    }
}

/// Splits `host[:port]`. An IPv6 address keeps its brackets, and a name loses a dot at its end.
fn host_and_port(text: &[u8]) -> Option<(&[u8], Option<u16>)> {
    let digits = text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let (host, port) = match text[..text.len() - digits].split_last() {
        Some((b':', host)) => (host, std::str::from_utf8(&text[host.len() + 1..]).ok()?),
        _ => (text, ""),
    };
    let is_whole = if host.starts_with(b"[") { host.ends_with(b"]") } else { !host.contains(&b':') };
    let port = if port.is_empty() { None } else { Some(port.parse().ok()?) };
    is_whole.then_some((host.strip_suffix(b".").unwrap_or(host), port))
}

/// Whether `host[:port]` always means this machine.
#[must_use]
pub fn leads_here(host: &[u8]) -> bool {
    host_and_port(host).is_some_and(|(host, _)| is_loopback_host(host))
}

/// Whether a host always means this machine. `0.0.0.0` leads here too.
fn is_loopback_host(host: &[u8]) -> bool {
    if ends_with(host, b"localhost") {
        return host.len() == b"localhost".len() || ends_with(host, b".localhost");
    }
    let bare = host.strip_prefix(b"[").and_then(|host| host.strip_suffix(b"]")).unwrap_or(host);
    let ip = std::str::from_utf8(bare).ok().and_then(|bare| bare.parse::<IpAddr>().ok());
    ip.map(|ip| ip.to_canonical()).is_some_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

/// Whether anybody could have registered this name: it is not an address, not a single word such as a container's name,
/// and not private.
fn is_public_name(host: &[u8]) -> bool {
    let Some(dot) = host.iter().rposition(|byte| *byte == b'.') else {
        return false;
    };
    // Browsers and curl treat a host whose last part is a number as an IPv4 address, in any notation.
    let last = &host[dot + 1..];
    let is_address = host.starts_with(b"[") || last.iter().all(u8::is_ascii_digit) || last.starts_with(b"0x");
    !is_address && !ends_with(host, b".localhost") && !PRIVATE_ENDS.iter().any(|end| ends_with(host, end))
}

fn ends_with(host: &[u8], end: &[u8]) -> bool {
    host.len() >= end.len() && host[host.len() - end.len()..].eq_ignore_ascii_case(end)
}

/// The default gateway in the kernel's routing table. A container's host connects from this address.
fn default_gateway(routes: &str) -> Option<IpAddr> {
    let mut rows = routes.lines().skip(1).map(|row| row.split_ascii_whitespace().skip(1));
    rows.find_map(|mut columns| {
        let (destination, gateway) = (columns.next()?, columns.next()?);
        let gateway = u32::from_str_radix(gateway, 16).ok().filter(|gateway| *gateway != 0)?;
        // The number shows network byte order as a native integer.
        (destination == "00000000").then(|| Ipv4Addr::from(gateway.to_ne_bytes()).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PORT: u16 = 8080;

    fn door(hosts: &str) -> OriginCheck {
        let hosts = hosts.split(',').filter(|host| !host.is_empty());
        let args = DoorArgs {
            service_memory: 0,
            security: Default::default(),
            hosts: hosts.map(|host| Known::parse(host).unwrap()).collect(),
            published: None,
        };
        OriginCheck::new(&args, PORT)
    }

    /// A changing request over loopback.
    fn change<'a>(host: &'a str, origin: &'a str, site: &'a str) -> Asked<'a> {
        let some = |text: &'a str| (!text.is_empty()).then_some(text.as_bytes());
        Asked {
            is_local: true,
            changes: true,
            host: some(host),
            origin: some(origin),
            site: some(site),
            ..Asked::default()
        }
    }

    fn status(result: Result<Reader, Refusal>) -> u16 {
        result.map_or_else(|refusal| refusal.status().as_u16(), |_| 200)
    }

    #[test]
    fn pages_of_other_sites_change_nothing() {
        for (host, origin, site) in [
            ("127.0.0.1:8080", "https://evil.example", "cross-site"),
            ("LOCALHOST:8080", "https://evil.example", "Cross-Site"),
            ("192.168.1.5:8080", "https://evil.example", "cross-site"),
            ("127.0.0.1:8080", "null", "cross-site"),
            ("127.0.0.1:8080", "", "cross-site"),
            ("127.0.0.1:8080", "http://localhost.evil.example", "cross-site"),
            ("127.0.0.1:8080", "http://notlocalhost", "cross-site"),
            ("127.0.0.1:8080", "http://127.0.0.1.evil.example:8080", "cross-site"),
            ("127.0.0.1:8080", "ftp://localhost", "cross-site"),
            // Browsers without `Sec-Fetch-Site`, and WebSockets.
            ("127.0.0.1:8080", "http://evil.example:8080", ""),
            ("[::1]:8080", "http://evil.example", ""),
            ("lb.localhost", "http://evil.example", ""),
            // Browsers treat `0.0.0.0` as another machine, but it is this one.
            ("0.0.0.0:8080", "http://evil.example", ""),
            ("[::ffff:7f00:1]:8080", "http://evil.example", ""),
            ("localhost:8080", "null", ""),
        ] {
            let refused = door("").check(&change(host, origin, site)).unwrap_err();
            assert_eq!(refused.status(), 403, "{host} {origin} {site}");
            assert!(refused.to_string().contains("HOSTS"), "{refused}");
        }
    }

    #[test]
    fn everybody_else_passes() {
        for (host, origin, site) in [
            // Scripts, with and without a host.
            ("127.0.0.1:8080", "", ""),
            ("", "", ""),
            // The server's own page, under any name, and addresses that the user types.
            ("127.0.0.1:8080", "http://127.0.0.1:8080", "same-origin"),
            ("fleet.example", "https://fleet.example", "same-origin"),
            ("fleet.example", "http://fleet.example", ""),
            ("mylaptop:8080", "http://mylaptop:8080", ""),
            ("127.0.0.1:8080", "", "none"),
            // A form in a local file.
            ("127.0.0.1:8080", "null", "same-origin"),
            // Over the network without TLS, own and foreign pages look alike.
            ("192.168.1.5:8080", "http://fleet.example", ""),
        ] {
            assert_eq!(status(door("").check(&change(host, origin, site))), 200, "{host} {origin} {site}");
        }
        let reading = Asked { changes: false, ..change("127.0.0.1:8080", "https://evil.example", "cross-site") };
        assert_eq!(door("").check(&reading), Ok(Reader::Nobody), "a link leads here");
        let behind_nginx = Asked { is_forwarded: true, ..change("127.0.0.1:8080", "http://fleet.example", "") };
        assert_eq!(door("").check(&behind_nginx), Ok(Reader::Nobody));
    }

    #[test]
    fn pages_of_this_machine_may_read_the_answers() {
        for origin in [
            "http://localhost:3000",
            "http://127.0.0.1",
            "https://127.1.2.3:1",
            "http://[::1]:5173",
            "http://app.LOCALHOST:3000",
            "http://0.0.0.0:8000",
        ] {
            let asked = change("127.0.0.1:8080", origin, "cross-site");
            assert_eq!(door("").check(&asked), Ok(Reader::Page), "{origin}");
        }
    }

    #[test]
    fn hosts_open_the_door() {
        let known =
            door("fleet.example, HTTPS://App.example/,http://other.example:3000,[2001:db8::1]:80,tauri://localhost");
        let page = |origin| status(known.check(&change("127.0.0.1:8080", origin, "cross-site")));
        for (origin, expected) in [
            ("https://app.example", 200),
            ("https://app.example:443", 200),
            ("https://app.example:444", 403),
            ("http://app.example", 403),
            ("http://other.example:3000", 200),
            ("http://other.example", 403),
            ("https://fleet.example:1234", 200),
            ("http://[2001:db8::1]", 200),
            ("tauri://localhost", 200),
            ("https://sub.fleet.example", 403),
        ] {
            assert_eq!(page(origin), expected, "{origin}");
        }
        // Browsers send no `Sec-Fetch-Site` to a name without TLS.
        let by_name = |origin| status(known.check(&change("app.example:8080", origin, "")));
        let origins = ["http://app.example:8080", "http://evil.example", "null"];
        assert_eq!(origins.map(by_name), [200, 403, 403]);
        let name = |host| status(known.check(&change(host, "", "")));
        assert_eq!((name("fleet.example:8080"), name("Fleet.Example.:8080")), (200, 200));
        assert_eq!((name("app.example:8080"), name("evil.example:8080")), (200, 421));
    }

    #[test]
    fn a_rebound_name_reads_nothing() {
        let get = |host: &str| {
            let asked = Asked { changes: false, ..change(host, "", "") };
            status(door("").check(&asked))
        };
        for host in ["evil.example:8080", "EVIL.example.:8080", "127.0.0.1.evil.example:8080", "a.b:8080"] {
            assert_eq!(get(host), 421, "{host}");
        }
        for host in [
            "127.0.0.1:8080",
            "127.1:8080",
            "0x7f.0x1:8080",
            "[::1]:8080",
            "localhost:8080",
            "a.localhost:8080",
            "lb:8080",
            "host.docker.internal:8080",
            "lb.default.svc.cluster.local:8080",
            "localhost.localdomain:8080",
            // A proxy on another port.
            "fleet.example",
            "fleet.example:443",
            "fleet.example:80800",
            "",
            ":8080",
        ] {
            assert_eq!(get(host), 200, "{host}");
        }
        let elsewhere = Asked { is_local: false, ..change("evil.example:8080", "", "") };
        assert_eq!(status(door("").check(&elsewhere)), 200, "from another machine");
        let at_80 = OriginCheck::new(&DoorArgs::default(), 80);
        assert_eq!(status(at_80.check(&change("evil.example", "", ""))), 421);
    }

    #[test]
    fn a_preflight_is_granted_to_whom_a_change_would_be() {
        let ask = |origin| {
            let asked = Asked { changes: false, is_preflight: true, ..change("127.0.0.1:8080", origin, "cross-site") };
            door("").check(&asked)
        };
        assert_eq!(ask("http://localhost:3000"), Ok(Reader::Page));
        assert_eq!(status(ask("https://evil.example")), 403);
    }

    #[test]
    fn a_container_published_on_loopback_takes_its_host_for_local() {
        let routes = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n\
                      eth0\t000012AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
                      eth0\t00000000\t010012AC\t0003\t0\t0\t0\t00000000\t0\t0\t0\n";
        let bridge = default_gateway(routes);
        if cfg!(target_endian = "little") {
            assert_eq!(bridge, Some(Ipv4Addr::new(172, 18, 0, 1).into()));
        }
        assert_eq!(default_gateway(""), None);
        let with = |published: &str| {
            let args = DoorArgs {
                service_memory: 0,
                security: Default::default(),
                hosts: Vec::new(),
                published: Some(Published::parse(published).unwrap()),
            };
            OriginCheck { bridge, ..OriginCheck::new(&args, PORT) }
        };
        let container = with("127.0.0.1:9001-9003");
        assert!(container.is_local(bridge.unwrap()) && !container.is_local(Ipv4Addr::new(172, 18, 0, 7).into()));
        assert_eq!(status(container.check(&change("evil.example:9002", "", ""))), 421);
        assert_eq!(status(container.check(&change("evil.example:9004", "", ""))), 200);
        assert_eq!(status(with("0.0.0.0:9002").check(&change("fleet.example:9002", "", ""))), 200);
        assert!(Published::parse("[::1]:80").unwrap().ip.is_loopback());
        assert!(Published::parse("8080").is_err() && Published::parse("localhost:8080").is_err());
    }

    #[test]
    fn entries_of_hosts_are_names_or_origins() {
        for bad in [
            "",
            "*",
            "https://",
            "://x",
            "a b",
            "https://app.example/path",
            "u@x",
            "x:y",
            "x:99999",
            "füür.example",
            "1:2:3",
        ] {
            let error = Known::parse(bad).unwrap_err();
            assert!(error.contains("fleet.example"), "{bad}: {error}");
        }
    }
}
