//! Tunnels: after an upgrade, bytes are forwarded in both directions until both sides have ended.

use std::io;
use std::pin::{Pin, pin};
use std::task::Poll;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::limits::Timeouts;
use crate::net::buffer::Buffer;
use crate::net::socket::Socket;
use crate::net::timer::{Direction, Timer};
use crate::proxy::transfer::{fill, shut_down, write_all};

/// Forwards bytes until both sides have closed, one breaks, both are silent for too long, or the load balancer stops.
/// Returns the number of bytes sent to the client.
pub(crate) async fn run(
    timer: &Timer,
    timeouts: &Timeouts,
    (client, from_client): (&Socket, &mut Buffer),
    (gateway, from_gateway): (&Socket, &mut Buffer),
) -> u64 {
    let (mut client_reads, mut client_writes) = client.split();
    let (mut gateway_reads, mut gateway_writes) = gateway.split();
    let mut down_bytes = 0;
    let mut up_bytes = 0;
    {
        let mut up = pin!(copy(
            timer,
            timeouts,
            Direction::Up,
            &mut client_reads,
            from_client,
            &mut gateway_writes,
            &mut up_bytes
        ));
        let mut down = pin!(copy(
            timer,
            timeouts,
            Direction::Down,
            &mut gateway_reads,
            from_gateway,
            &mut client_writes,
            &mut down_bytes
        ));
        let (mut up_ended, mut down_ended) = (false, false);
        std::future::poll_fn(|cx| {
            for (ended, direction) in [
                (&mut up_ended, up.as_mut() as Pin<&mut dyn Future<Output = io::Result<()>>>),
                (&mut down_ended, down.as_mut()),
            ] {
                if !*ended && let Poll::Ready(result) = direction.poll(cx) {
                    // If one direction fails, the other ends too.
                    if result.is_err() {
                        return Poll::Ready(());
                    }
                    *ended = true;
                }
            }
            if up_ended && down_ended { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
    down_bytes
}

/// Copies one direction until its sender closes it, then closes it towards the receiver.
async fn copy(
    timer: &Timer,
    timeouts: &Timeouts,
    direction: Direction,
    from: &mut (impl AsyncRead + Unpin),
    buffer: &mut Buffer,
    to: &mut (impl AsyncWrite + Unpin),
    bytes: &mut u64,
) -> io::Result<()> {
    loop {
        let ready = buffer.len();
        write_all(timer, direction, timeouts.write, to, buffer.data(), b"").await?;
        *bytes += ready as u64;
        buffer.consume(ready);
        let stop = || timer.clock.is_stopping();
        if fill(timer, direction, timeouts.tunnel_idle, from, buffer, stop).await? == 0 {
            return shut_down(timer, direction, timeouts.write, to).await;
        }
    }
}
