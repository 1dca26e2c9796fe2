//! One HTTP request per connection, on a blocking socket. hyper and tokio would lengthen a student's first build.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use serde::Serialize;

/// Browsers send the cookies of all other servers on 127.0.0.1 too.
const MAX_HEAD_BYTES: u64 = 64 * 1024;
const MAX_HEADERS: usize = 100;
/// Enough for the largest script, even if JSON escapes each byte.
const MAX_BODY_BYTES: usize = 8 * scenario::MAX_SCRIPT_BYTES;
const JSON: &str = "application/json";
const COMMON_HEADERS: &str = "Connection: close\r\nCache-Control: no-cache\r\nX-Content-Type-Options: nosniff\r\n\
    Content-Security-Policy: default-src 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'\r\n";

pub(super) struct Request {
    pub(super) method: String,
    /// Without the query.
    pub(super) path: String,
    pub(super) body: Vec<u8>,
}

pub(super) struct Response {
    status: u16,
    media_type: &'static str,
    body: Vec<u8>,
}

impl Response {
    pub(super) fn ok(media_type: &'static str, body: Vec<u8>) -> Self {
        Self {
            status: 200,
            media_type,
            body,
        }
    }

    pub(super) fn json(value: &impl Serialize) -> Self {
        Self::ok(JSON, serde_json::to_vec(value).expect("all keys are strings"))
    }

    pub(super) fn error(status: u16, detail: &str) -> Self {
        Self {
            status,
            ..Self::json(&serde_json::json!({ "detail": detail }))
        }
    }
}

/// Reads a request and writes its response, each within `timeout`.
pub(super) fn exchange(
    stream: TcpStream,
    timeout: Duration,
    handle: impl FnOnce(&Request) -> Response,
) -> io::Result<()> {
    let mut socket = Socket {
        stream,
        deadline: Instant::now() + timeout,
    };
    let (
        Response {
            status,
            media_type,
            body,
        },
        has_body,
    ) = match read_request(&mut BufReader::new(&mut socket))? {
        Ok(request) => (handle(&request), request.method != "HEAD"),
        Err(rejection) => (rejection, true),
    };
    socket.deadline = Instant::now() + timeout;
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status} \r\nContent-Type: {media_type}; charset=utf-8\r\nContent-Length: {length}\r\n{COMMON_HEADERS}\r\n"
    );
    socket.write_all(&[head.as_bytes(), if has_body { &body } else { &[] }].concat())?;
    // Closing with unread data would reset the connection, and the client could miss a rejection.
    socket.stream.shutdown(Shutdown::Write)?;
    io::copy(&mut socket, &mut io::sink()).map(drop)
}

fn read_request(input: &mut impl BufRead) -> io::Result<Result<Request, Response>> {
    let reject = |status, detail: &str| Ok(Err(Response::error(status, detail)));
    let (mut head, mut limited) = (Vec::new(), input.by_ref().take(MAX_HEAD_BYTES));
    while limited.read_until(b'\n', &mut head)? > "\r\n".len() {}
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Request::new(&mut headers);
    let (Ok(httparse::Status::Complete(_)), Some(method), Some(target)) =
        (parsed.parse(&head), parsed.method, parsed.path)
    else {
        return reject(
            400,
            &format!("expected an HTTP request with at most {MAX_HEADERS} headers in {MAX_HEAD_BYTES} bytes"),
        );
    };
    let header = |name| {
        parsed
            .headers
            .iter()
            .find(|header| header.name.eq_ignore_ascii_case(name))
    };
    let length = header("Content-Length").map_or(Ok(0), |header| String::from_utf8_lossy(header.value).parse());
    let (Ok(length), None) = (length, header("Transfer-Encoding")) else {
        return reject(411, "expected a number in Content-Length, and no Transfer-Encoding");
    };
    if length > MAX_BODY_BYTES {
        return reject(
            413,
            &format!("the body has {length} bytes, expected at most {MAX_BODY_BYTES}"),
        );
    }
    let mut body = vec![0; length];
    input.read_exact(&mut body)?;
    let path = target.split_once('?').map_or(target, |(path, _query)| path);
    Ok(Ok(Request {
        method: method.to_owned(),
        path: path.to_owned(),
        body,
    }))
}

/// A socket's own timeouts start again with every byte. This deadline covers a whole transfer.
struct Socket {
    stream: TcpStream,
    deadline: Instant,
}

impl Socket {
    fn time_left(&self) -> io::Result<Duration> {
        self.deadline
            .checked_duration_since(Instant::now())
            .ok_or_else(|| io::ErrorKind::TimedOut.into())
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.time_left()?))?;
        self.stream.read(buffer)
    }
}

impl Write for Socket {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.time_left()?))?;
        self.stream.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_request_is_read_within_its_limits() {
        let read = |header: &str| {
            let text = format!("POST /a?b HTTP/1.1\r\n{header}\r\n\r\nxyz");
            let result = read_request(&mut text.as_bytes()).unwrap();
            result
                .map(|request| (request.path, request.body))
                .map_err(|response| response.status)
        };
        assert_eq!(read("content-length: 2"), Ok(("/a".to_owned(), b"xy".to_vec())));
        assert_eq!(read("Content-Length: 999999999"), Err(413));
        assert_eq!(read("Content-Length: -1"), Err(411));
        assert_eq!(read("Transfer-Encoding: chunked"), Err(411));
        assert_eq!(read(&format!("Cookie: {}", "x".repeat(70_000))), Err(400));
    }

    #[test]
    fn a_silent_client_is_disconnected() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert!(
            exchange(
                listener.accept().unwrap().0,
                Duration::from_millis(1),
                |_| unreachable!()
            )
            .is_err()
        );
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
    }
}
