//! Converts the head of a gateway's response to the head for the client.

use std::mem::MaybeUninit;

use httparse::{Header, Status};
use service::http::addressee::SERVICE_HEADER;
use service::memory::OVERLOADED_HEADER;

use super::read::{Lengths, Options, SyntaxError, is, is_hop_by_hop, lines_end_with_crlf};
use super::request::{Method, Request};
use super::{Framing, decimal, header};
use crate::balancing::expected_service::Responder;
use crate::limits::HEADERS_MAX;

/// The properties of a response that decide how it is forwarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// How the gateway sends the body.
    pub(crate) framing: Framing,
    /// How the client gets the body.
    pub(crate) client_framing: Framing,
    /// The gateway's connection can carry another request.
    pub(crate) reusable: bool,
    /// The client's connection can carry another request.
    pub(crate) keep_alive: bool,
    pub(crate) is_event_stream: bool,
    /// The gateway rejected the request because of its load.
    pub(crate) is_overloaded: bool,
    /// The service that has sent it. `None` for a third-party server.
    pub(crate) responder: Option<Responder>,
}

/// Reads a response's head from the beginning of `input`. Returns `None` while the head is incomplete, otherwise its
/// length and the response's properties. `out` gets the complete head for the client. `closing`: the client's
/// connection will be closed in any case. `cors`: the CORS headers. They replace the gateway's own.
pub(crate) fn read(
    input: &[u8],
    request: &Request,
    closing: bool,
    cors: &[u8],
    out: &mut Vec<u8>,
) -> Result<Option<(usize, Response)>, SyntaxError> {
    let mut headers = [const { MaybeUninit::uninit() }; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut []);
    let parsed = httparse::ParserConfig::default().parse_response_with_uninit_headers(&mut head, input, &mut headers);
    let length = match parsed {
        Ok(Status::Complete(length)) => length,
        Ok(Status::Partial) => return Ok(None),
        Err(_) => return Err("malformed response headers"),
    };
    if !lines_end_with_crlf(&input[..length]) {
        return Err("a response header line does not end with CRLF");
    }
    let status = head.code.unwrap_or(0);
    let options = Options::of(head.headers);
    let is_http10 = head.version == Some(0);
    out.clear();
    out.extend_from_slice(b"HTTP/1.1 ");
    decimal(out, u64::from(status));
    out.push(b' ');
    out.extend_from_slice(head.reason.unwrap_or_default().as_bytes());
    out.extend_from_slice(b"\r\n");
    let mut lengths = Lengths::default();
    let mut response = Response {
        status,
        framing: Framing::None,
        client_framing: Framing::None,
        reusable: !options.close && (!is_http10 || options.keep_alive),
        keep_alive: request.keep_alive && !closing,
        is_event_stream: false,
        is_overloaded: false,
        responder: None,
    };
    for &Header { name, value } in head.headers.iter() {
        match name.len() {
            12 if is(name, "content-type") => response.is_event_stream = is_event_stream(value),
            14 if is(name, "content-length") => {
                lengths.content_length(value)?;
                continue;
            }
            17 if is(name, "transfer-encoding") => lengths.transfer_encoding(value)?,
            21 if is(name, SERVICE_HEADER) => {
                response.responder = Some(Responder::named(value));
                // The header is forwarded only with a 421, which tells the client that it has reached the wrong
                // service.
                if status != 421 {
                    continue;
                }
            }
            _ if status == 503 && is(name, OVERLOADED_HEADER) => response.is_overloaded = true,
            _ => {}
        }
        if status == 101 && is(name, "upgrade") {
            out.extend_from_slice(b"connection: upgrade\r\n");
            header(out, name, value);
        }
        let is_replaced = !cors.is_empty() && is_cors_header(name);
        if !is_replaced && !is_hop_by_hop(name) && !options.names(head.headers, name) {
            header(out, name, value);
        }
    }
    out.extend_from_slice(cors);
    lengths.check()?;
    if is_http10 && lengths.chunked {
        return Err("Transfer-Encoding is not allowed in HTTP/1.0");
    }
    frame(&mut response, &lengths, request, out);
    Ok(Some((length, response)))
}

/// Decides how the body ends, on both connections (RFC 9112, section 6.3).
fn frame(response: &mut Response, lengths: &Lengths, request: &Request, out: &mut Vec<u8>) {
    let bodiless = request.method == Method::Head || matches!(response.status, 100..=199 | 204 | 304);
    if bodiless {
        // The response may state the length that the body would have had.
        if let (Some(length), true) = (lengths.content_length, request.method == Method::Head || response.status == 304)
        {
            write_content_length(out, length);
        }
    } else {
        (response.framing, response.client_framing) = match (lengths.chunked, lengths.content_length) {
            (true, _) if request.is_http10 => (Framing::Chunked, Framing::UntilClose),
            (true, _) => (Framing::Chunked, Framing::Chunked),
            (false, Some(length)) => (Framing::Length(length), Framing::Length(length)),
            (false, None) if request.is_http10 => (Framing::UntilClose, Framing::UntilClose),
            (false, None) => (Framing::UntilClose, Framing::Chunked),
        };
    }
    response.reusable &= response.framing != Framing::UntilClose;
    response.keep_alive &= response.client_framing != Framing::UntilClose;
    if response.status != 101 {
        if !response.keep_alive {
            out.extend_from_slice(b"connection: close\r\n");
        } else if request.is_http10 {
            out.extend_from_slice(b"connection: keep-alive\r\n");
        }
    }
    response.client_framing.finish(out);
}

