//! A real member behind a proxy that denies calls, as some releases do to users without the role `root`, or that
//! begins to lead to another cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use h2::server::SendResponse;
use http::{Request, Response};
use tokio::net::{TcpListener, TcpStream};

use crate::messages::{AlarmRequest, Call, PutRequest, StatusRequest};
use crate::testing::Etcd;
use crate::{Cluster, Health, Security};

type Denied = &'static [&'static str];
type Ended = Result<(), Box<dyn std::error::Error + Send + Sync>>;

const DEADLINE: Duration = Duration::from_secs(60);

async fn proxy(member: SocketAddr, denied: Denied) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay_connection(client, member, denied));
        }
    });
    address
}

async fn relay_connection(mut client: TcpStream, member: SocketAddr, denied: Denied) -> Ended {
    let (mut member, mut first) = (TcpStream::connect(member).await?, [0]);
    client.peek(&mut first).await?;
    // A GET in HTTP/1.1, and not the preface of HTTP/2.
    if first == *b"G" {
        tokio::io::copy_bidirectional(&mut client, &mut member).await?;
        return Ok(());
    }
    let (member, traffic) = h2::client::handshake(member).await?;
    tokio::spawn(traffic);
    let mut client = h2::server::handshake(client).await?;
    while let Some((request, respond)) = client.accept().await.transpose()? {
        tokio::spawn(relay_call(request, respond, member.clone(), denied));
    }
    Ok(())
}

async fn relay_call(
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
    member: SendRequest<Bytes>,
    denied: Denied,
) -> Ended {
    let (head, mut body) = request.into_parts();
    let message = read_all(&mut body).await?;
    if denied.contains(&head.uri.path()) {
        respond.send_response(Response::builder().header("grpc-status", "7").body(())?, true)?;
        return Ok(());
    }
    let (response, mut sending) = member.ready().await?.send_request(Request::from_parts(head, ()), false)?;
    sending.send_data(message, true)?;
    let (head, mut body) = response.await?.into_parts();
    let mut sending = respond.send_response(Response::from_parts(head, ()), false)?;
    sending.send_data(read_all(&mut body).await?, false)?;
    match body.trailers().await? {
        Some(trailers) => sending.send_trailers(trailers)?,
        None => sending.send_data(Bytes::new(), true)?,
    }
    Ok(())
}

async fn read_all(body: &mut RecvStream) -> Result<Bytes, h2::Error> {
    let mut all = Vec::new();
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        all.extend_from_slice(&chunk);
    }
    Ok(all.into())
}

async fn until(cluster: &Cluster, holds: impl Fn(&Health) -> bool) {
    test_support::until("the member's health", async || holds(&cluster.health()[0])).await;
}

async fn size_and_alarm_are_known(denied: Denied) {
    let mut etcd = Etcd::new(1).expect("etcd must be installed");
    etcd.start(&["--quota-backend-bytes=500000"]);
    let address = proxy(etcd.members[0].client, denied).await;
    let cluster = Cluster::new(vec![address.to_string()], &Security::default());
    let put = PutRequest { key: "k".into(), value: vec![0; 50_000].into() };
    let scenario = async {
        until(&cluster, |health| health.is_leader() && health.status.db_size > 0).await;
        assert_eq!(cluster.health()[0].alarms().count(), 0);
        // etcd 3.4 names no alarm in `/health`.
        if denied.contains(&AlarmRequest::PATH) && cluster.health()[0].status.version.starts_with("3.4.") {
            return;
        }
        while !cluster.call(&put).await.is_err_and(|error| error.is_no_space()) {}
        until(&cluster, |health| health.alarms().eq(["NOSPACE"]) && health.status.db_size > 250_000).await;
        etcd.control(&["alarm", "disarm"]).unwrap();
        until(&cluster, |health| health.alarms().count() == 0).await;
    };
    tokio::select! {
        () = cluster.follow(&put.key) => unreachable!("it runs for ever"),
        ended = tokio::time::timeout(DEADLINE, scenario) => assert!(ended.is_ok(), "{:?}", *cluster.health()),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn size_and_alarm_are_known_without_the_status() {
    size_and_alarm_are_known(&[StatusRequest::PATH]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn size_and_alarm_are_known_without_any_maintenance_call() {
    size_and_alarm_are_known(&[StatusRequest::PATH, AlarmRequest::PATH]).await;
}

/// A proxy like `etcd grpc-proxy`: once the flag is set, calls go to the second member, also those on open connections.
async fn switching_proxy(members: [SocketAddr; 2]) -> (String, Arc<AtomicBool>) {
    let (listener, is_switched) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(AtomicBool::new(false)));
    let result = (listener.local_addr().unwrap().to_string(), Arc::clone(&is_switched));
    let mut senders = Vec::new();
    for member in members {
        let (sender, traffic) = h2::client::handshake(TcpStream::connect(member).await.unwrap()).await.unwrap();
        tokio::spawn(traffic);
        senders.push(sender);
    }
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (senders, is_switched) = (senders.clone(), Arc::clone(&is_switched));
            tokio::spawn(async move {
                let mut client = h2::server::handshake(client).await?;
                while let Some((request, respond)) = client.accept().await.transpose()? {
                    let member = senders[usize::from(is_switched.load(Ordering::Relaxed))].clone();
                    tokio::spawn(relay_call(request, respond, member, &[]));
                }
                Ended::Ok(())
            });
        }
    });
    result
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn calls_go_to_another_cluster_only_once_most_members_show_it() {
    let mut clusters = [(); 2].map(|()| Etcd::new(1).expect("etcd must be installed"));
    for (etcd, owner) in clusters.iter_mut().zip(["ours", "theirs"]) {
        etcd.start(&[]);
        etcd.control(&["put", "owner", owner]).unwrap();
    }
    let mut proxies = Vec::new();
    for _ in 0..3 {
        proxies.push(switching_proxy(clusters.each_ref().map(|etcd| etcd.members[0].client)).await);
    }
    let (addresses, switches): (Vec<_>, Vec<_>) = proxies.into_iter().unzip();
    let (cluster, key) = (Cluster::new(addresses, &Security::default()), Bytes::from("owner"));
    let read = crate::messages::RangeRequest { key: key.clone(), ..Default::default() };
    let owner = async || Some(cluster.call(&read).await.ok()?.kvs.remove(0).value);
    let scenario = async {
        test_support::until("all are up", async || cluster.health().iter().all(Health::is_up)).await;
        // Among equals, the last member gets the calls.
        switches[2].store(true, Ordering::Relaxed);
        test_support::until("it is rejected", async || {
            assert!(owner().await.is_none_or(|owner| owner == "ours"));
            format!("{:?}", cluster.health()[2].error).contains("belongs to another cluster")
        })
        .await;
        test_support::until("ours serves", async || owner().await.is_some_and(|owner| owner == "ours")).await;
        switches[1].store(true, Ordering::Relaxed);
        test_support::until("theirs serves", async || owner().await.is_some_and(|owner| owner == "theirs")).await;
        until(&cluster, |health| !health.is_up()).await;
    };
    tokio::select! {
        () = cluster.follow(&key) => unreachable!("it runs for ever"),
        () = scenario => {}
    }
}
