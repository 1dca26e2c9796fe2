//! A real member behind a proxy that denies calls, as some releases do to users without the role `root`.

use std::net::SocketAddr;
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
    let (response, mut sending) = member
        .ready()
        .await?
        .send_request(Request::from_parts(head, ()), false)?;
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
    let put = PutRequest {
        key: "k".into(),
        value: vec![0; 50_000].into(),
    };
    let scenario = async {
        until(&cluster, |health| health.is_leader() && health.status.db_size > 0).await;
        assert_eq!(cluster.health()[0].alarms().count(), 0);
        // etcd 3.4 names no alarm in `/health`.
        if denied.contains(&AlarmRequest::PATH) && cluster.health()[0].status.version.starts_with("3.4.") {
            return;
        }
        while !cluster.call(&put).await.is_err_and(|error| error.is_no_space()) {}
        until(&cluster, |health| {
            health.alarms().eq(["NOSPACE"]) && health.status.db_size > 250_000
        })
        .await;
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
