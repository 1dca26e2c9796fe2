//! `backup --from-nodes`: recovery after a quorum is lost.

use std::process::Command;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::Uri;
use kv_client::{PutOptions, op};
use serde_json::{Value, json};

use super::own_keys;
use crate::cluster::Cluster;
use crate::installation::TIMEOUT;
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, client, send, turn};

async fn rescue(file: &str, nodes: &[&str]) -> Result<String, String> {
    dronedispatch(&["backup", file, "--from-nodes", &nodes.join(",")]).await
}

#[tokio::test]
async fn survivors_are_saved_and_restored_and_never_mixed_with_other_nodes() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let mut old = Cluster::start_with(&[("RF", "3")]).await;
    old.wait_for_all_votes().await;
    let kv = old.client();
    for key in ["own:changed", "own:deleted"] {
        kv.put(key, "old").await.expect("a put");
        wait_until(TIMEOUT, "all nodes have it", async || old.holders(key).await == 3).await;
    }
    // From here on, both other nodes have every write.
    old.stores[0].kill();
    kv.put("own:changed", "new").await.expect("a put");
    kv.delete("own:deleted").await.expect("a delete");
    for page in 0..11 {
        let puts = (0..100).map(|n| op::put(format!("own:{page}/ü {n}"), &json!([n, null])).expect("JSON"));
        kv.batch(puts.collect(), false).await.expect("a batch");
    }
    let options = PutOptions { ttl: Some(Duration::from_secs(900)), fence: Some(7) };
    kv.put_with("a", &Value::Null, options).await.expect("a put");
    let expected = own_keys(&kv).await;
    old.fronts[0].kill();
    old.stores[1].kill();
    old.stores[0].start_again();
    let [stale, dead, current] = [0, 1, 2].map(|node| old.stores[node].url());

    let output = rescue(&path("one"), &[&current]).await.expect("a backup");
    for words in ["from 1 of 3 nodes", "missing", "stale", "undeleted"] {
        assert!(output.contains(words), "{output}");
    }
    let output = rescue(&path("two"), &[&stale, &current]).await.expect("a backup");
    assert!(output.contains("2 of 3 nodes; the copies of 2 keys differed"), "{output}");
    let trailer = |name| std::fs::read_to_string(path(name)).expect("a file").lines().last().map(str::to_owned);
    assert_eq!(trailer("one"), trailer("two"));
    let output = rescue(&path("two"), &[&stale]).await.expect_err("it exists");
    assert!(output.contains("was not replaced"), "{output}");

    let new = Cluster::start().await;
    new.wait_for_all_votes().await;
    let output = dronedispatch(&["restore", &path("two"), "--url", &new.front().url()]).await;
    assert!(output.expect("a restore").contains("without a quorum"));
    assert!(own_keys(&new.client()).await == expected);
    let first = &new.client().export_prefix("a", "").await.expect("a page").items[0];
    assert!(first.fence == Some(7) && first.expires_at_ms.is_some());

    for (other, problem) in [
        (new.stores[0].url(), "different clusters"),
        (current.replace("127.0.0.1", "localhost"), "the same node"),
        (new.front().url(), "not kvfront's"),
        (dead, "only nodes that run"),
    ] {
        let output = rescue(&path("none"), &[&current, &other]).await.expect_err(problem);
        assert!(output.contains(problem) && !folder.path().join("none").exists(), "{output}");
    }
}

