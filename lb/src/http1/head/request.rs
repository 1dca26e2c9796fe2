//! Converts the head of a client's request to the head for the gateway.
//!
//! - `X-Forwarded-For` gets the client's address at its end. `X-Forwarded-Proto` and `-Host` are added unless a proxy
//!   in front has set them. If trusted proxies are configured, forwarding headers from anyone else are dropped.
//! - `X-Request-Id` is added if it is missing. `Host` is kept.
//! - If traces are exported, the request becomes part of a trace (`traces`). Otherwise `traceparent` is forwarded like
//!   any other header.
//! - The headers that browsers send about the requesting page are checked here (`service::origin_check`). If its origin
//!   is allowed, these headers are removed, so that the services behind need not check again.

use std::io::Write as _;
use std::mem::MaybeUninit;
use std::net::IpAddr;

use access::{CLIENT_HEADER, credential};
use http::HeaderName;
use httparse::{Header, Status};
use service::origin_check::{Asked, OriginCheck, Reader, permitted, readable};
use service::secrets::without_callback_token;
use trace::Tracer;

use super::read::{Lengths, Options, is, is_hop_by_hop, lines_end_with_crlf};
use super::{Framing, header};
use crate::admission::clients::{Proxies, Trust};
use crate::error::ProxyError;
use crate::limits::{HEADERS_MAX, Limits, REQUEST_ID_MAX_BYTES};
use crate::outage;
use crate::telemetry::access_entry::{Credential, Entry};
use crate::telemetry::traces::Incoming;

/// Methods that need special treatment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    Get,
    Head,
    Options,
    Put,
    Delete,
    Post,
    Other,
}

/// The properties of a request that decide how it is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) framing: Framing,
    pub(crate) is_http10: bool,
    /// The client wants to send further requests.
    pub(crate) keep_alive: bool,
    /// The client waits for "100 Continue" before it sends the body.
    pub(crate) expects_continue: bool,
    /// The client wants to switch the connection to another protocol.
    pub(crate) upgrade: bool,
    /// It has an `Idempotency-Key`, which the gateway gets too.
    pub(crate) has_idempotency_key: bool,
    /// It is a CORS preflight request from an allowed origin.
    pub(crate) is_preflight: bool,
    /// Its `Accept` header names HTML, as that of a browser does when it opens a page.
    pub(crate) accepts_html: bool,
}

impl Request {
    /// Whether it is safe to send the request twice: its method is idempotent, or it has an `Idempotency-Key`.
    pub(crate) fn is_retryable(&self) -> bool {
        match self.method {
            Method::Get | Method::Head | Method::Options | Method::Put | Method::Delete => !self.upgrade,
            Method::Post => self.has_idempotency_key,
            Method::Other => false,
        }
    }

    /// Whether its method is safe (RFC 9110, section 9.2.1), so that it changes nothing.
    pub(crate) fn is_safe(&self) -> bool {
        matches!(self.method, Method::Get | Method::Head | Method::Options)
    }
}

/// Where a request comes from, and what is needed to write the headers about it.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    /// The address of the connection.
    pub(crate) peer: IpAddr,
    /// How far its forwarding headers are trusted.
    pub(crate) trust: Trust,
    pub(crate) proxies: &'a Proxies,
    /// Creates ids for requests that have none.
    pub(crate) new_id: &'a dyn Fn() -> u128,
    /// Makes the request part of a trace.
    pub(crate) tracer: &'a Tracer,
    /// Decides which browser origins are allowed.
    pub(crate) origin_check: &'a OriginCheck,
    /// The connection has TLS.
    pub(crate) is_tls: bool,
    /// With `SECURE=1`: the proof that makes the services trust the client address that lb reports.
    pub(crate) proxy_proof: Option<&'a str>,
}

/// The headers that a browser sends about the requesting page.
#[derive(Debug, Default)]
struct BrowserHeaders<'b> {
    origin: Option<&'b [u8]>,
    site: Option<&'b [u8]>,
    /// The request has `Access-Control-Request-Method`. The next two fields hold the other headers of a CORS preflight.
    has_request_method: bool,
    requested_headers: Option<&'b [u8]>,
    requests_private_network: bool,
    /// A header shows that a proxy has forwarded the request.
    is_forwarded: bool,
}

