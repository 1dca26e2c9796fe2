//! Accepts HTTP/2 connections, with the TLS of the HTTP port, limits and a graceful stop.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures_util::FutureExt;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use service::Shutdown;
use service::auth::Peer;
use service::file_budget::FileBudget;
use service::http::Limits;
use service::net::{BindError, bind};
use service::origin_check::DoorArgs;
use service::program::announce;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::methods::Calls;

/// Connections served at once; further ones wait in the listener's backlog.
const CONNECTIONS_MAX: usize = 1_024;
/// Calls at once on one connection: all streams of the process, and some more.
const CALLS_MAX: u32 = 128;
/// Most bytes of a call's metadata. A JWT with many claims fits.
const METADATA_MAX_BYTES: u32 = 16 * 1024;
/// A silent client is pinged after this long, and its connection is closed if it does not respond in as long again.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// Opens the port, and prints its address.
pub(crate) async fn listen(addr: SocketAddr, door: &DoorArgs) -> Result<TcpListener, BindError> {
    const NAME: &str = "distributor gRPC";
    let listener = bind(NAME, addr, "choose another with GRPC_LISTEN").await?;
    announce(NAME, &listener);
    door.warn_if_open(addr.ip());
    Ok(listener)
}

/// Serves until `shutdown`, and then lets the calls under way finish. `router` has the guarded HTTP routes.
pub(crate) async fn serve(listener: TcpListener, router: Router, limits: Limits, shutdown: Shutdown) {
    let (limits, files, mut connections) = (Arc::new(limits), FileBudget::of_process(), JoinSet::new());
    loop {
        let accepted = tokio::select! {
            () = shutdown.stopped() => break,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
        };
        match accepted {
            // Clients connect again by themselves.
            Ok((socket, peer)) if !files.admits(&socket, connections.len()) => {
                tracing::debug!(%peer, "no file is left for a gRPC connection");
            }
            Ok((socket, peer)) => {
                let (router, limits) = (router.clone(), Arc::clone(&limits));
                connections.spawn(serve_connection(socket, peer, router, limits, shutdown.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a gRPC connection");
                shutdown.sleep(limits.accept_backoff).await;
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

async fn serve_connection(socket: TcpStream, peer: SocketAddr, router: Router, limits: Arc<Limits>, stop: Shutdown) {
    // Small messages must not wait for the client's delayed ACK.
    let _ = socket.set_nodelay(true);
    let accepted = tokio::select! {
        accepted = limits.tls.accept_http2(socket) => accepted,
        () = stop.stopped() => return,
    };
    let (stream, certificate) = match accepted {
        Ok(accepted) => accepted,
        Err(error) => return tracing::debug!(%peer, %error, "no TLS handshake"),
    };
    let activity = Arc::new(Notify::new());
    let calls = Calls {
        router,
        peer: Peer { ip: peer.ip().to_canonical(), is_coordinator: false },
        activity: Arc::clone(&activity),
    };
    let service = service_fn(move |request| calls.clone().respond(request).map(Ok::<_, Infallible>).boxed());
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(METADATA_MAX_BYTES)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let distrusted = async {
        match certificate {
            Some(certificate) => certificate.distrusted().await,
            None => std::future::pending().await,
        }
    };
    // This also ends a connection that never begins to speak HTTP/2. Clients connect again when they need to.
    let idle = async { while timeout(limits.header_timeout, activity.notified()).await.is_ok() {} };
    tokio::select! {
        ended = &mut connection => {
            return ended.unwrap_or_else(|error| tracing::debug!(%peer, %error, "gRPC connection ended"));
        }
        () = distrusted => return,
        () = idle => {}
        () = stop.stopped() => {}
    }
    connection.as_mut().graceful_shutdown();
    if timeout(limits.grace, connection).await.is_err() {
        tracing::debug!(%peer, "a gRPC connection was still open after the grace period of {:?}", limits.grace);
    }
}
