//! Connects to the first address of a name that accepts. The attempts overlap, as in RFC 8305, so a dead address costs only a short delay.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::Pending;

/// The longest head start of an address over the next one.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to one of `addrs`, preferring earlier ones. Each is tried within the first half of `limit`. The socket has `TCP_NODELAY`.
///
/// # Errors
/// All addresses have failed, or `limit` has passed.
pub fn connect(addrs: &[SocketAddr], limit: Duration) -> Pending<'_, TcpStream> {
    Box::pin(async move {
        let socket = first_success(addrs.iter().copied().map(TcpStream::connect).collect(), limit).await?;
        socket.set_nodelay(true)?;
        Ok(socket)
    })
}

async fn first_success<T: Send + 'static>(
    attempts: Vec<impl Future<Output = io::Result<T>> + Send + 'static>,
    limit: Duration,
) -> io::Result<T> {
    let delay = ATTEMPT_DELAY.min(limit / u32::try_from(2 * attempts.len().max(1)).unwrap_or(u32::MAX));
    let race = async {
        let (mut waiting, mut running) = (attempts.into_iter(), JoinSet::new());
        let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
        loop {
            if let Some(attempt) = waiting.next() {
                running.spawn(attempt);
            }
            match timeout(delay, running.join_next()).await {
                Ok(Some(result)) => match result? {
                    Ok(socket) => return Ok(socket),
                    Err(error) => last_error = error,
                },
                Ok(None) => return Err(last_error),
                Err(_still_running) => {}
            }
        }
    };
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {limit:?}"));
    timeout(limit, race).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use io::ErrorKind::{ConnectionRefused, NotFound, TimedOut};
    use tokio::time::{Instant, sleep};

    use super::*;

    const DEAD: (u64, bool) = (60_000, false);

    /// Each address accepts or refuses after its delay. Returns the winner's index, and the time in milliseconds.
    async fn race(addresses: &[(u64, bool)]) -> (Result<usize, io::ErrorKind>, u128) {
        let attempt = |(index, (delay_ms, accepts)): (usize, (u64, bool))| async move {
            sleep(Duration::from_millis(delay_ms)).await;
            accepts.then_some(index).ok_or_else(|| ConnectionRefused.into())
        };
        let (attempts, began) = (addresses.iter().copied().enumerate().map(attempt), Instant::now());
        let result = first_success(attempts.collect(), Duration::from_secs(1)).await;
        (result.map_err(|error| error.kind()), began.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn dead_addresses_do_not_hide_a_live_one() {
        assert_eq!(race(&[DEAD, (10, true)]).await, (Ok(1), 260));
        assert_eq!(race(&[(1, false), (10, true)]).await, (Ok(1), 11));
        assert_eq!(race(&[&[DEAD; 9][..], &[(400, true)]].concat()).await, (Ok(9), 850));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_address_keeps_the_whole_timeout() {
        assert_eq!(race(&[(900, true), (1, false), DEAD]).await, (Ok(0), 900));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_names_its_cause() {
        assert_eq!(race(&[]).await, (Err(NotFound), 0));
        assert_eq!(race(&[(1, false), (1, false)]).await, (Err(ConnectionRefused), 2));
        assert_eq!(race(&[DEAD, (1, false)]).await, (Err(TimedOut), 1000));
    }
}