/// The URL of a proxy that drops one header of the node's responses.
async fn proxy_without(header: &'static str, node: String) -> String {
    let forward = move |uri: Uri, body: Bytes| async move {
        let response = send(client().post(format!("{node}{uri}")).body(body)).await;
        let mut headers = response.headers().clone();
        headers.remove(header);
        (response.status(), headers, response.bytes().await.expect("a body"))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    url
}

#[tokio::test]
async fn a_node_is_identified_by_its_report() {
    let _turn = turn().await;
    let cluster = Cluster::start().await;
    cluster.wait_for_all_votes().await;
    cluster.client().put("a", &1).await.expect("a put");
    let node = cluster.stores[0].url();
    let status = body(send(client().get(format!("{node}/status"))).await).await;
    let [name, id] = ["name", "cluster_id"].map(|field| status[field].as_str().expect("a text"));

    let proxy = proxy_without("kv-identity", node.clone()).await;
    let output = rescue("-", &[&node, &proxy]).await.expect_err("the same node");
    assert!(output.contains(&format!("{proxy} (node {name} of cluster {id}, ")), "{output}");

    let proxy = proxy_without("kv-report", node).await;
    let output = rescue("-", &[&proxy]).await.expect_err("no report");
    assert!(output.contains("0.1.2 or older, or a proxy drops the header"), "{output}");
}

/// The archive has files of kvstores without cluster ids, from two clusters with the same node names, `RF=2` and 30 keys each. A kvfront
/// with swapped URLs has stopped `a`, `b` and `c`. `other` is from the second cluster, and so are `grown1` to `grown3`, after `ring add`.
#[tokio::test]
async fn nodes_without_ids_are_saved_after_swapped_urls_and_after_a_ring_change() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/backup/without-ids.tar.gz");
    let unpacked = Command::new("tar").args(["-xzf", archive, "-C", &path("")]).status();
    assert!(unpacked.expect("tar").success());
    let nodes = ["a", "b", "c", "other", "grown1", "grown2", "grown3", "empty"]
        .map(|name| Process::server("kvstore", &[("DB_FILE", &path(&format!("{name}.db")))]));
    let [a, b, c, other, grown1, grown2, grown3, empty] = nodes.each_ref().map(Process::url);
    for (urls, words) in [
        ([&a, &b, &c], "was filling"),
        ([&a, &b, &empty], "from 2 of 3 nodes"),
        ([&grown1, &grown2, &grown3], "from 3 of 4 nodes"),
    ] {
        let output = rescue("-", &urls.map(String::as_str)).await.expect("a backup");
        assert!(output.contains("saved 30 keys") && output.contains(words), "{output}");
    }
    for foreign in [other, grown1] {
        let output = rescue("-", &[&a, &c, &foreign]).await.expect_err("two clusters");
        assert!(output.contains("different clusters"), "{output}");
    }
}

#[tokio::test]
async fn a_secured_node_is_read_with_the_secret_and_the_certificate_of_kvfront() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    dronedispatch(&["certs", &path("certs")]).await.expect("certificates");
    let secret = dronedispatch(&["key", "secret"]).await.expect("a secret");
    let secret = secret.lines().next().expect("a line");
    let files = |owner: &str| ["cert", "key", "ca"].map(|name| path(&format!("certs/{owner}/{name}.pem")));
    let server = |program, owner, own: &[(&str, &str)]| {
        let [cert, key, ca] = files(owner);
        let tls = [("TLS_CERT", &*cert), ("TLS_KEY", &*key), ("TLS_CA", &*ca)];
        Process::server(program, &[&tls[..], &[("SECURE", "1"), ("SECRET", secret)], own].concat())
    };
    let command = async |owner: &str, words: &[&str]| {
        let [cert, key, ca] = files(owner);
        dronedispatch(&[words, &["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &ca]].concat()).await
    };
    let node = server("kvstore", "kvstore_a", &[("DB_FILE", &path("a.db"))]);
    let mut front = server("kvfront", "kvfront", &[("BACKENDS", &node.url()), ("RF", "1")]);
    let (node_url, front_url) = (node.url(), front.url());
    let create = ["key", "create", "boss", "--role", "admin", "--url", &front_url, "--secret", secret];
    wait_until(TIMEOUT, "a key is stored", async || command("client", &create).await.is_ok()).await;
    front.kill();

    let words = ["backup", "-", "--from-nodes", &node_url, "--secret", secret];
    for (owner, words) in [("client", &words[..]), ("kvfront", &words[..4])] {
        let output = command(owner, words).await.expect_err("it is denied");
        assert!(output.contains("SECRET_FILE") && output.contains("certificate of kvfront"), "{output}");
    }
    let output = command("kvfront", &words).await.expect("a backup");
    assert!(output.contains(r#"{"key":"auth:key:"#), "{output}");
}
