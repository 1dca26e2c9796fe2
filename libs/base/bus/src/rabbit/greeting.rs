//! Reads a broker's cluster name, which it sends before any log-in. lapin discards it, so this takes a connection of its own.

use std::net::SocketAddr;

use lapin::types::parsing::parse_field_table;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Asks for AMQP 0-9-1.
const PROTOCOL_HEADER: &[u8] = b"AMQP\x00\x00\x09\x01";
/// A frame's type and channel, which precede its size.
const FRAME_HEAD_BYTES: usize = 3;
/// The class, method and version in `Connection.Start`, which precede the broker's properties.
const METHOD_HEAD_BYTES: usize = 6;
/// The longest frame that AMQP allows before the limits are negotiated.
const FRAME_MAX_BYTES: u32 = 4_096;

/// `None` if the server at `addr` names none.
pub(super) async fn cluster_name(addr: SocketAddr) -> Option<String> {
    let mut socket = TcpStream::connect(addr).await.ok()?;
    socket.write_all(PROTOCOL_HEADER).await.ok()?;
    socket.read_exact(&mut [0; FRAME_HEAD_BYTES]).await.ok()?;
    let mut start = vec![0; socket.read_u32().await.ok()?.min(FRAME_MAX_BYTES) as usize];
    socket.read_exact(&mut start).await.ok()?;
    let (_, properties) = parse_field_table(start.get(METHOD_HEAD_BYTES..)?).ok()?;
    Some(properties.inner().get("cluster_name")?.as_long_string()?.to_string())
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    #[ignore = "needs RabbitMQ"]
    async fn rabbitmq_names_its_cluster() {
        let broker = crate::testing::Broker::start().unwrap();
        let port = broker.url.parse::<lapin::uri::AMQPUri>().unwrap().authority.port;
        let name = super::cluster_name(([127, 0, 0, 1], port).into()).await;
        assert!(name.as_ref().is_some_and(|name| name.contains('@')), "{name:?}");
    }
}
