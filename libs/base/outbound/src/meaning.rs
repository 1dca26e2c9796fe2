//! The meaning of a response's status, for webhooks and workflow steps alike. `docs/reference/responses.md` has the same table.

use http::header::LOCATION;
use http::{Method, StatusCode};

use crate::client::Reply;

/// Characters of a `Location` that are shown.
const LOCATION_MAX: usize = 300;

/// Whether the server has carried out a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It has, so the request must not be repeated.
    Done,
    /// It counts as not done, but see [`Meaning::may_hide_effect`].
    NotDone,
    /// It may have, or may still do so.
    Unknown,
}

/// A class of statuses that senders treat alike. It is exhaustive, so that each sender has to handle each class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// The body is the result.
    Success,
    /// The result is at another URL.
    SeeOther,
    /// The request was stopped, perhaps by a proxy that knows nothing of earlier attempts.
    Blocked,
    /// The server or a proxy does not know the URL.
    NotFound,
    /// The request arrived too slowly.
    SlowRequest,
    /// The request conflicts with another one, perhaps with its own earlier attempt.
    Conflict,
    /// The URL was removed permanently.
    Gone,
    /// The server rejects this request.
    Rejected,
    /// The server takes no requests now. A retry does not count as an attempt.
    Outage,
    /// A proxy has waited in vain, either for a connection or for the response.
    GatewayTimeout,
    /// A proxy has passed the request on, and has waited in vain for the response.
    ResponseTimeout,
    /// The server has failed at this request. A retry counts as an attempt.
    ServerError,
}

/// One row of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Meaning {
    /// Decides whether there is something to undo.
    pub effect: Effect,
    /// Decides whether and when to retry.
    pub class: Class,
    /// A 5xx that may have followed the effect. RFC 9110 does not rule that out for any of its own, not even for 503.
    pub may_hide_effect: bool,
}

impl Meaning {
    /// The meaning of a status in response to a request that changes something, such as a `POST`.
    #[must_use]
    pub fn of_write(status: StatusCode) -> Self {
        Self::of(&Method::POST, status)
    }

    /// The meaning of a status in response to this method. 520 to 530 are Cloudflare's.
    #[must_use]
    pub fn of(method: &Method, status: StatusCode) -> Self {
        // Cloudflare got no connection: it was refused, or routing, TLS, the certificate or DNS failed.
        let is_unreached = matches!(status.as_u16(), 521 | 523 | 525 | 526 | 530);
        let (effect, class) = match status.as_u16() {
            200..=299 => (Effect::Done, Class::Success),
            303 if !method.is_safe() => (Effect::Done, Class::SeeOther),
            300..=399 | 401 | 403 => (Effect::NotDone, Class::Blocked),
            404 => (Effect::NotDone, Class::NotFound),
            408 => (Effect::NotDone, Class::SlowRequest),
            409 => (Effect::NotDone, Class::Conflict),
            410 => (Effect::NotDone, Class::Gone),
            429 | 503 => (Effect::NotDone, Class::Outage),
            _ if is_unreached => (Effect::NotDone, Class::Outage),
            // A proxy sends these while its server is down, and also if that fails in the middle of a request.
            502 | 522 => (Effect::Unknown, Class::Outage),
            504 => (Effect::Unknown, Class::GatewayTimeout),
            524 => (Effect::Unknown, Class::ResponseTimeout),
            // The server closed the connection, or its response was unreadable.
            520 => (Effect::Unknown, Class::ServerError),
            500.. => (Effect::NotDone, Class::ServerError),
            _ => (Effect::NotDone, Class::Rejected),
        };
        Self { effect, class, may_hide_effect: status.as_u16() >= 500 && !is_unreached }
    }
}

impl Reply {
    /// The status for an error message, with the target of a redirect: `308 Permanent Redirect (Location: /hook/)`.
    #[must_use]
    pub fn status_text(&self) -> String {
        let status = match self.status.canonical_reason() {
            Some(_) => self.status.to_string(),
            None => self.status.as_str().to_owned(),
        };
        let Some(location) = self.headers.get(LOCATION).filter(|_| self.status.is_redirection()) else {
            return status;
        };
        let location = String::from_utf8_lossy(location.as_bytes()).replace(char::is_control, " ");
        format!("{status} (Location: {location:.LOCATION_MAX$})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_same_table() {
        let manual = include_str!("../../../../docs/reference/responses.md");
        let rows = manual.lines().filter_map(|line| line.strip_prefix("| "));
        let rows: Vec<Vec<&str>> = rows.map(|row| row.split(" | ").collect()).collect();
        let row_of = |status: String| rows.iter().find(|row| row[0].contains(&status));
        for status in 200..600_u16 {
            let row = row_of(status.to_string()).or_else(|| row_of(format!("{}xx", status / 100)));
            let (row, meaning) = (row.unwrap(), Meaning::of_write(status.try_into().unwrap()));
            let effect = match meaning.effect {
                Effect::Done => "done",
                Effect::NotDone if meaning.may_hide_effect => "perhaps done",
                Effect::NotDone => "not done",
                Effect::Unknown => "unknown",
            };
            assert_eq!(row[1], effect, "{status}");
            assert_eq!(row[3].starts_with("waits"), meaning.class == Class::Outage, "{status}");
        }
        assert_eq!(Meaning::of(&Method::GET, StatusCode::SEE_OTHER).effect, Effect::NotDone);
    }
}
