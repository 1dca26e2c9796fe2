//! Which headers a step may send.

/// Most bytes of the names and values of a call's headers. Servers and proxies reject much more.
pub const HEADERS_BYTES_MAX: usize = 16 * 1024;

/// Headers that the workflow service sets itself, or that guard our own services.
const OWN: &[&str] = &[
    "content-encoding",
    "content-length",
    "content-type",
    "dronedispatch-chain",
    "host",
    "idempotency-key",
    "workflow-callback",
    "x-chaos",
    "x-dronedispatch-client",
];
/// Headers of the connection, and of proxies. With the latter, a request could take the service's token to another host or path.
const OF_TRANSPORT: &[&str] = &[
    "connection",
    "expect",
    "forwarded",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "x-original-url",
    "x-real-ip",
    "x-rewrite-url",
];
const TRANSPORT_PREFIXES: &[&str] = &["proxy-", "x-forwarded-"];
/// Parts of the names of headers that carry credentials.
const CREDENTIAL_WORDS: &[&str] =
    &["auth", "bearer", "cookie", "credential", "jwt", "key", "pass", "secret", "session", "signature", "token"];

/// Why a step cannot send a header of this name, if it cannot.
pub(crate) fn why_forbidden(name: &str) -> Option<&'static str> {
    let is_in_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    // Some servers read `_` as `-`.
    let plain = name.to_ascii_lowercase().replace('_', "-");
    if name.is_empty() || !name.bytes().all(is_in_token) {
        Some("is not the name of a header; expected letters, digits and -")
    } else if OWN.contains(&plain.as_str()) {
        Some("is a header that only the workflow service may set")
    } else if OF_TRANSPORT.contains(&plain.as_str()) || TRANSPORT_PREFIXES.iter().any(|start| plain.starts_with(start))
    {
        Some("is a header of the connection or of proxies, which a step cannot set")
    } else {
        None
    }
}

/// Whether the name of a header suggests that its value is secret.
#[must_use]
pub fn is_credential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    CREDENTIAL_WORDS.iter().any(|word| name.contains(word))
}