fn is_cors_header(name: &str) -> bool {
    name.get(..15).is_some_and(|begin| begin.eq_ignore_ascii_case("access-control-"))
}

fn write_content_length(out: &mut Vec<u8>, length: u64) {
    out.extend_from_slice(b"content-length: ");
    decimal(out, length);
    out.extend_from_slice(b"\r\n");
}

fn is_event_stream(kind: &[u8]) -> bool {
    kind.get(..17).is_some_and(|kind| kind.eq_ignore_ascii_case(b"text/event-stream"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(method: Method, is_http10: bool) -> Request {
        Request {
            method,
            framing: Framing::None,
            is_http10,
            keep_alive: !is_http10,
            expects_continue: false,
            upgrade: false,
            has_idempotency_key: false,
            is_preflight: false,
            accepts_html: false,
        }
    }

    fn read_all(wire: &str, request: &Request) -> Result<(Response, String), SyntaxError> {
        let mut out = Vec::new();
        let (length, response) = read(wire.as_bytes(), request, false, b"", &mut out)?.expect("complete");
        assert_eq!(length, wire.len());
        Ok((response, String::from_utf8(out).unwrap()))
    }

    #[test]
    fn framing_follows_the_headers_and_the_request() {
        let get = request(Method::Get, false);
        let framing = |head: &str, request: &Request| {
            let (response, _) = read_all(head, request).unwrap();
            (response.framing, response.client_framing, response.reusable, response.keep_alive)
        };
        let length = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n";
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        let neither = "HTTP/1.1 200 OK\r\n\r\n";
        assert_eq!(framing(length, &get), (Framing::Length(5), Framing::Length(5), true, true));
        assert_eq!(framing(chunked, &get), (Framing::Chunked, Framing::Chunked, true, true));
        assert_eq!(framing(neither, &get), (Framing::UntilClose, Framing::Chunked, false, true));
        let old = request(Method::Get, true);
        assert_eq!(framing(chunked, &old), (Framing::Chunked, Framing::UntilClose, true, false));
        assert_eq!(framing(neither, &old).1, Framing::UntilClose);
        let (head, out) = read_all(length, &request(Method::Head, false)).unwrap();
        assert_eq!(head.framing, Framing::None);
        assert!(out.contains("content-length: 5\r\n"), "{out}");
        assert_eq!(framing("HTTP/1.1 204 No Content\r\n\r\n", &get).0, Framing::None);
    }

    #[test]
    fn hop_by_hop_headers_are_not_forwarded() {
        let wire = "HTTP/1.1 200 Fine\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\nConnection: close, X-Private\r\nX-Private: 1\r\n\
                    Keep-Alive: timeout=5\r\nContent-Length: 0\r\nContent-Type: Text/Event-Stream; x\r\n\r\n";
        let (response, out) = read_all(wire, &request(Method::Get, false)).unwrap();
        assert!(response.is_event_stream && !response.reusable && response.keep_alive);
        assert_eq!(
            out,
            "HTTP/1.1 200 Fine\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\nContent-Type: Text/Event-Stream; x\r\ncontent-length: 0\r\n\r\n"
        );
    }

    #[test]
    fn our_cors_headers_replace_those_of_the_gateway() {
        let wire =
            b"HTTP/1.1 200 OK\r\nAccess-Control-Allow-Origin: *\r\nVary: accept-encoding\r\nContent-Length: 0\r\n\r\n";
        let client_head = |cors: &[u8]| {
            let mut out = Vec::new();
            read(wire, &request(Method::Get, false), false, cors, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let ours = "access-control-allow-origin: http://localhost:3000\r\n";
        assert_eq!(
            client_head(ours.as_bytes()),
            format!("HTTP/1.1 200 OK\r\nVary: accept-encoding\r\n{ours}content-length: 0\r\n\r\n")
        );
        assert!(client_head(b"").contains("Access-Control-Allow-Origin: *\r\n"));
    }

    #[test]
    fn ambiguous_heads_are_rejected() {
        for bad in [
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: -5\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n",
            "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
            "HTTP/1.1 200 OK\nContent-Length: 5\r\n\r\n",
            "HTTP/1.1 200 OK\r\nX: a\r\n b\r\n\r\n",
            "HTTP/1.1 200 OK\r\nX : a\r\n\r\n",
            "HTTP/2 200 OK\r\n\r\n",
            "ok\r\n\r\n",
        ] {
            assert!(read_all(bad, &request(Method::Get, false)).is_err(), "{bad:?}");
        }
    }
}
