//! A load balancer on a free port, gateways with a given behaviour, and a readable access log.

// Each test file uses only a part of this module.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used)]

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use lb::{Config, Lookup, Parts, Resolver, Target};
use service::Shutdown;
use test_support::{ClosedPort, Wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// The longest wait in these tests.
pub const TIMEOUT: Duration = Duration::from_secs(10);

/// Collects what is written.
#[derive(Clone, Default)]
pub struct Sink(Arc<Mutex<Vec<u8>>>);

impl Write for Sink {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Sink {
    pub fn lines(&self) -> Vec<String> {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap().lines().map(str::to_owned).collect()
    }
}

/// A running load balancer.
pub struct Lb {
    pub base: String,
    pub addr: SocketAddr,
    pub log: Sink,
    pub client: reqwest::Client,
    pub shutdown: Shutdown,
    task: JoinHandle<anyhow::Result<()>>,
}

impl Lb {
    /// Starts a load balancer for these gateways, with additional flags.
    pub async fn start(gateways: &[SocketAddr], flags: &[&str]) -> Self {
        Self::start_with(gateways, flags, |_| {}).await
    }

    pub async fn start_with(gateways: &[SocketAddr], flags: &[&str], change: impl FnOnce(&mut Parts)) -> Self {
        let urls: Vec<String> = gateways.iter().map(|addr| format!("http://{addr}")).collect();
        let urls = urls.join(",");
        let mut args = vec!["lb"];
        if !gateways.is_empty() {
            args.extend_from_slice(&["--target-url", &urls]);
        }
        args.extend_from_slice(flags);
        if !flags.contains(&"--lb-health-interval-sec") {
            // Health checks are off, because most gateways here count their requests.
            args.extend_from_slice(&["--lb-health-interval-sec", "0"]);
        }
        let config: Config = service::settings::try_parse_from(args).unwrap();
        let log = Sink::default();
        let mut parts = Parts::new(&config);
        parts.access_log = Box::new(log.clone());
        change(&mut parts);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let shutdown = Shutdown::new();
        let task = tokio::spawn(lb::run_with(config, listener, shutdown.clone(), parts));
        let lb = Self {
            base: format!("http://{addr}"),
            addr,
            log,
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
            shutdown,
            task,
        };
        if !gateways.is_empty() {
            // With a short keep-alive, lb may close the connection before the request is sent.
            let ready = || lb.client.get(format!("{}/ready", lb.base)).send();
            until("lb is ready", async || ready().await.is_ok_and(|response| response.status() == 200)).await;
        }
        lb
    }

    pub async fn get(&self, path: &str) -> reqwest::Response {
        self.client.get(format!("{}{path}", self.base)).send().await.unwrap()
    }

    pub async fn post(&self, path: &str, key: Option<&str>, body: impl Into<reqwest::Body>) -> reqwest::Response {
        let mut request = self.client.post(format!("{}{path}", self.base)).body(body);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        request.send().await.unwrap()
    }

    pub async fn metric(&self, line: &str) -> u64 {
        let text = self.get("/metrics").await.text().await.unwrap();
        text.lines().find_map(|found| found.strip_prefix(line)).map_or(0, |value| value.trim().parse().unwrap())
    }

    /// Sends bytes unchanged, and reads until the server closes the connection or the time is over.
    pub async fn raw(&self, text: &str) -> String {
        let mut stream = TcpStream::connect(self.addr).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut response)).await.unwrap().unwrap();
        String::from_utf8_lossy(&response).into_owned()
    }

    pub async fn lines(&self, count: usize) -> Vec<String> {
        until("the access log has its lines", async || self.log.lines().len() >= count).await;
        self.log.lines()
    }

    pub async fn stop(self) -> Vec<String> {
        self.shutdown.stop();
        tokio::time::timeout(TIMEOUT, self.task).await.unwrap().unwrap().unwrap();
        self.log.lines()
    }
}

/// A gateway that serves a router.
pub struct Gateway {
    pub addr: SocketAddr,
    task: JoinHandle<()>,
    shutdown: Shutdown,
}

impl Gateway {
    pub async fn start(router: Router) -> Self {
        Self::named(None, router).await
    }

    pub async fn named(service: Option<&'static str>, router: Router) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let shutdown = Shutdown::new();
        let limits =
            service::http::Limits { service, grace: Duration::from_millis(200), ..service::http::Limits::default() };
        let task = tokio::spawn(service::http::serve_router(listener, router, limits, shutdown.clone()));
        Self { addr, task, shutdown }
    }

    /// Stops accepting, closes idle connections, and keeps the port reserved.
    pub(crate) async fn stop(self) -> ClosedPort {
        self.shutdown.stop();
        let mut port = None;
        until("the port is free", async || {
            port = ClosedPort::at(self.addr).ok();
            port.is_some()
        })
        .await;
        let _ = self.task.await;
        port.unwrap()
    }
}

/// A gateway at the level of TCP: passes every connection to `serve`, with its number.
pub async fn raw_gateway<F, Fut>(serve: F) -> SocketAddr
where
    F: Fn(usize, TcpStream) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::spawn(serve(number, stream));
        }
    });
    addr
}

/// Reads one request's head, and everything that arrived with it.
pub async fn read_head(stream: &mut TcpStream) -> String {
    let mut text = Vec::new();
    let mut byte = [0];
    while !text.ends_with(b"\r\n\r\n") {
        if stream.read(&mut byte).await.unwrap_or(0) == 0 {
            break;
        }
        text.push(byte[0]);
    }
    String::from_utf8(text).unwrap()
}

/// Creates a port that refuses every connection.
pub(crate) fn closed_port() -> ClosedPort {
    ClosedPort::new()
}

/// Waits until a condition holds.
pub async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    Wait::up_to(TIMEOUT).every(Duration::from_millis(5)).until(what, holds).await;
}

/// Resolves every name to the addresses that the test has set. An empty list is a failure.
#[derive(Clone, Default)]
pub struct MockResolver(pub Arc<Mutex<Vec<SocketAddr>>>);

impl Resolver for MockResolver {
    fn resolve<'a>(&'a self, _: &'a Target) -> Lookup<'a> {
        Box::pin(async {
            let addrs = self.0.lock().unwrap().clone();
            if addrs.is_empty() { Err(io::Error::other("DNS is down")) } else { Ok(addrs) }
        })
    }
}
