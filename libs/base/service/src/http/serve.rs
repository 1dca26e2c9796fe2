//! Accepts connections, with limits and a graceful stop.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tls::{ClientCertificate, Tls};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_io_timeout::TimeoutWriter;

use super::admission::Surplus;
use super::fast_path::FastPaths;
use super::guarded::guarded;
use super::refusals::RefusalRewriter;
use super::slots::{Slots, accept};
use crate::auth::{COORDINATOR, Peer};
use crate::file_budget::FileBudget;
use crate::memory::Gauge;
use crate::origin_check::{DoorArgs, OriginCheck};
use crate::shutdown::Shutdown;

/// How long a connection beyond the limits may take to send its request's head.
const SURPLUS_HEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The limits of a server.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The service's name. With it, the server rejects requests that are [meant for another](http_client::addressee).
    pub service: Option<&'static str>,
    /// What browsers may do on behalf of other pages.
    pub door: DoorArgs,
    /// With a certificate, the server speaks only TLS, and only with clients that have one too.
    pub tls: Tls,
    /// Connections served at once, if memory and open files allow. A further one carries a single request, which a [`super::Server`]
    /// rejects unless it is a health check.
    pub max_connections: usize,
    /// How long a client may take to send a request's head; also the longest a kept-alive connection may idle.
    pub header_timeout: Duration,
    /// How long a client may read nothing of an answer that is ready. Then its connection is closed.
    pub write_timeout: Duration,
    /// After the stop signal, how long answers under way may take.
    pub grace: Duration,
    /// Pause after a failed accept (such as no free file descriptors), to avoid a busy loop.
    pub accept_backoff: Duration,
}

impl From<DoorArgs> for Limits {
    /// The default limits with these settings for browsers.
    fn from(door: DoorArgs) -> Self {
        Self { door, ..Self::default() }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            service: None,
            door: DoorArgs::default(),
            tls: Tls::default(),
            max_connections: 8_192,
            header_timeout: Duration::from_secs(75),
            write_timeout: Duration::from_secs(30),
            grace: Duration::from_secs(3),
            accept_backoff: Duration::from_millis(50),
        }
    }
}

/// Serves an axum router until `shutdown`. Then it accepts no more connections, lets current answers finish within the
/// grace period, and returns.
pub fn serve_router(
    listener: TcpListener,
    router: Router,
    limits: Limits,
    shutdown: Shutdown,
) -> BoxFuture<'static, ()> {
    serve_fast_paths(listener, router.into(), limits, shutdown)
}

/// Like [`serve_router`], for a router with fast paths.
pub fn serve_fast_paths(
    listener: TcpListener,
    routes: FastPaths,
    limits: Limits,
    shutdown: Shutdown,
) -> BoxFuture<'static, ()> {
    serve_handler(listener, Arc::new(move |request| routes.call(request)), limits, shutdown)
}

/// A function that responds to every request.
pub type RequestHandler =
    Arc<dyn Fn(Request<Incoming>) -> BoxFuture<'static, Result<axum::response::Response, Infallible>> + Send + Sync>;

/// Like [`serve_router`], for a function. It and the future are boxed, so that one server is compiled for all services.
pub fn serve_handler(
    listener: TcpListener,
    handler: RequestHandler,
    limits: Limits,
    shutdown: Shutdown,
) -> BoxFuture<'static, ()> {
    let service = service_fn(move |request| handler(request));
    Box::pin(serve(listener, move |_| service.clone(), limits, shutdown))
}