impl<'b> BrowserHeaders<'b> {
    /// Stores the header if it is one of these. Returns true for `Origin` and `Sec-Fetch-Site`, which `check_origin`
    /// forwards only if the origin is not an allowed one.
    fn capture(&mut self, name: &str, value: &'b [u8]) -> bool {
        match name.len() {
            3 => self.is_forwarded |= is(name, "via"),
            6 if is(name, "origin") && self.origin.is_none() => {
                self.origin = Some(value);
                return true;
            }
            9 => self.is_forwarded |= is(name, "forwarded"),
            14 if is(name, "sec-fetch-site") && self.site.is_none() => {
                self.site = Some(value);
                return true;
            }
            29 => self.has_request_method |= is(name, "access-control-request-method"),
            30 if is(name, "access-control-request-headers") => self.requested_headers = Some(value),
            38 if is(name, "access-control-request-private-network") => {
                self.requests_private_network = value == b"true"
            }
            _ => {}
        }
        false
    }
}

/// Reads a request's head from the beginning of `input`. Returns `None` while the head is incomplete, otherwise its
/// length and the request's properties. `out` gets the head for the gateway, without the framing header
/// ([`Framing::finish`]). `entry` always gets the fields for the access log.
pub(crate) fn read(
    input: &[u8],
    origin: Origin<'_>,
    limits: &Limits,
    out: &mut Vec<u8>,
    entry: &mut Entry,
) -> Result<Option<(usize, Request)>, ProxyError> {
    let mut room = [const { MaybeUninit::uninit() }; HEADERS_MAX];
    let mut head = httparse::Request::new(&mut []);
    let length = match head.parse_with_uninit_headers(input, &mut room) {
        Ok(Status::Complete(length)) => length,
        Ok(Status::Partial) => return Ok(None),
        Err(error) => return Err(parse_error(error)),
    };
    let method = head.method.unwrap_or_default();
    let target = head.path.unwrap_or_default();
    entry.client = origin.peer;
    entry.method.extend_from_slice(method.as_bytes());
    entry.path.extend_from_slice(without_callback_token(path(target)).as_bytes());
    entry.is_http10 = head.version == Some(0);
    if !lines_end_with_crlf(&input[..length]) {
        return Err(ProxyError::Malformed("a line does not end with CRLF"));
    }
    out.clear();
    let mut writer = Writer {
        out,
        entry,
        limits,
        options: Options::of(head.headers),
        is_http10: head.version == Some(0),
        host: None,
    };
    writer.target(method, target)?;
    let request = writer.headers(method, head.headers, origin)?;
    Ok(Some((length, request)))
}

fn parse_error(error: httparse::Error) -> ProxyError {
    match error {
        httparse::Error::TooManyHeaders => ProxyError::TooManyHeaders,
        httparse::Error::HeaderName => ProxyError::Malformed("a header name is invalid, or a line is folded"),
        httparse::Error::HeaderValue => ProxyError::Malformed("a header value has an invalid character"),
        httparse::Error::NewLine => ProxyError::Malformed("a line does not end with CRLF"),
        httparse::Error::Version => ProxyError::Malformed("the version is neither HTTP/1.1 nor HTTP/1.0"),
        _ => ProxyError::Malformed("the request line is not METHOD PATH VERSION"),
    }
}

/// The path of a target without the query, which may hold private data.
fn path(target: &str) -> &str {
    let origin_form = absolute(target).map_or(target, |(_, rest)| rest);
    let path = origin_form.split('?').next().unwrap_or_default();
    if path.is_empty() { "/" } else { path }
}

/// Splits a target in absolute form into authority and path.
fn absolute(target: &str) -> Option<(&str, &str)> {
    let scheme = target.get(..7)?;
    if !scheme.eq_ignore_ascii_case("http://") {
        return None;
    }
    let rest = &target[7..];
    Some(rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len())))
}

