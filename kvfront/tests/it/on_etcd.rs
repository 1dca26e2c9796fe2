//! Behaviour specific to etcd, and a comparison of the two engines' responses. The other files run on both where they can.

use etcd::testing::Etcd;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::support::{Client, Cluster, DEADLINE, HttpResponse, metric, until};

/// Blanks what differs between any two runs.
fn blank(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(blank),
        Value::Object(fields) => {
            for (name, field) in fields {
                let is_random = ["version", "token", "written"].contains(&name.as_str())
                    || name.starts_with("expires_")
                    || name == "fence" && field.as_u64() > Some(9);
                if is_random {
                    *field = Value::Null;
                } else {
                    blank(field);
                }
            }
        }
        _ => {}
    }
}

async fn random_calls(client: &Client) -> Vec<HttpResponse> {
    let (mut rng, mut responses) = (StdRng::seed_from_u64(1), Vec::new());
    let (mut version, mut token) = (Value::Null, String::new());
    for _ in 0..600 {
        let [name, other] = [(); 2].map(|()| *["a", "a\0", "ab", "b/ü", "\u{10FFFF}", ""].choose(&mut rng).unwrap());
        let (key, other) = (kv_api::encode_key(name), kv_api::encode_key(other));
        let (value, fence) = (rng.random_range(0..3), rng.random_bool(0.2).then(|| rng.random_range(1..9)));
        let mut response = match rng.random_range(0..12) {
            0 | 1 => client.get(&format!("/kv/{key}")).await,
            2 => {
                client
                    .put_raw(
                        &format!("/kv/{key}"),
                        json!({"value": value, "fence": fence, "ttl_sec": fence.map(|_| 999)}).to_string(),
                    )
                    .await
            }
            3 => client.cas(json!({"key": name, "old": value, "new": 1, "fence": fence})).await,
            4 => client.cas(json!({"key": name, "version": version, "new": value})).await,
            5 => client.delete(&format!("/kv/{key}")).await,
            6 => {
                client
                    .get(&format!(
                        "/kv?prefix={key}&after={other}&limit={}&reverse={}",
                        value + 1,
                        rng.random_bool(0.5)
                    ))
                    .await
            }
            7 => client.post(&format!("/lock/acquire/{value}?ttl_sec=999"), Value::Null).await,
            8 => client.post(&format!("/lock/renew/{value}?ttl_sec=999&token={token}"), Value::Null).await,
            9 => client.post(&format!("/lock/release/{value}"), Value::Null).await,
            10 => client
                .post(
                    "/kv/batch",
                    json!({"ordered": true, "ops": [{"op": "cas", "key": name, "new": 2}, {"op": "get", "key": "a"}]}),
                )
                .await,
            _ => client.get("/export").await,
        };
        version = response.1["version"].clone();
        token = response.1["token"].as_str().map_or(token, str::to_owned);
        blank(&mut response.1);
        responses.push(response);
    }
    responses.push(client.get("/health").await);
    responses
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn the_same_calls_get_the_same_responses() {
    let theirs = Cluster::on_etcd(&[]).await;
    let ours = Cluster::start().await;
    let (ours, theirs) = tokio::join!(random_calls(&ours.client), random_calls(&theirs.client));
    for (call, (ours, theirs)) in ours.iter().zip(&theirs).enumerate() {
        assert_eq!(ours, theirs, "call {call}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_full_quota_is_reported_and_writes_resume_once_it_is_fixed() {
    let cluster = Cluster::on_etcd(&["--quota-backend-bytes=4000000"]).await;
    let (client, etcd) = (&cluster.client, cluster.etcd.as_ref().unwrap());
    let mut written = 0;
    let (status, rejection) = loop {
        let response = client.put_raw("/kv/k", json!({"value": [written + 1, "x".repeat(100_000)]}).to_string()).await;
        if response.0 != 200 {
            break response;
        }
        written += 1;
    };
    assert!(
        status == 503 && rejection["outcome"].is_null() && rejection["detail"].to_string().contains("NOSPACE"),
        "{rejection}"
    );
    assert_eq!(client.value("k").await.unwrap()[0], written);
    until("the alarm shows", async || metric(client, "etcd_alarm").await == 1).await;
    assert!(metric(client, "etcd_db_bytes").await > metric(client, "etcd_quota_bytes").await / 2);
    let (_, report) = client.get("/cluster").await;
    assert_eq!(
        (&report["engine"], &report["alarms"], &report["nodes"][0]["quota_bytes"]),
        (&json!("etcd"), &json!(["NOSPACE"]), &json!(4_000_000))
    );

    for step in [&["compact", "--physical", &written.to_string()][..], &["defrag"], &["alarm", "disarm"]] {
        etcd.control(step).unwrap();
    }
    client.put("k", json!("again")).await;
    until("the alarm has gone", async || metric(client, "etcd_alarm").await == 0).await;
}

/// One member with the user `kv`, who may use the namespace `own`.
fn etcd_with_user(flags: &[&str]) -> Etcd {
    let mut etcd = Etcd::new(1).expect("etcd must be installed");
    etcd.start(flags);
    for command in [
        "user add root:root",
        "user add kv:secret",
        "role add kv",
        "role grant-permission kv --prefix readwrite /own/",
        "user grant-role kv kv",
        "auth enable",
    ] {
        etcd.control(&command.split(' ').collect::<Vec<_>>()).unwrap();
    }
    etcd
}

/// The log-ins that a member has had since its start.
async fn log_ins(etcd: &Etcd) -> usize {
    let metrics = reqwest::get(format!("http://{}/metrics", etcd.members[0].client));
    let text = metrics.await.unwrap().text().await.unwrap();
    let name = r#"grpc_server_started_total{grpc_method="Authenticate""#;
    let line = text.lines().find(|line| line.starts_with(name)).unwrap();
    line.rsplit_once(' ').unwrap().1.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn watchers_share_one_log_in_also_after_a_restart() {
    const WATCHERS: usize = 40;
    let mut etcd = etcd_with_user(&[]);
    let user = ["--backends-user=kv", "--backends-pass=secret"];
    let client = Client::on(&format!("{}/own", etcd.backends()), &user).await;
    client.until_ready().await;
    let mut watchers = Vec::new();
    for _ in 0..WATCHERS {
        watchers.push(reqwest::get(format!("{}/watch", client.base)).await.unwrap());
    }
    for key in ["before", "after"] {
        if key == "after" {
            etcd.members[0].kill();
            etcd.spawn(&[]);
        }
        until("a put succeeds", async || client.put_raw(&format!("/kv/{key}"), r#"{"value":1}"#).await.0 == 200).await;
        for watcher in &mut watchers {
            let mut text = String::new();
            let received = async {
                while !text.contains(key) {
                    text += str::from_utf8(&watcher.chunk().await.unwrap().unwrap()).unwrap();
                }
            };
            tokio::time::timeout(DEADLINE, received).await.unwrap();
        }
        // A call that times out on a busy machine causes a further log-in.
        let log_ins = log_ins(&etcd).await;
        assert!(log_ins < WATCHERS / 2, "{key}: {log_ins} log-ins");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_permanent_failure_is_not_a_503() {
    let mut etcd = Etcd::new(1).expect("etcd must be installed");
    etcd.start(&["--max-request-bytes=10000"]);
    let client = Client::on(&etcd.backends(), &[]).await;
    client.until_ready().await;
    for bytes in [20_000, 900_000] {
        let body = json!({"value": "x".repeat(bytes)}).to_string();
        let (status, response) = client.put_raw("/kv/k", body).await;
        assert_eq!(status, 413, "{response}");
    }
    client.put("damaged", json!(1)).await;
    let keys = etcd.control(&["get", "--prefix", "/", "--keys-only", "--hex"]).unwrap();
    let bytes = |line: &str| -> Vec<u8> {
        let digits = line.split("\\x").skip(1);
        digits.map(|byte| u8::from_str_radix(byte, 16).unwrap()).collect()
    };
    let cell = keys.lines().map(bytes).find(|key| key.ends_with(b"damaged")).unwrap();
    etcd.control(&["put", str::from_utf8(&cell).unwrap(), "foreign"]).unwrap();
    for (status, response) in [client.get("/kv/damaged").await, client.delete("/kv/damaged").await] {
        assert!(status == 500 && response["outcome"].is_null(), "{status} {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_user_needs_rights_only_for_its_namespace() {
    let etcd = etcd_with_user(&["--bcrypt-cost=4"]);
    let run = |command: &str| etcd.control(&command.split(' ').collect::<Vec<_>>()).unwrap();
    let kvfront = async |namespace, password| {
        Client::on(&format!("{}/{namespace}", etcd.backends()), &["--backends-user=kv", "--backends-pass", password])
            .await
    };
    let client = kvfront("own", "secret").await;
    client.put("k", json!(1)).await;
    until("its member counts as up", async || client.get("/cluster").await.1["up"] == 1).await;
    // This ends the user's tokens.
    run("--user=root:root user delete kv");
    run("--user=root:root user add kv:secret");
    run("--user=root:root user grant-role kv kv");
    assert_eq!(client.value("k").await, Some(json!(1)));
    for (namespace, password, why) in
        [("other", "secret", "permission denied"), ("own", "wrong", "authentication failed")]
    {
        let (status, response) = kvfront(namespace, password).await.get("/kv/k").await;
        assert!(status == 503 && response.to_string().contains(why), "{response}");
    }
}