/// Like [`serve_router`], for a hyper service that is created for each connection from the client's address.
pub(crate) async fn serve<M, S, B>(listener: TcpListener, make: M, limits: Limits, shutdown: Shutdown)
where
    M: Fn(SocketAddr) -> S,
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Send + 'static,
    S::Future: Send + 'static,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    // Each connection holds a receiver until it ends.
    let (stop, stopping) = watch::channel(());
    let port = listener.local_addr().map_or(0, |addr| addr.port());
    let origin_check = Arc::new(OriginCheck::new(&limits.door, port));
    let mut slots = Slots::new(limits.max_connections, Gauge::of_process(), FileBudget::of_process());
    let mut builder = http1::Builder::new();
    // `pipeline_flush` stays off: it removes the limit of the write buffer, so a client that never reads could fill the
    // memory.
    builder.timer(TokioTimer::new());
    loop {
        let accepted = tokio::select! {
            () = shutdown.stopped() => break,
            accepted = accept(&listener, &mut slots) => accepted,
        };
        let (stream, peer, slot) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                shutdown.sleep(limits.accept_backoff).await;
                continue;
            }
        };
        // Small answers must not wait for the client's delayed ACK.
        let _ = stream.set_nodelay(true);
        let (service, origin_check, tls) = (make(peer), Arc::clone(&origin_check), limits.tls.clone());
        let (mut builder, mut stopping) = (builder.clone(), stopping.clone());
        let patience = slot.surplus.map_or(limits.header_timeout, |Surplus| SURPLUS_HEADER_TIMEOUT);
        builder.header_read_timeout(patience).keep_alive(slot.surplus.is_none());
        let (name, write_timeout) = (limits.service, limits.write_timeout);
        let has_guard = limits.door.security.is_on() || tls.is_mutual();
        tokio::spawn(async move {
            let accepted = tokio::select! {
                biased;
                accepted = tls.accept(stream) => accepted,
                _ = stopping.changed() => return,
            };
            let (stream, certificate) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => return tracing::debug!(%peer, %error, "no TLS handshake"),
            };
            let for_guard = has_guard.then(|| Peer {
                ip: peer.ip().to_canonical(),
                is_coordinator: certificate.as_ref().is_some_and(|shown| shown.has_name(COORDINATOR)),
            });
            // Otherwise a client that never reads would hold the connection and its response for ever.
            let mut stream = TimeoutWriter::new(stream);
            stream.set_timeout(Some(write_timeout));
            let stream = RefusalRewriter::new(Box::pin(stream));
            let upgrade = Arc::new(OnceLock::new());
            let service =
                guarded(service, name, origin_check, peer.ip(), for_guard, slot.surplus, Arc::clone(&upgrade));
            let mut connection = builder.serve_connection(TokioIo::new(stream), service);
            let mut distrusted = Box::pin(distrusted(certificate));
            let (ended, is_stopping) = tokio::select! {
                biased;
                ended = &mut connection => (ended, false),
                () = &mut distrusted => return,
                _ = stopping.changed() => {
                    std::pin::Pin::new(&mut connection).graceful_shutdown();
                    ((&mut connection).await, true)
                }
            };
            let left = connection.into_parts();
            let mut stream = left.io.into_inner();
            let is_idle = left.read_buf.is_empty() && ended.as_ref().is_err_and(hyper::Error::is_timeout);
            if let Err(error) = ended {
                tracing::debug!(%peer, %error, "connection ended");
                stream.explain(&error, &left.read_buf, patience).await;
            } else if let Some(upgrade) = upgrade.get() {
                upgrade.clone().until(distrusted).run(stream.into_inner(), left.read_buf).await;
                return;
            }
            drop(left.read_buf);
            stream.close(is_stopping || is_idle).await;
            drop(slot);
        });
    }
    drop((listener, stopping));
    stop.send_replace(());
    if tokio::time::timeout(limits.grace, stop.closed()).await.is_err() {
        tracing::debug!("connections were still open after the grace period of {:?}", limits.grace);
    }
}

