//! Connections that go on in another protocol, such as WebSockets.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection over any transport.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

type Work = Box<dyn FnOnce(Box<dyn Socket>, Bytes) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

/// What takes over a connection. A handler answers 101 and adds this to the extensions of its response.
#[derive(Clone)]
pub struct Upgrade(Arc<Mutex<Option<Work>>>);

impl fmt::Debug for Upgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Upgrade")
    }
}

impl Upgrade {
    /// Runs `work` once the answer is sent. It gets the connection, and what the client has already sent.
    pub fn new<F>(work: impl FnOnce(Box<dyn Socket>, Bytes) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self(Arc::new(Mutex::new(Some(Box::new(|socket, sent| Box::pin(work(socket, sent)))))))
    }

    /// The same work, which is cut off when `end` comes first.
    #[must_use]
    pub fn until(self, end: impl Future<Output = ()> + Send + 'static) -> Self {
        Self::new(async move |socket, sent| {
            tokio::select! {
                () = self.run(socket, sent) => {}
                () = end => {}
            }
        })
    }

    pub(super) async fn run(self, socket: impl Socket + 'static, sent: Bytes) {
        let work = self.0.lock().take();
        if let Some(work) = work {
            work(Box::new(socket), sent).await;
        }
    }
}
