//! The client against servers of this test, on the loopback address.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::RawQuery;
use axum::http::HeaderMap;
use axum::response::Redirect;
use axum::routing::get;
use http_client::{Client, Credentials, Error, Options, Rules, Tls, bearer};
use tls::{Entrance, Files, PemFile};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const OPTIONS: Options = Options::new(Duration::from_secs(30), Duration::from_secs(30));
const SHORT: Duration = Duration::from_millis(200);
const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// `/key` returns the request's `Authorization`, and `/to?URL` redirects.
async fn serve() -> SocketAddr {
    let key =
        |headers: HeaderMap| async move { headers.get("authorization").map_or(vec![], |key| key.as_bytes().into()) };
    let to = |RawQuery(url): RawQuery| async { Redirect::temporary(&url.unwrap()) };
    let router = Router::new().route("/key", get(key)).route("/to", get(to));
    let (listener, address) = listen().await;
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

/// Responds to each connection with these bytes, and keeps it open.
async fn serve_raw<F>(response: &'static str, accept: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = std::io::Result<tls::Stream>> + Send + 'static,
{
    let (listener, address) = listen().await;
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let stream = accept(socket);
            tokio::spawn(async move {
                let mut stream = stream.await?;
                stream.read_u8().await?;
                stream.write_all(response.as_bytes()).await?;
                stream.flush().await?;
                stream.read_to_end(&mut Vec::new()).await
            });
        }
    });
    address
}

async fn plain(socket: TcpStream) -> std::io::Result<tls::Stream> {
    Ok(tls::Stream::Plain(socket))
}

async fn text(client: &Client, url: String) -> Result<String, Error> {
    Ok(String::from_utf8(client.get(url).send().await?.bytes().await?).unwrap())
}

fn with_tls(tls: Tls) -> Client {
    Client::new(&Credentials { authorization: None, tls }, OPTIONS)
}

fn with_policy(allowed: SocketAddr, ca: Option<&PemFile>) -> Client {
    let rules = Rules { allow_nets: Vec::new(), allow_hosts: vec![allowed.to_string()] };
    Client::with_policy(Arc::new(rules), tls::client_config(ca).unwrap(), OPTIONS.with_redirects())
}

#[tokio::test]
async fn the_key_goes_only_to_our_own_origin() {
    let (own, other) = (serve().await, serve().await);
    let credentials = Credentials { authorization: bearer("k").ok(), tls: Tls::default() };
    let client = Client::new(&credentials, OPTIONS.with_redirects());
    for (url, key) in [
        (format!("http://{own}/to?/key"), "Bearer k"),
        (format!("http://{own}/to?http://{other}/key"), ""),
        (format!("http://a:b@{own}/key"), "Basic YTpi"),
    ] {
        assert_eq!(text(&client, url).await.unwrap(), key);
    }
    let foreign = Client::new(&credentials, Options { is_foreign: true, ..OPTIONS });
    assert_eq!(text(&foreign, format!("http://{own}/key")).await.unwrap(), "");
    let response = foreign.get(format!("http://{own}/to?/key")).send().await.unwrap();
    assert_eq!(response.status(), 307, "redirects are followed only on request");
}

#[tokio::test]
async fn time_and_size_are_limited() {
    let client = with_tls(Tls::default());
    let silent = serve_raw("", plain).await;
    let response = client.get(format!("http://{silent}/")).timeout(SHORT).send().await;
    assert_eq!(response.unwrap_err(), Error::Timeout);

    let stalling = serve_raw("HTTP/1.1 200 OK\r\ncontent-length: 99\r\n\r\nbeginning", plain).await;
    let request = || client.get(format!("http://{stalling}/"));
    assert_eq!(request().send().await.unwrap().beginning(5).await.unwrap(), b"begin");
    let whole = async { request().timeout(SHORT).send().await?.bytes().await };
    assert_eq!(whole.await, Err(Error::Timeout));

    let endless = format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat((64 << 20) + 1));
    let endless = serve_raw(endless.leak(), plain).await;
    let error = text(&client, format!("http://{endless}/")).await.unwrap_err();
    assert_eq!(error.to_string(), "the response has more than 67108864 bytes");
}

#[tokio::test]
async fn the_policy_covers_addresses_names_and_redirects() {
    let (allowed, other) = (serve().await, serve().await);
    let client = with_policy(allowed, None);
    assert_eq!(text(&client, format!("http://{allowed}/to?/key")).await.unwrap(), "");
    for url in [
        format!("http://{other}/key"),
        format!("https://localhost:{}/key", other.port()),
        format!("http://{allowed}/to?http://{other}/key"),
        format!("http://{allowed}/to?https://localhost:{}/key", other.port()),
    ] {
        let result = text(&client, url.clone()).await;
        assert!(matches!(result, Err(Error::Forbidden(_))), "{url}: {result:?}");
    }
}

#[tokio::test]
async fn tls_needs_trust_and_failed_handshakes_are_recognised() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &'static str, pem: String| {
        std::fs::write(folder.path().join(name), pem).unwrap();
        PemFile::new(name, &folder.path().join(name))
    };
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (cert, key) = (file("CERT", own.cert.pem()), file("KEY", own.signing_key.serialize_pem()));
    let member = Tls::mutual(Files { cert: cert.clone(), key, ca: cert.clone(), crl: None }).unwrap();
    let entrance = Entrance::new(None, member.clone()).unwrap();
    let public = serve_raw(OK, move |socket| {
        let entrance = entrance.clone();
        async move { entrance.accept(socket).await }
    });
    let server = member.clone();
    let mutual = serve_raw(OK, move |socket| {
        let server = server.clone();
        async move { Ok(server.accept(socket).await?.0) }
    });
    let (public, mutual) = (public.await, mutual.await);
    let (stranger, trusting) = (with_tls(Tls::default()), with_tls(Tls::trusting(cert.clone(), None).unwrap()));

    for (client, url) in [
        (&with_tls(member), format!("http://{mutual}/")),
        (&trusting, format!("https://{public}/")),
        (&with_policy(public, Some(&cert)), format!("https://{public}/")),
    ] {
        assert_eq!(text(client, url).await.unwrap(), "ok");
    }
    for (client, url, reason) in [
        (&stranger, format!("https://{public}/"), "UnknownIssuer"),
        (&stranger, format!("http://{mutual}/"), "the server needs TLS"),
        (&trusting, format!("https://{mutual}/"), "check TLS_CERT"),
    ] {
        let error = text(client, url).await.unwrap_err();
        assert!(error.is_handshake() && error.to_string().contains(reason), "{error:?}");
    }
    let untrusted = text(&with_policy(public, None), format!("https://{public}/")).await;
    assert_eq!(
        untrusted,
        Err(Error::Connect(http_client::ConnectFailure::Unreachable(
            "invalid peer certificate: UnknownIssuer".to_owned()
        )))
    );
}
