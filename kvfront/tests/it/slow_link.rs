//! Watchers catch up over a link that cannot carry a full page within a request's timeout.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::{Client, Cluster, DEADLINE, any_port, listen};
use crate::watch::Events;

/// A proxy that passes on the node's responses at no more than 200 kB a second on each connection.
async fn slow_link_to(node: SocketAddr) -> SocketAddr {
    let listener = listen(any_port()).await;
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, node));
        }
    });
    addr
}

async fn relay(client: TcpStream, node: SocketAddr) -> io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_node, mut to_node) = TcpStream::connect(node).await?.into_split();
    tokio::spawn(async move { io::copy(&mut from_client, &mut to_node).await });
    let mut buffer = vec![0; 10_000];
    while let bytes @ 1.. = from_node.read(&mut buffer).await? {
        to_client.write_all(&buffer[..bytes]).await?;
        tokio::time::sleep(Duration::from_micros(5 * bytes as u64)).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_that_times_out_is_requested_in_smaller_parts() {
    let (stores, _dir) = Cluster::stores(1).await;
    let links = [slow_link_to(stores[0].addr).await];
    let writer = Client::ready(&links, &["--rf", "1"]).await;
    let (_, start) = Events::from_now(&writer, "prefix=k").await;
    let mut missing: BTreeSet<_> = (0..30).map(|number| format!("k{number:02}")).collect();
    for key in &missing {
        writer.put(key, json!("x".repeat(20_000))).await;
    }

    // A new kvfront has none of these changes cached.
    let reader = Client::ready(&links, &["--rf", "1"]).await;
    let mut events = Events::open(&reader, &format!("prefix=k&after={}", start.id)).await;
    let catch_up = async {
        while !missing.is_empty() {
            missing.remove(events.change().await.data["key"].as_str().unwrap());
        }
    };
    let result = tokio::time::timeout(DEADLINE, catch_up).await;
    assert!(result.is_ok(), "never delivered: {missing:?}");
}
