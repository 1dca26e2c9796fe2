//! The addresses that lb forwards to, as `TARGET_URL` and `ROUTES` name them.

use std::fmt;

use http::Uri;
use service::settings::is_set;

/// A host and port to forward to. The host is a name or an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Name or address, without brackets.
    pub host: String,
    /// Port.
    pub port: u16,
}

impl Target {
    /// Reads `http://host[:port]`, with or without a final slash. The port is 80 when none is given.
    ///
    /// # Errors
    /// What was expected, as a text for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "http://host:port without path, query or user is expected";
        let uri: Uri = text.trim().parse().map_err(|error| format!("{EXPECTED} ({error})"))?;
        // With a certificate both schemes mean TLS. Without one, `https` must not quietly become plain text.
        let is_https = uri.scheme_str() == Some("https");
        if is_https && !is_set("TLS_CERT") {
            return Err(format!("{EXPECTED}; with a certificate (TLS_CERT), http:// means TLS too"));
        }
        let plain = (is_https || uri.scheme_str() == Some("http")) && uri.path() == "/" && uri.query().is_none();
        let authority =
            uri.authority().filter(|authority| plain && !authority.as_str().contains('@')).ok_or(EXPECTED)?;
        let port = match authority.as_str().strip_prefix(authority.host()) {
            Some("") if is_https => 443,
            Some("") => 80,
            Some(port) => port.trim_start_matches(':').parse().map_err(|_| EXPECTED)?,
            None => return Err(EXPECTED.to_owned()),
        };
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() || port == 0 {
            return Err(EXPECTED.to_owned());
        }
        Ok(Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "http://[{}]:{}", self.host, self.port)
        } else {
            write!(f, "http://{}:{}", self.host, self.port)
        }
    }
}

/// A line of `ROUTES`: `PREFIX=URL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathRoute {
    /// The path prefix, without a final slash.
    pub prefix: String,
    /// The service that gets these requests.
    pub target: Target,
}

impl PathRoute {
    /// Reads `/PREFIX=http://host[:port]`.
    ///
    /// # Errors
    /// What was expected, as a text for the user.
    pub fn parse(text: &str) -> Result<Self, String> {
        let expected = "/PREFIX=http://host:port is expected";
        let (prefix, url) = text.trim().split_once('=').ok_or(expected)?;
        let prefix = prefix.trim_end_matches('/');
        if !prefix.starts_with('/') || !prefix.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'?') {
            return Err(expected.to_owned());
        }
        Ok(Self { prefix: prefix.to_owned(), target: Target::parse(url)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_parsed_and_displayed() {
        for (text, shown) in [
            ("http://gateway:8000", "http://gateway:8000"),
            ("http://gateway:8000/", "http://gateway:8000"),
            ("http://gateway", "http://gateway:80"),
            ("http://[::1]:8000", "http://[::1]:8000"),
        ] {
            assert_eq!(Target::parse(text).unwrap().to_string(), shown);
        }
        for text in [
            "",
            "gateway:8000",
            "https://gateway",
            "http://",
            "http://gateway:0",
            "http://gateway:x",
            "http://gateway:70000",
            "http://gateway:8000/api",
            "http://gateway/?a=1",
            "http://user@gateway",
        ] {
            assert!(Target::parse(text).is_err(), "{text:?} should be rejected");
        }
    }
}
