//! A TCP proxy between a kvfront and a kvstore. Tests use it to cut, slow down and close connections.
//!
//! A cut connection neither loses data nor reports an error: bytes wait in the proxy and continue when it is restored, as with TCP in a
//! real partition. So requests arrive long after their senders have given up. That is what the tests are for.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// Bytes that one direction of a connection buffers.
const BUFFER_BYTES: usize = 16 << 10;
/// A link makes up for this much unused time, or late timers would lower its rate.
const CREDIT: Duration = Duration::from_millis(20);

/// One bottleneck in each direction, in which all connections of its proxies take turns. It has no limit at first.
///
/// Bytes in the sockets' buffers still cross it after their sender has closed.
#[derive(Debug, Clone, Default)]
pub struct Link {
    there: Bottleneck,
    back: Bottleneck,
}

impl Link {
    /// Limits each direction to a rate above zero.
    pub fn limit(&self, bytes_per_sec: u32) {
        for direction in [&self.there, &self.back] {
            *direction.schedule() = Some(Schedule { bytes_per_sec, free_at: Instant::now() });
        }
    }
}

#[derive(Debug, Clone, Default)]
struct Bottleneck(Arc<Mutex<Option<Schedule>>>);

#[derive(Debug)]
struct Schedule {
    bytes_per_sec: u32,
    free_at: Instant,
}

impl Bottleneck {
    fn schedule(&self) -> MutexGuard<'_, Option<Schedule>> {
        self.0.lock().expect("nobody panics with it")
    }

    /// Waits until these bytes, and all that came before them, have crossed.
    async fn carry(&self, bytes: usize) {
        let crossed_at = self.schedule().as_mut().map(|schedule| {
            let takes = Duration::from_secs(bytes as u64) / schedule.bytes_per_sec;
            schedule.free_at = schedule.free_at.max(Instant::now() - CREDIT) + takes;
            schedule.free_at
        });
        if let Some(crossed_at) = crossed_at {
            tokio::time::sleep_until(crossed_at).await;
        }
    }
}

/// The current state of the connections through a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wire {
    /// Whether requests reach the kvstore.
    pub there: bool,
    /// Whether answers reach the kvfront.
    pub back: bool,
    /// Delay of each chunk, in each direction.
    pub delay: Duration,
}

impl Wire {
    /// Everything passes without delay.
    pub const WHOLE: Self = Self { there: true, back: true, delay: Duration::ZERO };
    /// Nothing passes.
    pub const CUT: Self = Self { there: false, back: false, ..Self::WHOLE };
    /// Requests arrive, answers do not.
    pub const NO_ANSWERS: Self = Self { back: false, ..Self::WHOLE };

    /// Everything passes, with this delay.
    pub const fn slow(delay: Duration) -> Self {
        Self { delay, ..Self::WHOLE }
    }
}

/// A proxy. Its port stays the same, even if the kvstore's port changes. Dropping it closes its connections.
#[derive(Debug)]
pub struct Proxy {
    /// Where it listens.
    pub addr: SocketAddr,
    wire: watch::Sender<Wire>,
    /// The target of new connections, and a counter. Existing connections close when the counter changes.
    target: watch::Sender<(SocketAddr, u64)>,
    accepting: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy without a limit on bandwidth.
    pub async fn start(target: SocketAddr) -> Self {
        Self::over(&Link::default(), target).await
    }

    /// Starts a proxy whose connections cross `link`.
    pub async fn over(link: &Link, target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let addr = listener.local_addr().expect("it is bound");
        let (wire, target) = (watch::Sender::new(Wire::WHOLE), watch::Sender::new((target, 0)));
        let ends = Ends { link: link.clone(), wire: wire.subscribe(), target: target.subscribe() };
        Self { addr, wire, target, accepting: tokio::spawn(accept(listener, ends)) }
    }

    /// Applies to existing and new connections.
    pub fn set(&self, wire: Wire) {
        self.wire.send_replace(wire);
    }

    /// Connects new connections to `target`, and closes the existing ones.
    pub fn lead_to(&self, target: SocketAddr) {
        self.target.send_modify(|(addr, severed)| {
            *addr = target;
            *severed += 1;
        });
    }

    /// Closes every connection. New ones are accepted.
    pub fn sever(&self) {
        self.target.send_modify(|(_, severed)| *severed += 1);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

#[derive(Debug, Clone)]
struct Ends {
    link: Link,
    wire: watch::Receiver<Wire>,
    target: watch::Receiver<(SocketAddr, u64)>,
}

async fn accept(listener: TcpListener, ends: Ends) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(carry(stream, ends.clone()));
        while connections.try_join_next().is_some() {}
    }
}

/// Carries one connection from the kvfront until either end closes it or the test does.
async fn carry(front: TcpStream, mut ends: Ends) {
    let (target, severed) = *ends.target.borrow_and_update();
    let both_ways = async {
        // Over a cut connection, not even the first bytes reach the kvstore.
        passes(&ends.wire, |wire| wire.there).await?;
        let store = TcpStream::connect(target).await?;
        for stream in [&front, &store] {
            stream.set_nodelay(true)?;
        }
        let (from_front, to_front) = front.into_split();
        let (from_store, to_store) = store.into_split();
        let there = pump(from_front, to_store, &ends.link.there, &ends.wire, |wire| wire.there);
        let back = pump(from_store, to_front, &ends.link.back, &ends.wire, |wire| wire.back);
        // When one direction ends, the other one ends too.
        let _ = tokio::join!(there, back);
        io::Result::Ok(())
    };
    tokio::select! {
        _ = ends.target.wait_for(|(_, now)| *now != severed) => {}
        // If the kvstore cannot be reached, the kvfront sees a refused connection, slightly late.
        _ = both_ways => {}
    }
}

/// Copies bytes in one direction, and closes it at their end.
async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    bottleneck: &Bottleneck,
    wire: &watch::Receiver<Wire>,
    open: impl Fn(&Wire) -> bool + Copy,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let read = from.read(&mut buffer).await;
        passes(wire, open).await?;
        match read {
            Ok(0) => return to.shutdown().await,
            Ok(bytes) => {
                bottleneck.carry(bytes).await;
                to.write_all(&buffer[..bytes]).await?;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Waits until this direction is open, and then for the configured delay.
async fn passes(wire: &watch::Receiver<Wire>, open: impl Fn(&Wire) -> bool) -> io::Result<()> {
    let delay =
        wire.clone().wait_for(|wire| open(wire)).await.map_err(|_| io::Error::other("the proxy is gone"))?.delay;
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    Ok(())
}