/// Waits until a client's certificate is no longer valid; without one, for ever.
async fn distrusted(certificate: Option<ClientCertificate>) {
    match certificate {
        Some(certificate) => certificate.distrusted().await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use axum::routing::post;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;
    use crate::Tasks;
    use crate::http::{ApiError, Json, Routes, Server, detached};
    use crate::metrics::Metrics;
    use crate::origin_check::Known;

    /// These routes in a server without a guard, which takes bodies of 64 bytes.
    fn in_server(router: Router, tasks: Tasks) -> Router {
        Server::new(tasks, Metrics::new("test"), 64, None).router(Routes::new().layered(|_| router))
    }

    #[tokio::test]
    async fn a_client_that_never_reads_is_given_up() {
        static PIECE: [u8; 64 * 1024] = [0; 64 * 1024];
        let shutdown = Shutdown::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        // The sender is dropped when the connection, and the answer with it, is gone.
        let (alive, gone) = tokio::sync::oneshot::channel::<()>();
        let alive = Arc::new(std::sync::Mutex::new(Some(alive)));
        let endless = axum::routing::get(move || {
            let alive = alive.lock().unwrap().take();
            async move {
                let mut asked_bytes = 0;
                let pieces = futures_util::stream::repeat_with(move || {
                    let _held = &alive;
                    asked_bytes += PIECE.len();
                    assert!(asked_bytes < 64 * 1024 * 1024, "an answer nobody reads is not asked for");
                    Ok::<_, Infallible>(Bytes::from_static(&PIECE))
                });
                axum::body::Body::from_stream(pieces)
            }
        });
        let limits = Limits { write_timeout: Duration::from_millis(100), ..Limits::default() };
        let router = Router::new().route("/", endless);
        let server = tokio::spawn(serve_router(listener, router, limits, shutdown.clone()));
        let mut client = TcpStream::connect(addr).await.unwrap();
        client.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(20), gone).await;
        assert!(ended.expect("the connection is closed").is_err());
        shutdown.stop();
        server.await.unwrap();
    }

    #[tokio::test]
    async fn a_handler_that_panics_is_an_error_answer() {
        let shutdown = Shutdown::new();
        let boom = axum::routing::get(|| async {
            if true {
                panic!("on purpose");
            }
        });
        let router = in_server(Router::new().route("/boom", boom), Tasks::new(shutdown.child()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));
        let answer = reqwest::get(format!("{base}/boom")).await.unwrap();
        assert_eq!(answer.status().as_u16(), 500);
        let body: serde_json::Value = answer.json().await.unwrap();
        assert!(body["detail"].is_string() && body["outcome"] == "unknown", "{body}");
        shutdown.stop();
    }

    #[tokio::test]
    async fn common_routes_errors_and_a_graceful_stop() {
        let shutdown = Shutdown::new();
        let tasks = Tasks::new(shutdown.child());
        let beat = tasks.check("kv", Duration::from_secs(60));
        let echo = post(|Json(body): Json<serde_json::Value>| detached(async move { Ok::<_, ApiError>(Json(body)) }));
        let router = in_server(Router::new().route("/echo", echo), tasks);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let server = tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));

        let client = reqwest::Client::new();
        let status = async |path: &str| client.get(format!("{base}{path}")).send().await.unwrap().status().as_u16();
        assert_eq!(status("/ready").await, 503);
        beat.ok();
        assert_eq!(status("/ready").await, 200);
        assert_eq!(status("/nowhere").await, 404);
        assert_eq!(status("/echo").await, 405);
        let post = async |body: String| client.post(format!("{base}/echo")).body(body).send().await.unwrap();
        assert_eq!(post("{\"a\":1}".to_owned()).await.text().await.unwrap(), "{\"a\":1}");
        let large = post(format!("\"{}\"", "x".repeat(65))).await;
        assert_eq!(large.status().as_u16(), 413);
        assert!(large.json::<serde_json::Value>().await.unwrap()["detail"].is_string());
        let text = client.get(format!("{base}/metrics")).send().await.unwrap().text().await.unwrap();
        assert!(text.contains("test_http_requests_total{method=\"GET\",route=\"/ready\",status=\"503\"} 1"), "{text}");

        shutdown.stop();
        tokio::time::timeout(Duration::from_secs(10), server).await.unwrap().unwrap();
        assert!(client.get(format!("{base}/ready")).send().await.is_err(), "nobody listens any more");
    }

    /// Sends bytes as they are, and reads until the server closes.
    async fn raw(addr: SocketAddr, text: &[u8]) -> String {
        let mut client = TcpStream::connect(addr).await.unwrap();
        client.write_all(text).await.unwrap();
        let mut answer = Vec::new();
        let read = tokio::time::timeout(Duration::from_secs(20), client.read_to_end(&mut answer));
        read.await.unwrap().unwrap();
        String::from_utf8(answer).unwrap()
    }

    /// A server that answers every request with the host and the path it saw.
    async fn served(limits: Limits, shutdown: &Shutdown) -> SocketAddr {
        let echo = |request: axum::extract::Request| async move {
            let (status, location) = (http::StatusCode::CREATED, [("location", "/1")]);
            (status, location, request.uri().path().to_owned())
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let router = Router::new().fallback(echo);
        tokio::spawn(serve_router(listener, router, limits, shutdown.clone()));
        addr
    }

    #[tokio::test]
    async fn an_empty_error_of_a_handler_arrives_without_keep_alive() {
        let shutdown = Shutdown::new();
        for status in [400, 404, 409, 431] {
            let router = Router::new().fallback(async move || http::StatusCode::from_u16(status).unwrap());
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let addr = listener.local_addr().unwrap();
            tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));
            let response = raw(addr, b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await;
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status} ")) && response.ends_with("\r\n\r\n"),
                "{response}"
            );
        }
        shutdown.stop();
    }

    #[tokio::test]
    async fn a_surplus_connection_gets_a_health_check_or_a_rejection() {
        let shutdown = Shutdown::new();
        let router = in_server(Router::new(), Tasks::new(shutdown.child()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let limits = Limits { max_connections: 1, ..Limits::default() };
        tokio::spawn(serve_router(listener, router, limits, shutdown.clone()));
        let _idle = TcpStream::connect(addr).await.unwrap();
        let rejected = raw(addr, b"GET /x HTTP/1.1\r\nhost: x\r\n\r\n").await;
        assert!(rejected.starts_with("HTTP/1.1 503 ") && rejected.contains("retry-after: 1"), "{rejected}");
        let ready = raw(addr, b"GET /ready HTTP/1.1\r\nhost: x\r\n\r\n").await;
        assert!(ready.starts_with("HTTP/1.1 200 "), "{ready}");
        shutdown.stop();
    }

    #[tokio::test]
    async fn whatever_is_refused_before_a_handler_runs_says_why() {
        let shutdown = Shutdown::new();
        let limits = Limits { header_timeout: Duration::from_millis(200), ..Limits::default() };
        let impatient = served(limits, &shutdown).await;
        let patient = served(Limits::default(), &shutdown).await;
        let many = "x: y\r\n".repeat(101);
        let good = "GET /first HTTP/1.1\r\nhost: x\r\n\r\n";
        for (request, status) in [
            ("GET / HTTP/1.1\r\nbad header\r\n\r\n".to_owned(), 400),
            ("GET / HTTP/9.9\r\n\r\n".to_owned(), 400),
            ("nonsense\r\n\r\n".to_owned(), 400),
            ("POST / HTTP/1.1\r\ntransfer-encoding: gzip\r\n\r\n".to_owned(), 400),
            ("POST / HTTP/1.1\r\ncontent-length: x\r\n\r\n".to_owned(), 400),
            (format!("GET /{} HTTP/1.1\r\n\r\n", "x".repeat(70_000)), 414),
            (format!("GET / HTTP/1.1\r\n{many}\r\n"), 431),
            (format!("GET / HTTP/1.1\r\nx: {}\r\n\r\n", "y".repeat(3_000_000)), 431),
            ("GET / HTTP/1.1\r\nhost:".to_owned(), 408),
            ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned(), 505),
            (format!("{good}GET / HTTP/1.1\r\nbad header\r\n\r\n"), 400),
        ] {
            let addr = if status == 408 { impatient } else { patient };
            let answer = raw(addr, request.as_bytes()).await;
            let shown = &request[..request.len().min(60)];
            let (head, body) = answer.rsplit_once("\r\n\r\n").unwrap_or_else(|| panic!("{shown:?}: {answer:?}"));
            assert!(head.contains(&format!("HTTP/1.1 {status} ")), "{shown:?}: {answer}");
            assert!(head.contains("content-type: application/json"), "{shown:?}: {answer}");
            assert!(head.contains(&format!("content-length: {}", body.len())), "{shown:?}: {answer}");
            let body: serde_json::Value = serde_json::from_str(body).unwrap();
            assert!(body["detail"].as_str().is_some_and(|detail| detail.len() > 10), "{body}");
        }
        assert_eq!(raw(impatient, b"").await, "", "an idle connection ends without a word");
        shutdown.stop();
    }

    #[tokio::test]
    async fn every_server_checks_origins() {
        let shutdown = Shutdown::new();
        let door = DoorArgs {
            service_memory: 0,
            security: Default::default(),
            hosts: vec![Known::parse("https://app.example").unwrap()],
            published: None,
        };
        let addr = served(Limits::from(door), &shutdown).await;
        let port = addr.port();
        let ask = async |head: &str| raw(addr, format!("{head}connection: close\r\n\r\n").as_bytes()).await;

        let foreign = "origin: https://evil.example\r\nsec-fetch-site: cross-site\r\n";
        let refused = ask(&format!("POST /x HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\n{foreign}")).await;
        assert!(refused.starts_with("HTTP/1.1 403 ") && refused.contains("HOSTS"), "{refused}");
        let upgrade = "connection: upgrade\r\nupgrade: websocket\r\norigin: http://evil.example\r\n";
        let refused = ask(&format!("GET /x HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\n{upgrade}")).await;
        assert!(refused.starts_with("HTTP/1.1 403 "), "{refused}");
        for rebound in [
            format!("GET /x HTTP/1.1\r\nhost: evil.example:{port}\r\n"),
            format!("GET http://evil.example:{port}/x HTTP/1.1\r\nhost: localhost\r\n"),
        ] {
            let refused = ask(&rebound).await;
            assert!(refused.starts_with("HTTP/1.1 421 ") && refused.contains("HOSTS"), "{refused}");
        }

        let read = ask(&format!("GET /x HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\n{foreign}")).await;
        assert!(read.starts_with("HTTP/1.1 201 ") && !read.contains("access-control"), "{read}");
        assert!(read.contains("vary: Origin\r\n"), "{read}");
        let plain = ask("POST /x HTTP/1.0\r\n").await;
        assert!(plain.starts_with("HTTP/1.0 201 ") && !plain.contains("vary"), "{plain}");

        for origin in ["http://localhost:3000", "https://app.example"] {
            let own = format!("host: 127.0.0.1:{port}\r\norigin: {origin}\r\nsec-fetch-site: cross-site\r\n");
            let answer = ask(&format!("POST /x HTTP/1.1\r\n{own}")).await;
            assert!(answer.starts_with("HTTP/1.1 201 "), "{answer}");
            assert!(answer.contains(&format!("access-control-allow-origin: {origin}\r\n")), "{answer}");
            assert!(answer.contains("access-control-expose-headers: Location, "), "{answer}");
            let wish = "access-control-request-method: POST\r\naccess-control-request-headers: idempotency-key\r\n\
                        access-control-request-private-network: true\r\n";
            let leave = ask(&format!("OPTIONS /x HTTP/1.1\r\n{own}{wish}")).await;
            assert!(leave.starts_with("HTTP/1.1 204 "), "{leave}");
            for line in [
                &format!("access-control-allow-origin: {origin}"),
                "access-control-allow-headers: idempotency-key",
                "access-control-allow-private-network: true",
            ] {
                assert_eq!(leave.matches(line).count(), 1, "{line}: {leave}");
            }
            assert!(leave.contains("DELETE") && !leave.contains("credentials"), "{leave}");
        }
        shutdown.stop();
    }

    /// Many clients send the body later than the head. Unless the answer announces the close, a proxy would reuse the
    /// connection for another client.
    #[tokio::test]
    async fn an_answer_before_the_body_says_that_the_connection_ends() {
        let shutdown = Shutdown::new();
        let refuse = post(async || ApiError::new(http::StatusCode::UNAUTHORIZED, "no key"));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let router = Router::new().route("/", refuse.get(async || "read"));
        tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));
        for (start, status) in [
            ("POST / HTTP/1.1", "401"),
            ("POST / HTTP/1.1\r\nexpect: 100-continue", "401"),
            ("POST / HTTP/1.1\r\nsec-fetch-site: cross-site", "403"),
            ("GET / HTTP/1.1", "200"),
        ] {
            let head = format!("{start}\r\nhost: x\r\ncontent-length: 2\r\n\r\n");
            let answer = raw(addr, head.as_bytes()).await;
            assert!(answer[9..].starts_with(status) && answer.contains("connection: close\r\n"), "{start}: {answer}");

            // With the whole body there, the connection serves the next request.
            let both = format!("{head}{{}}GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
            let answers = raw(addr, both.as_bytes()).await;
            let counts = ["HTTP/1.1 ", "connection: close"].map(|text| answers.matches(text).count());
            assert_eq!(counts, [2, 1], "{start}: {answers}");
        }
        shutdown.stop();
    }

    /// Many clients send everything before they read.
    #[tokio::test]
    async fn who_sends_too_much_learns_it() {
        let shutdown = Shutdown::new();
        let take = post(|Json(body): Json<serde_json::Value>| async { Json(body) });
        let router = Router::new().route("/", take);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));
        let head = format!("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", 40 << 20);
        let answer = raw(addr, &[head.into_bytes(), vec![b'x'; 40 << 20]].concat()).await;
        assert!(answer.starts_with("HTTP/1.1 413 ") && answer.contains("larger than"), "{answer}");
        shutdown.stop();
    }

    #[tokio::test]
    async fn who_goes_on_sending_after_a_refusal_can_still_read_it() {
        let shutdown = Shutdown::new();
        let take = post(|Json(body): Json<serde_json::Value>| async { Json(body) });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let router = Router::new().route("/", take);
        tokio::spawn(serve_router(listener, router, Limits::default(), shutdown.clone()));
        let mut client = TcpStream::connect(addr).await.unwrap();
        let head = format!("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", 40 << 20);
        client.write_all(head.as_bytes()).await.unwrap();
        let body = vec![b'x'; 40 << 20];
        // One byte over the limit: the server refuses the body with no data left unread.
        let (taken, rest) = body.split_at((2 << 20) + 1);
        client.write_all(taken).await.unwrap();
        let mut answer = vec![0; 12];
        client.read_exact(&mut answer).await.unwrap();
        assert_eq!(answer, b"HTTP/1.1 413");
        client.write_all(rest).await.unwrap();
        client.read_to_end(&mut answer).await.unwrap();
        assert!(String::from_utf8(answer).unwrap().contains("larger than"));
        shutdown.stop();
    }
}
