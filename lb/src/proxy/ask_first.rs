//! Makes an operator's request [conditional](service::http::ask_first) before a gateway acts on it.
//!
//! A gateway that was paused handles its copy of a request later, after the fleet may have been stopped again. The question changes
//! nothing whenever it arrives, and the conditional request lifts only the stop that the answer has named.

use std::io::Write as _;
use std::time::Duration;

use httparse::{EMPTY_HEADER, Response};
use service::http::ask_first::WAITED_HEADER;

use crate::http1::path::first_segments;
use crate::limits::HEADERS_MAX;

/// Whether a request lets a drone fly, or names an order's drone.
pub(crate) fn applies(method: &[u8], path: &[u8]) -> bool {
    matches!(
        (method, first_segments(path)),
        (
            b"DELETE",
            [Some(b"fleet"), Some(b"out-of-service"), None, _] | [Some(b"drones"), _, Some(b"out-of-service"), None]
        ) | (b"POST" | b"DELETE", [Some(b"drones"), _, Some(b"recall"), None])
            | (b"PUT" | b"DELETE", [Some(b"deliveries"), _, Some(b"assignment"), None])
    )
}

/// Adds the `ETag` in the head of a gateway's `answer` to the complete `head` of a request, as its condition. Returns whether it has one.
pub(crate) fn add_condition(head: &mut Vec<u8>, answer: &[u8], waited: Duration) -> bool {
    let mut headers = vec![EMPTY_HEADER; 2 * HEADERS_MAX];
    let mut response = Response::new(&mut headers);
    let is_readable = response.parse(answer).is_ok();
    let Some(tag) = response.headers.iter().find(|header| is_readable && header.name.eq_ignore_ascii_case("etag"))
    else {
        return false;
    };
    head.truncate(head.len().saturating_sub(b"\r\n".len()));
    head.extend_from_slice(b"if-match: ");
    head.extend_from_slice(tag.value);
    // Writing into memory cannot fail.
    let _ = write!(head, "\r\n{WAITED_HEADER}: {}\r\n\r\n", waited.as_millis());
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lb_asks_before_whatever_lifts_a_stop_or_names_a_drone() {
        for (request, expected) in [
            ("DELETE /fleet/out-of-service", true),
            ("DELETE //drones/a/out-of-service/", true),
            ("POST /drones/a/recall", true),
            ("DELETE /drones/a/recall", true),
            ("PUT /deliveries/1/assignment", true),
            ("DELETE /deliveries/1/assignment", true),
            ("PUT /fleet/out-of-service", false),
            ("POST /drones/recall/report", false),
            ("DELETE /deliveries/assignment", false),
        ] {
            let (method, path) = request.split_once(' ').unwrap();
            assert_eq!(applies(method.as_bytes(), path.as_bytes()), expected, "{request}");
        }
    }
}
