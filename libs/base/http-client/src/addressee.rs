//! Requests name the service that they are meant for, because another program may have taken its address.
//!
//! A server responds to such a request with its own name. If it is not meant, it does nothing and returns 421.

use http::{Response, StatusCode};

/// The request header: names of services, separated by commas, or [`ANY`]. If it is repeated, each must include the server.
pub const FOR_HEADER: &str = "dronedispatch-for";
/// The response header with the server's name.
pub const SERVICE_HEADER: &str = "dronedispatch-service";
/// Includes every service, so it only asks for the name.
pub const ANY: &str = "*";

/// Whether a value of [`FOR_HEADER`] includes `service`.
#[must_use]
pub fn includes(addressees: &[u8], service: &[u8]) -> bool {
    let mut names = addressees.split(|&byte| byte == b',').map(<[u8]>::trim_ascii);
    names.any(|name| name == service || name == ANY.as_bytes())
}

/// The service that has rejected a request for `addressees` as not meant for it. The right one returns 421 for an unknown host name.
pub fn wrong_peer<'a, B>(addressees: &str, response: &'a Response<B>) -> Option<&'a str> {
    if response.status() != StatusCode::MISDIRECTED_REQUEST {
        return None;
    }
    let service = response.headers().get(SERVICE_HEADER)?.to_str().ok()?;
    (!includes(addressees.as_bytes(), service.as_bytes())).then_some(service)
}
