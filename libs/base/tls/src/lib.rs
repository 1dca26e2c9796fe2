//! TLS with rustls and ring. Certificates are read again when their files change.
//!
//! - [`Tls`]: a program's certificate and the authority that it trusts, for connections between services.
//! - [`Entrance`]: the public port, which serves HTTP and HTTPS.
//! - [`Stream`]: a connection with or without TLS.
//! - `pem`: the files. `reloading`: notices their changes. `configs`: what rustls needs of them.
//!   `validity`: whether peers would accept a certificate.

mod configs;
mod entrance;
mod mutual;
mod pem;
mod reloading;
mod stream;
mod validity;

use std::io;
use std::time::Duration;

pub use configs::client_config;
pub use entrance::Entrance;
pub use mutual::{ClientCertificate, Files, Tls};
pub use pem::{FileError, PemFile};
pub use reloading::RELOAD_EVERY;
pub use stream::Stream;
pub use validity::{Expiry, overdue_at};

/// Longest time for a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Our own clients offer this protocol (ALPN). It tells the entrance to show the installation's certificate, not the public one.
const INTERNAL_PROTOCOL: &[u8] = b"dronedispatch";

/// It is boxed, because its state would otherwise enlarge the task of every plain connection.
type Handshake<'a> = std::pin::Pin<Box<dyn Future<Output = io::Result<Stream>> + Send + 'a>>;

/// Waits for a handshake. Call it outside `async` functions, which each calling crate compiles again.
fn handshake<'a, S: Into<tokio_rustls::TlsStream<tokio::net::TcpStream>>>(
    steps: impl Future<Output = io::Result<S>> + Send + 'a,
) -> Handshake<'a> {
    Box::pin(async {
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, steps).await??;
        Ok(Stream::Tls(Box::new(stream.into())))
    })
}
