//! The restore of a prefix, beside backups, registrations and other writers.

use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Method, Uri};
use kv_client::{PutOptions, Refreshed};
use serde_json::json;

use crate::cluster::Cluster;
use crate::process::dronedispatch;
use crate::system::{client, send, turn};

const TTL: Duration = Duration::from_secs(900);

#[tokio::test]
async fn no_backup_replaces_a_file_while_some_of_its_keys_are_half_restored() {
    let _turn = turn().await;
    let (cluster, folder) = (Cluster::start().await, tempfile::tempdir().expect("a folder"));
    let (kv, url) = (cluster.client(), cluster.front().url());
    let path = |name: &str| folder.path().join(name).display().to_string();
    let save = async |name: &str, flag: &str| dronedispatch(&["backup", &path(name), "--url", &url, flag]).await;
    // The last one only has the name of a mark.
    for key in ["app:users:1", "web:1", "web:restore:unfinished"] {
        kv.put(key, &1).await.expect("a put");
    }
    let overlapping = ["--parts=kv", "--prefix=a", "--prefix=app:", "--prefix=app:users:"];
    for flag in overlapping.repeat(2) {
        save(flag, flag).await.expect("a backup");
    }

    let mark = json!({"keys": 2, "crc32": 1, "done": 1});
    kv.put("app:restore:unfinished", &mark).await.expect("a put");
    for flag in overlapping {
        let good = std::fs::read(path(flag)).expect("a file");
        let output = save(flag, flag).await.expect_err(flag);
        assert!(output.contains(r#""app:" holds only a part"#), "{output}");
        assert_eq!(std::fs::read(path(flag)).expect("a file"), good);
    }
    save("web", "--prefix=web:1").await.expect("another prefix");
    let output = save("new", "--parts=kv").await.expect("a new file");
    assert!(output.contains(r#""app:" was half restored"#), "{output}");
}

#[tokio::test]
async fn a_registration_takes_over_its_restored_key_and_no_other() {
    let _turn = turn().await;
    let (cluster, folder) = (Cluster::start().await, tempfile::tempdir().expect("a folder"));
    let (kv, url) = (cluster.client(), cluster.front().url());
    let file = folder.path().join("backup").display().to_string();
    let run = async |command| dronedispatch(&[command, &file, "--url", &url, "--prefix", "web:"]).await;
    let restore = async || {
        kv.delete("web:1").await.expect("a delete");
        run("restore").await.expect("a restore");
    };
    let [mut own, mut first, mut twin] = [(); 3].map(|()| kv.registration("web:1", "host:80", TTL).expect("a key"));
    own.refresh().await.expect("a registration");
    run("backup").await.expect("a backup");
    restore().await;
    assert!(matches!(twin.refresh().await, Ok(Refreshed::Taken { .. })));
    assert!(matches!(own.refresh().await, Ok(Refreshed::Renewed)));
    restore().await;
    own.remove().await.expect("a delete");
    assert_eq!(cluster.get("web:1").await, None);

    // Of two processes with the same value, only one stays.
    first.refresh().await.expect("a registration");
    kv.delete("web:1").await.expect("a delete");
    for _ in 0..4 {
        twin.refresh().await.expect("a response");
        first.refresh().await.expect("a response");
    }
    assert!(matches!(first.refresh().await, Ok(Refreshed::Taken { .. })));
    assert!(matches!(twin.refresh().await, Ok(Refreshed::Renewed)));
    kv.put("web:1", "host:80").await.expect("a put without expiry");
    assert!(matches!(twin.refresh().await, Ok(Refreshed::Taken { .. })));
}

#[tokio::test]
async fn an_expiring_key_does_not_overwrite_a_concurrent_write() {
    let _turn = turn().await;
    let (cluster, folder) = (Cluster::start().await, tempfile::tempdir().expect("a folder"));
    let (kv, url) = (cluster.client(), cluster.front().url());
    let file = folder.path().join("backup").display().to_string();
    let options = PutOptions { ttl: Some(TTL), fence: None };
    kv.put_with("app:1", "saved", options).await.expect("a put");
    dronedispatch(&["backup", &file, "--url", &url]).await.expect("a backup");

    // A proxy lets another writer go just before the restore's write.
    let writer = kv.clone();
    let forward = move |method: Method, uri: Uri, body: Bytes| async move {
        if String::from_utf8_lossy(&body).contains("saved") {
            writer.put("app:1", "newer").await.expect("a put");
        }
        let request = client().request(method, format!("{url}{uri}"));
        let response = send(request.header("content-type", "application/json").body(body)).await;
        (response.status(), response.bytes().await.expect("a body"))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let proxy = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    for flag in ["--prefix=app:", "--parts=kv"] {
        kv.delete("app:1").await.expect("a delete");
        let output = dronedispatch(&["restore", &file, "--url", &proxy, flag]).await.expect("a restore");
        assert_eq!(cluster.get("app:1").await, Some(json!("newer")), "{output}");
    }
}
