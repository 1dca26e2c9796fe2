//! Other clients are served while ten thousand connections are idle and a thousand send a byte from time to time.
//!
//! The load balancer runs as a separate program, so that each side has its own limit on open files.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use futures_util::{StreamExt, stream};
use service::Shutdown;
use service::http::{Limits, serve_router};
use service::testing::Process;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::process::Command;

const IDLE: usize = 10_000;
const SLOW: usize = 1_000;

/// Reserve for all other open files.
const SPARE_FILES: u64 = 500;

/// Connections per source address, so that its ports are enough however often the test runs.
const PER_SOURCE: usize = 500;

/// The longest time for a step, on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(180);

async fn start_lb(gateway: SocketAddr) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lb"));
    command
        .args(["--listen", "127.0.0.1:0", "--access-log", "off"])
        .args(["--target-url", &format!("http://{gateway}")])
        // No connection may time out while this test is slow.
        .args(["--lb-keep-alive-sec", "3600", "--lb-request-head-sec", "3600"]);
    Process::start(command).await
}

#[expect(clippy::print_stdout, reason = "whoever reads the test's output should know what it showed")]
/// How many connections of each kind the limit of open files allows.
fn crowd() -> (usize, usize) {
    let allowed = service::files::raise_limit().unwrap_or(u64::MAX);
    let room = usize::try_from(allowed.saturating_sub(SPARE_FILES)).unwrap_or(usize::MAX);
    if room >= IDLE + SLOW {
        return (IDLE, SLOW);
    }
    println!("only {allowed} files may be open (ulimit -Hn), so the crowd is smaller than {IDLE} and {SLOW}");
    (room / 11 * 10, room / 11)
}

async fn connect(to: SocketAddr, number: usize) -> TcpStream {
    let source = u8::try_from(number / PER_SOURCE + 2).unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    // Where Docker runs, the kernel tracks each closed connection for two minutes. Some 25 runs in a row would fill
    // that table, and new connections would be dropped. A reset connection is tracked for ten seconds.
    socket.set_zero_linger().unwrap();
    socket.bind((Ipv4Addr::new(127, 0, 1, source), 0).into()).unwrap();
    socket.connect(to).await.unwrap()
}

/// Reads a complete response of the gateway below.
async fn read_response(stream: &mut TcpStream) -> String {
    let mut text = Vec::new();
    while !text.ends_with(b"\r\n\r\nok") {
        assert_ne!(stream.read_buf(&mut text).await.unwrap(), 0, "closed by the load balancer");
    }
    String::from_utf8(text).unwrap()
}

async fn request(stream: &mut TcpStream) {
    stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    assert!(read_response(stream).await.starts_with("HTTP/1.1 200 "));
}

async fn within<T>(what: &str, work: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(TIMEOUT, work).await;
    done.unwrap_or_else(|_| panic!("not within {TIMEOUT:?}: {what}"))
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn others_are_served_beside_many_idle_and_slow_connections() {
    let (idle_count, slow_count) = crowd();
    let gateway = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let gateway_addr = gateway.local_addr().unwrap();
    let router = Router::new().fallback(any(|| async { "ok" }));
    tokio::spawn(serve_router(gateway, router, Limits::default(), Shutdown::new()));
    let lb = start_lb(gateway_addr).await;
    let addr: SocketAddr = lb.url.trim_start_matches("http://").parse().unwrap();
    let idle = stream::iter(0..idle_count).map(|number| async move {
        let mut stream = connect(addr, number).await;
        request(&mut stream).await;
        stream
    });
    let mut idle: Vec<_> = within("idle connections, each with a response", idle.buffer_unordered(64).collect()).await;
    let slow = stream::iter(0..slow_count).map(|number| async move {
        let mut stream = connect(addr, idle_count + number).await;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\nX-Slow: ").await.unwrap();
        stream
    });
    let mut slow: Vec<_> = within("slow connections", slow.buffer_unordered(64).collect()).await;
    let mut other = connect(addr, idle_count + slow_count).await;
    for _ in 0..20 {
        for stream in &mut slow {
            stream.write_all(b"y").await.unwrap();
        }
        for _ in 0..10 {
            within("another client's response", request(&mut other)).await;
        }
        let mut fresh = connect(addr, idle_count + slow_count + 1).await;
        within("a new client's response", request(&mut fresh)).await;
    }
    // All idle connections still work.
    for stream in idle.iter_mut().step_by(50) {
        within("the response on an idle connection", request(stream)).await;
    }
    for stream in &mut slow {
        stream.write_all(b"\r\n\r\n").await.unwrap();
        assert!(within("the response on a slow connection", read_response(stream)).await.starts_with("HTTP/1.1 200 "));
    }
}
