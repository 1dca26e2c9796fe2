//! Serves the Protocol view to one user on 127.0.0.1, at the same paths as the gateway.

mod page;

use std::convert::Infallible;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use anyhow::Context as _;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, header};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use steps::api::{BUSY, MAX_RUNNING, QUEUE_TIMEOUT, ScenarioRequest};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// No part of the whole system uses this port, so students can go on with the lessons while it builds and runs.
const USUAL_PORT: u16 = 8800;
/// Connections at a time. A browser opens up to six.
const MAX_CONNECTIONS: usize = 32;
/// The lifetime of a connection, which carries one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Enough for the largest script, even if JSON escapes each byte.
const MAX_BODY_BYTES: usize = 8 * scenario::MAX_SCRIPT_BYTES;
/// Keeps a lasting error, such as too many open files, from using a whole core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

const CONTENT_SECURITY_POLICY: &str =
    "default-src 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

static CONNECTIONS: Semaphore = Semaphore::const_new(MAX_CONNECTIONS);
static RUNS: Semaphore = Semaphore::const_new(MAX_RUNNING);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn serve(port: Option<u16>) -> anyhow::Result<()> {
    // Like every server, it ignores the signal of log rotation.
    #[cfg(unix)]
    drop(tokio::signal::unix::signal(tokio::signal::unix::SignalKind::user_defined1())?);
    let listener = match port {
        Some(port) => bind(port).with_context(|| format!("cannot listen on port {port}; --port 0 picks a free one"))?,
        None => bind_or_any(USUAL_PORT, &mut io::stdout())?,
    };
    writeln!(
        io::stdout(),
        "Open http://{}/dashboard#steps\nA link to another port, such as 8080, works here with this port.\n\
         Ctrl-C stops the server. `cargo steps --help` shows the other uses.",
        listener.local_addr()?
    )?;
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    loop {
        let slot = CONNECTIONS.acquire().await?;
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        tokio::spawn(async move {
            serve_connection(stream).await;
            drop(slot);
        });
    }
}

fn bind(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
}

fn bind_or_any(port: u16, out: &mut dyn Write) -> io::Result<TcpListener> {
    bind(port).or_else(|error| {
        writeln!(out, "Port {port} is not available: {error}.")?;
        bind(0)
    })
}

async fn serve_connection(stream: impl AsyncRead + AsyncWrite + Unpin) {
    let service = service_fn(|request| async { Ok::<_, Infallible>(route(request).await) });
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    // An error means that the client has gone or is too slow.
    drop(timeout(CONNECTION_TIMEOUT, connection).await);
}

async fn route(request: Request<Incoming>) -> Response<String> {
    let (head, body) = request.into_parts();
    match (head.method.as_str(), head.uri.path(), page::find(head.uri.path())) {
        ("GET" | "HEAD", _, Some((media_type, content))) => response(200, media_type, content.to_owned()),
        ("GET" | "HEAD", "/scenarios", _) => json(200, &scenario::catalog()),
        ("POST", "/scenarios/run", _) => run(body).await,
        _ => error(404, "this server has only GET /dashboard, GET /scenarios and POST /scenarios/run"),
    }
}

async fn run(body: Incoming) -> Response<String> {
    let Ok(body) = Limited::new(body, MAX_BODY_BYTES).collect().await else {
        return error(413, &format!("expected a complete body of at most {MAX_BODY_BYTES} bytes"));
    };
    let request: ScenarioRequest = match serde_json::from_slice(&body.to_bytes()) {
        Ok(request) => request,
        Err(invalid) => return error(422, &format!("body: {invalid}")),
    };
    let Ok(slot) = timeout(QUEUE_TIMEOUT, RUNS.acquire()).await else {
        return error(503, BUSY);
    };
    let result = tokio::task::spawn_blocking(move || {
        // The thread holds the slot, because it goes on when the client disconnects.
        let _slot = slot;
        request.run()
    });
    match result.await {
        Ok(Ok(trace)) => json(200, &trace),
        Ok(Err(invalid)) => error(422, &invalid.to_string()),
        // In the exercises, students edit the code that runs here.
        Err(_) => error(500, "the protocol's code panicked; the terminal shows where"),
    }
}

fn error(status: u16, detail: &str) -> Response<String> {
    json(status, &serde_json::json!({ "detail": detail }))
}

fn json(status: u16, value: &impl Serialize) -> Response<String> {
    response(status, "application/json", serde_json::to_string(value).expect("all keys are strings"))
}

fn response(status: u16, media_type: &str, body: String) -> Response<String> {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, format!("{media_type}; charset=utf-8"))
        .header(header::CACHE_CONTROL, "no-cache")
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY)
        .body(body)
        .expect("the status and the headers are constants")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn exchange(request: &str) -> String {
        let ((mut client, server), mut response) = (tokio::io::duplex(1 << 20), String::new());
        client.write_all(request.as_bytes()).await.unwrap();
        serve_connection(server).await;
        client.read_to_string(&mut response).await.unwrap();
        response
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_is_read_within_its_limit() {
        for (bytes, status) in [(MAX_BODY_BYTES, 422), (MAX_BODY_BYTES + 1, 413)] {
            let body = "x".repeat(bytes);
            let response =
                exchange(&format!("POST /scenarios/run HTTP/1.1\r\nContent-Length: {bytes}\r\n\r\n{body}")).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_client_is_disconnected() {
        assert_eq!(exchange("GET /dash").await, "");
    }

    #[test]
    fn a_taken_port_is_reported_and_replaced() {
        let (taken, mut out) = (bind(0).unwrap(), Vec::new());
        let port = taken.local_addr().unwrap().port();
        let address = bind_or_any(port, &mut out).unwrap().local_addr().unwrap();
        assert!(address.ip().is_loopback() && address.port() != port);
        assert!(out.starts_with(format!("Port {port} is not available").as_bytes()));
        assert!(serve(Some(port)).unwrap_err().to_string().contains("--port 0"));
    }
}
