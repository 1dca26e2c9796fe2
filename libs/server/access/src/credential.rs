//! Finds the credential of a request: an API key, a JWT or the page's cookie.

use std::borrow::Cow;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::header::{AUTHORIZATION, COOKIE, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue};
use service::secrets::KEY_PREFIX;

/// The name of the session's cookie.
pub(crate) const COOKIE_NAME: &str = "dronedispatch_session";

const X_API_KEY: HeaderName = HeaderName::from_static("x-api-key");
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// The key or JWT in `X-API-Key`, or else in `Authorization`. `header` looks up a header.
pub fn key<'a>(header: impl Fn(&HeaderName) -> Option<&'a [u8]>) -> Option<Cow<'a, str>> {
    let text =
        |name: &HeaderName| Some(std::str::from_utf8(header(name)?).ok()?.trim()).filter(|text| !text.is_empty());
    if let Some(key) = text(&X_API_KEY) {
        return Some(key.into());
    }
    let (scheme, value) = text(&AUTHORIZATION)?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(value.trim_start().into());
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    // This is how clients send `http://key:KEY@host`. Any other password is meant for a proxy in front.
    let both = String::from_utf8(BASE64_STANDARD.decode(value.trim_start()).ok()?).ok()?;
    let (user, password) = both.split_once(':').unwrap_or((&both, ""));
    let ours = [password, user].into_iter().find(|part| part.starts_with(KEY_PREFIX));
    ours.or((user == "key").then_some(password)).map(|key| key.to_owned().into())
}

/// The session's cookie, if our own page sends it.
///
/// `SameSite=Lax` lets browsers send it for pages on other ports and on sibling domains too. Those need a key. So do WebSockets,
/// whose handshake may not say which page opens them.
pub fn cookie<'a>(header: impl Fn(&HeaderName) -> Option<&'a [u8]>) -> Option<&'a str> {
    if header(&UPGRADE).is_some() || header(&SEC_FETCH_SITE).is_some_and(|site| site.ends_with(b"-site")) {
        return None;
    }
    let mut cookies = header(&COOKIE)?.split(|byte| *byte == b';');
    cookies.find_map(|cookie| std::str::from_utf8(cookie).ok()?.trim().strip_prefix(COOKIE_NAME)?.strip_prefix('='))
}

/// A header's first value. Requests have few headers, and comparing them is faster than hashing a name that is no standard one.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a HeaderValue> {
    headers.iter().find_map(|(own, value)| (own == name).then_some(value))
}

/// The key, or else the cookie.
pub(crate) fn of(headers: &HeaderMap) -> Option<Cow<'_, str>> {
    let header = |name: &HeaderName| header(headers, name).map(HeaderValue::as_bytes);
    key(header).or_else(|| cookie(header).map(Cow::from))
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;

    fn found(headers: &[(&str, &str)]) -> Option<String> {
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        super::of(&headers.collect()).map(String::from)
    }

    fn basic(both: &str) -> String {
        format!("Basic {}", super::BASE64_STANDARD.encode(both))
    }

    #[test]
    fn a_key_is_found_wherever_clients_put_it() {
        for value in ["Bearer dd_k", "bearer  dd_k ", &basic("key:dd_k"), &basic("me:dd_k"), &basic("dd_k:")] {
            assert_eq!(found(&[("authorization", value)]).unwrap(), "dd_k", "{value}");
        }
        for value in ["", "Bearer", "Basic !", "Digest dd_k", &basic("proxy:password")] {
            assert_eq!(found(&[("authorization", value)]), None, "{value}");
            assert_eq!(found(&[("authorization", value), ("x-api-key", "dd_k")]).unwrap(), "dd_k");
        }
    }

    #[test]
    fn the_cookie_counts_only_for_our_own_page() {
        let cookie = ("cookie", "a=b; dronedispatch_session_old=x; dronedispatch_session=dd_s");
        for other in [("sec-fetch-site", "same-origin"), ("authorization", &basic("proxy:password"))] {
            assert_eq!(found(&[cookie, other]).unwrap(), "dd_s");
        }
        for other in [("sec-fetch-site", "same-site"), ("sec-fetch-site", "cross-site"), ("upgrade", "websocket")] {
            assert_eq!(found(&[cookie, other]), None);
        }
    }
}
