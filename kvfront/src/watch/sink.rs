//! Where a watcher's events go, on either engine: into a client's stream, or to a listener inside this kvfront.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, Stream};
use register::{Key, State};
use tokio::sync::mpsc;

use super::event;
use crate::metrics::FrontMetrics;

/// Pieces of a stream that wait for their reader; each holds at most [`PIECE_BYTES`] and one event.
const PIECES: usize = 2;
/// Bytes of events after which a piece is sent; one event may be longer.
const PIECE_BYTES: usize = 64 << 10;

/// Takes changes inside this kvfront. It occupies no watcher's slot, and must not block.
pub(crate) trait Listener: Send + Sync {
    /// Changes are reported from now on.
    fn started(&self);
    /// A register has this state now. The states of one register come in order.
    fn changed(&self, key: &Key, state: &State);
    /// Changes of any register may have been missed.
    fn missed(&self);
}

/// See the [module](self).
pub(crate) enum Sink {
    Client(ClientStream),
    Listener(Arc<dyn Listener>),
}

/// The writing end of a stream of Server-Sent Events.
pub(crate) struct ClientStream {
    pieces: mpsc::Sender<Bytes>,
    /// Events not sent yet.
    text: String,
    /// A piece waits for a slow reader.
    waits: bool,
    metrics: Arc<FrontMetrics>,
}

impl Sink {
    /// A sink for a client, and the body of its response.
    pub(crate) fn client(metrics: Arc<FrontMetrics>) -> (Self, impl Stream<Item = Bytes> + Send + use<>) {
        let (pieces, mut reader) = mpsc::channel(PIECES);
        let stream = ClientStream {
            pieces,
            text: String::new(),
            waits: false,
            metrics,
        };
        (Self::Client(stream), stream::poll_fn(move |cx| reader.poll_recv(cx)))
    }

    /// Adds a change.
    pub(crate) fn change(&mut self, key: &Key, state: &State, conflated: bool, position: &impl Display) {
        match self {
            Self::Client(stream) => {
                event::change(&mut stream.text, key, state, conflated, position);
                stream.metrics.watch_event("change");
            }
            Self::Listener(listener) => listener.changed(key, state),
        }
    }

    /// Adds a notice that continuity is lost. `cause` is for the metrics, `reason` for the reader.
    pub(crate) fn gap(&mut self, cause: &'static str, reason: &str, position: &impl Display) {
        match self {
            Self::Client(stream) => {
                event::gap(&mut stream.text, reason, position);
                stream.metrics.watch_event("gap");
                stream.metrics.watch_gap(cause);
            }
            Self::Listener(listener) => listener.missed(),
        }
    }

    /// Adds a sign of life.
    pub(crate) fn position(&mut self, position: &impl Display) {
        if let Self::Client(stream) = self {
            event::position(&mut stream.text, position);
            stream.metrics.watch_event("position");
        }
    }

    /// Whether events wait for [`Self::send`].
    pub(crate) fn has_events(&self) -> bool {
        matches!(self, Self::Client(stream) if !stream.text.is_empty())
    }

    /// Whether they should be sent before more are added.
    pub(crate) fn is_full(&self) -> bool {
        matches!(self, Self::Client(stream) if stream.text.len() >= PIECE_BYTES)
    }

    /// Sends the events so far; waits while the reader is slow. False when it has gone.
    pub(crate) async fn send(&mut self) -> bool {
        let Self::Client(stream) = self else { return true };
        stream.waits = stream.pieces.capacity() == 0;
        if stream.waits {
            stream.metrics.watch_waits();
        }
        let piece = Bytes::from(std::mem::take(&mut stream.text));
        let sent = stream.pieces.send(piece).await.is_ok();
        stream.waits &= !sent;
        sent
    }

    /// Whether the last [`Self::send`] waited for a reader that never took the piece.
    pub(crate) fn is_stuck(&self) -> bool {
        matches!(self, Self::Client(stream) if stream.waits)
    }

    /// Ends when the reader has gone. A listener never goes: its watcher is dropped instead.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + Send + use<> {
        let pieces = match self {
            Self::Client(stream) => Some(stream.pieces.clone()),
            Self::Listener(_) => None,
        };
        async move {
            match pieces {
                Some(pieces) => pieces.closed().await,
                None => std::future::pending().await,
            }
        }
    }
}