/// A name or an address, with or without a port.
fn is_authority(text: &[u8]) -> bool {
    let (host, port) = match text {
        [b'[', rest @ ..] => match rest.iter().position(|byte| *byte == b']') {
            Some(end) if rest[..end].iter().all(|byte| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.')) => {
                (&rest[..end], &rest[end + 1..])
            }
            _ => return false,
        },
        _ => text.split_at(text.iter().position(|byte| *byte == b':').unwrap_or(text.len())),
    };
    let is_port = match port {
        [] => true,
        [b':', digits @ ..] => digits.len() <= 5 && digits.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._~%!$&'()*+;=:".contains(byte) || !byte.is_ascii();
    is_port && !host.is_empty() && host.iter().all(is_name)
}

/// Writes the new head.
struct Writer<'a, 'b> {
    out: &'a mut Vec<u8>,
    entry: &'a mut Entry,
    limits: &'a Limits,
    options: Options,
    is_http10: bool,
    /// The authority of a target in absolute form. It takes precedence over `Host` (RFC 9112, section 3.2.2).
    host: Option<&'b [u8]>,
}

impl<'b> Writer<'_, 'b> {
    /// The request line, in origin form.
    fn target(&mut self, method: &str, target: &'b str) -> Result<(), ProxyError> {
        if method == "CONNECT" {
            return Err(ProxyError::Unsupported("CONNECT"));
        }
        if target.len() > self.limits.uri_bytes {
            return Err(ProxyError::UriTooLong(self.limits.uri_bytes));
        }
        if target.contains('#') {
            return Err(ProxyError::Malformed("the target has a fragment"));
        }
        let origin_form = match absolute(target) {
            Some((authority, rest)) => {
                if !is_authority(authority.as_bytes()) {
                    return Err(ProxyError::Malformed("the target URL has an invalid host or port"));
                }
                self.host = Some(authority.as_bytes());
                rest
            }
            None if target.starts_with('/') || (target == "*" && method == "OPTIONS") => target,
            None => return Err(ProxyError::Malformed("the target is neither a path nor an http:// URL")),
        };
        self.out.extend_from_slice(method.as_bytes());
        self.out.extend_from_slice(b" ");
        if self.host.is_some() && !origin_form.starts_with('/') {
            self.out.extend_from_slice(b"/");
        }
        self.out.extend_from_slice(origin_form.as_bytes());
        self.out.extend_from_slice(b" HTTP/1.1\r\n");
        Ok(())
    }

    /// Copies the end-to-end headers, checks them, and adds the forwarding headers.
    fn headers(&mut self, method: &str, headers: &[Header<'b>], origin: Origin<'_>) -> Result<Request, ProxyError> {
        let mut lengths = Lengths::default();
        let mut request = Request {
            method: match method {
                "GET" => Method::Get,
                "HEAD" => Method::Head,
                "OPTIONS" => Method::Options,
                "PUT" => Method::Put,
                "DELETE" => Method::Delete,
                "POST" => Method::Post,
                _ => Method::Other,
            },
            framing: Framing::None,
            is_http10: self.is_http10,
            keep_alive: !self.options.close && (!self.is_http10 || self.options.keep_alive),
            expects_continue: false,
            upgrade: false,
            has_idempotency_key: false,
            is_preflight: false,
            accepts_html: false,
        };
        let mut page = BrowserHeaders::default();
        let (mut hosts, mut bytes) = (0, 0);
        let (mut host, mut upgrade) = (None, None);
        let mut incoming = origin.tracer.is_on().then(Incoming::default);
        let (mut has_proto, mut has_forwarded_host, mut has_id, mut has_forwarded_for) = (false, false, false, false);
        for &Header { name, value } in headers {
            bytes += name.len() + value.len();
            // The length of a name excludes most candidates.
            match name.len() {
                4 if is(name, "host") => {
                    hosts += 1;
                    host = Some(value);
                    continue;
                }
                6 if is(name, "expect") => {
                    if !value.eq_ignore_ascii_case(b"100-continue") {
                        return Err(ProxyError::Expectation);
                    }
                    request.expects_continue = !self.is_http10;
                    continue;
                }
                7 if is(name, "upgrade") => upgrade = upgrade.or(Some(value)),
                14 if is(name, "content-length") => {
                    lengths.content_length(value).map_err(ProxyError::Malformed)?;
                    continue;
                }
                15 if is(name, "x-forwarded-for") => {
                    has_forwarded_for = true;
                    continue;
                }
                17 if is(name, "transfer-encoding") => {
                    lengths.transfer_encoding(value).map_err(ProxyError::Malformed)?
                }
                _ => {}
            }
            if is_hop_by_hop(name) || self.options.names(headers, name) || page.capture(name, value) {
                continue;
            }
            match name.len() {
                10 | 11 if incoming.as_mut().is_some_and(|incoming| incoming.capture(name, value)) => continue,
                6 if is(name, "accept") => request.accepts_html |= outage::accepts_html(value),
                7 if is(name, "referer") => self.entry.referer.extend_from_slice(value),
                10 if is(name, "user-agent") => self.entry.user_agent.extend_from_slice(value),
                12 if is(name, "x-request-id") => {
                    if has_id || !is_id(value) {
                        continue;
                    }
                    has_id = true;
                    self.entry.request_id.extend_from_slice(value);
                }
                15 if is(name, "idempotency-key") => request.has_idempotency_key |= !value.trim_ascii().is_empty(),
                16 | 17 if is_forwarding(name) && origin.trust == Trust::Untrusted => continue,
                16 if is(name, "x-forwarded-host") => has_forwarded_host = true,
                17 if is(name, "x-forwarded-proto") => has_proto = true,
                _ if is(name, CLIENT_HEADER) => continue,
                _ => {}
            }
            header(self.out, name, value);
        }
        let max_bytes = self.limits.head_bytes;
        if bytes > max_bytes {
            return Err(ProxyError::HeadersTooLarge { bytes, max_bytes });
        }
        lengths.check().map_err(ProxyError::Malformed)?;
        request.framing = match lengths {
            Lengths { chunked: true, .. } if self.is_http10 => {
                return Err(ProxyError::Malformed("Transfer-Encoding is not allowed in HTTP/1.0"));
            }
            Lengths { chunked: true, .. } => Framing::Chunked,
            Lengths { content_length: Some(length), .. } => Framing::Length(length),
            Lengths { .. } => Framing::None,
        };
        self.host(hosts, host, has_forwarded_host)?;
        page.is_forwarded |= self.is_http10 || has_forwarded_for;
        self.check_origin(&page, self.host.or(host), upgrade.is_some(), &mut request, origin)?;
        if !has_proto {
            header(self.out, "x-forwarded-proto", if origin.is_tls { b"https" } else { b"http" });
        }
        self.forwarded_for(headers, has_forwarded_for, origin);
        if let Some(proof) = origin.proxy_proof {
            self.identify_sender(headers, proof);
        }
        if !has_id {
            // Writing into memory cannot fail.
            let _ = write!(self.entry.request_id, "{:032x}", (origin.new_id)());
            header(self.out, "x-request-id", &self.entry.request_id);
        }
        if let Some(incoming) = incoming {
            self.entry.span = incoming.begin(origin.tracer, method, &self.entry.path);
            for (name, value) in self.entry.span.iter().flat_map(|span| span.context().headers()) {
                header(self.out, name, value.as_bytes());
            }
        }
        self.upgrade(upgrade, &mut request)?;
        Ok(request)
    }

    /// Records the credential for rate limits, and names the client for the audit log.
    fn identify_sender(&mut self, headers: &[Header<'_>], proof: &str) {
        let forwarded = |name: &HeaderName| {
            let found = headers.iter().find(|header| is(header.name, name.as_str()))?;
            (!self.options.names(headers, found.name)).then_some(found.value)
        };
        self.entry.credential = match credential::key(forwarded) {
            Some(key) => Credential::Key(key.into_owned().into()),
            None => credential::cookie(forwarded)
                .map_or(Credential::None, |cookie| Credential::Cookie(cookie.to_owned().into())),
        };
        let _ = write!(self.out, "{CLIENT_HEADER}: {proof} {}\r\n", self.entry.client.to_canonical());
    }

    fn host(&mut self, hosts: usize, host: Option<&'b [u8]>, has_forwarded_host: bool) -> Result<(), ProxyError> {
        // This applies even if the target names the host (RFC 9112, section 3.2).
        if hosts > 1 || (hosts == 0 && !self.is_http10) {
            return Err(ProxyError::BadHost(hosts));
        }
        if host.is_some_and(|host| !host.is_empty() && !is_authority(host)) {
            return Err(ProxyError::Malformed("the Host header is not HOST or HOST:PORT"));
        }
        let host = self.host.or(host).unwrap_or(b"localhost");
        header(self.out, "host", host);
        if !has_forwarded_host {
            header(self.out, "x-forwarded-host", host);
        }
        Ok(())
    }

    /// Checks whether the origin of the requesting page is allowed, and prepares the CORS headers of the response.
    fn check_origin(
        &mut self,
        page: &BrowserHeaders<'_>,
        host: Option<&[u8]>,
        upgrades: bool,
        request: &mut Request,
        origin: Origin<'_>,
    ) -> Result<(), ProxyError> {
        let facts = Asked {
            // A trusted proxy on this machine forwards requests of others.
            is_local: origin.trust != Trust::Proxy && origin.origin_check.is_local(origin.peer),
            changes: upgrades || !request.is_safe(),
            is_preflight: request.method == Method::Options && page.has_request_method,
            host,
            origin: page.origin,
            site: page.site,
            is_forwarded: page.is_forwarded,
        };
        let reader = origin.origin_check.check(&facts)?;
        let Some(from) = page.origin.filter(|_| reader == Reader::Page) else {
            for (name, value) in [("origin", page.origin), ("sec-fetch-site", page.site)] {
                if let Some(value) = value {
                    header(self.out, name, value);
                }
            }
            return Ok(());
        };
        if origin.proxy_proof.is_some() && page.site.is_some_and(|site| site.ends_with(b"-site")) {
            // This value passes the services' origin check, but still tells them not to accept the cookie.
            header(self.out, "sec-fetch-site", b"same-site");
        }
        request.is_preflight = facts.is_preflight;
        let add = |name: &str, value: &[u8]| header(&mut self.entry.cors, name, value);
        if facts.is_preflight {
            permitted(from, page.requested_headers, page.requests_private_network, add);
        } else {
            readable(from, add);
        }
        Ok(())
    }

    /// Writes `X-Forwarded-For`. Behind a trusted proxy, it also takes the client's address from that header.
    fn forwarded_for(&mut self, headers: &[Header<'_>], has_forwarded_for: bool, origin: Origin<'_>) {
        self.out.extend_from_slice(b"x-forwarded-for: ");
        if has_forwarded_for && origin.trust == Trust::Proxy {
            let chain = headers.iter().rev().filter(|header| is(header.name, "x-forwarded-for"));
            let client = origin.proxies.client(origin.peer, chain.map(|header| header.value));
            self.entry.client = client;
        }
        if has_forwarded_for && origin.trust != Trust::Untrusted {
            for earlier in headers.iter().filter(|header| is(header.name, "x-forwarded-for")) {
                self.out.extend_from_slice(earlier.value);
                self.out.extend_from_slice(b", ");
            }
        }
        let _ = write!(self.out, "{}\r\n", origin.peer.to_canonical());
    }

    /// Handles `Upgrade`. An offer of HTTP/2 is ignored, because some clients always send it. So is an upgrade that
    /// `Connection` does not announce.
    fn upgrade(&mut self, protocol: Option<&[u8]>, request: &mut Request) -> Result<(), ProxyError> {
        let Some(protocol) = protocol.filter(|protocol| !protocol.eq_ignore_ascii_case(b"h2c")) else {
            return Ok(());
        };
        if !self.options.upgrade || self.is_http10 {
            return Ok(());
        }
        if self.options.close || request.framing != Framing::None {
            return Err(ProxyError::Unsupported("Upgrade together with Connection: close or a body"));
        }
        request.upgrade = true;
        self.out.extend_from_slice(b"connection: upgrade\r\n");
        header(self.out, "upgrade", protocol);
        Ok(())
    }
}

/// Headers that only a proxy can know.
fn is_forwarding(name: &str) -> bool {
    is(name, "x-forwarded-host") || is(name, "x-forwarded-proto")
}

fn is_id(value: &[u8]) -> bool {
    (1..=REQUEST_ID_MAX_BYTES).contains(&value.len()) && value.iter().all(u8::is_ascii_graphic)
}

#[cfg(test)]
mod tests;
