//! Operators' mistakes with backups do no harm, and the commands explain what to do.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::installation::{Installation, TIMEOUT};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{client, ok, order, send, turn};

#[tokio::test]
async fn the_backup_of_an_empty_kv_replaces_no_good_file() {
    let (kv, folder) = (Cluster::start().await, tempfile::tempdir().expect("a folder"));
    let (file, url) = (folder.path().join("backup").display().to_string(), kv.front().url());
    kv.client().put("a", &1).await.expect("a put");
    let output = dronedispatch(&["backup", &file, "--url", &url]).await.expect("a backup");
    assert!(output.contains("without distributor; without workflow"), "{output}");
    let good = std::fs::read(&file).expect("a file");
    let output = dronedispatch(&["backup", &file, "--url", &url, "--parts", "kv,workflow"]).await;
    assert!(output.is_err_and(|output| output.contains("--workflow-url")));
    kv.client().delete("a").await.expect("a delete");
    let output = dronedispatch(&["backup", &file, "--url", &url]).await.expect_err("it is empty");
    assert!(output.contains("was not replaced"), "{output}");
    assert_eq!(std::fs::read(&file).expect("a file"), good);
}

#[tokio::test]
async fn a_missing_certificate_is_reported_at_once() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    dronedispatch(&["certs", &path("certs")]).await.expect("certificates");
    let [cert, key, ca] = ["cert", "key", "ca"].map(|name| path(&format!("certs/kvstore_a/{name}.pem")));
    // Every server rejects the connection in the same way, and a kvstore needs no others.
    let tls = [("TLS_CERT", &*cert), ("TLS_KEY", &*key), ("TLS_CA", &*ca)];
    let server = Process::server("kvstore", &[&tls[..], &[("DB_FILE", &path("a.db"))]].concat());
    let (file, plain) = (path("backup"), server.url());
    let secure = plain.replace("http:", "https:");
    for flags in [&["--url", &plain][..], &["--url", &secure, "--tls-ca", &ca]] {
        let begun = Instant::now();
        let output = dronedispatch(&[&["backup", &file], flags].concat()).await.expect_err("no certificate");
        assert!(output.contains("TLS_CERT") && !output.contains("HTTP version"), "{output}");
        assert!(begun.elapsed() < Duration::from_secs(50), "it was retried like an outage");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_half_restored_system_does_not_serve_and_its_restore_overwrites_nothing() {
    let _turn = turn().await;
    let (folder, http) = (tempfile::tempdir().expect("a folder"), client());
    let [old_data, new_data] = ["old", "new"].map(|name| folder.path().join(name));
    let old = Installation::start(&old_data, &[], &[]);
    old.serves("").await;
    for key in ["a", "b"] {
        old.call("", &format!("PUT /kv/{key}"), &json!({"value": "old"})).await;
    }
    let wait = json!({"workflow": {"id": "w", "steps": [{"id": "a", "type": "event_wait", "event": "paid"}]}});
    old.call("", "POST /api/v1/workflows", &wait).await;
    let saved = old.transfer(&["backup", "-"], "").await;
    assert!(saved.is_success, "{}", saved.stderr);
    let backup = saved.stdout;
    drop(old);

    // What a restore leaves behind when it is killed before its first key.
    let half = Installation::start(&new_data, &["--kv-only"], &[]);
    let trailer: Value = serde_json::from_str(backup.lines().last().expect("a trailer")).expect("JSON");
    half.call("", "PUT /kv/restore:unfinished", &json!({"value": trailer})).await;
    half.stop();
    let output = Installation::try_start(&new_data, &[], &[]).err().expect("it does not start");
    assert!(output.contains("only a part of a backup"), "{output}");

    let half = Installation::start(&new_data, &["--kv-only"], &[]);
    // A local port that nobody listens on, because orders need no broker.
    let rabbit = ("RABBIT_URL", "amqp://guest:guest@127.0.0.1:1/%2f");
    let gateway = Process::server("gateway", &[rabbit, ("KV_URL", &half.kv())]);
    let place_order = || http.post(format!("{}/deliveries", gateway.url())).json(&order(1));
    assert_eq!(send(place_order()).await.status(), 503);
    assert!(!ok(http.get(format!("{}/ready", gateway.url()))).await);
    assert_eq!(half.request("", "GET /kv/zones_config", &Value::Null).await.0, 404);
    assert!(!half.transfer(&["backup", "-"], "").await.is_success);

    half.call("", "PUT /kv/a", &json!({"value": "newer"})).await;
    let restored = half.transfer(&["restore", "-"], &backup).await;
    assert!(restored.stdout.contains("1 more have a newer value"), "{restored:?}");
    for (key, value) in [("a", "newer"), ("b", "old")] {
        assert_eq!(half.call("", &format!("GET /kv/{key}"), &Value::Null).await["value"], value);
    }
    wait_until(TIMEOUT, "the gateway serves", async || ok(place_order()).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: several installations in turn"]
async fn a_closed_installation_is_not_opened_by_mistake() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let old = Installation::start(&folder.path().join("old"), &["--secure"], &[]);
    let (admin, lb) = (old.new_key("boss", "admin").await, old.lb());
    old.serves(&admin).await;
    old.call(&admin, "PUT /kv/a", &json!({"value": 1})).await;
    let wait = json!({"workflow": {"id": "w", "steps": [{"id": "a", "type": "event_wait", "event": "paid"}]}});
    old.call(&admin, "POST /api/v1/workflows", &wait).await;

    let create = ["key", "create", "shop", "--role", "customer", "--url", &lb];
    let shared = old.run(&create, "").await;
    assert!(shared.stderr.contains("cancel the staff's orders"), "{shared:?}");
    let own = old.run(&[&create[..], &["--tenant", "shop"]].concat(), "").await;
    assert!(own.is_success && !own.stderr.contains("warning"), "{own:?}");

    let whole = old.transfer(&["backup", "-"], "").await.stdout;
    let format_1 = old.transfer(&["backup", "-", "--parts", "kv"], "").await.stdout;
    for key in ["dd_wrong", own.stdout.trim()] {
        for (words, input) in [(&["backup", "-"][..], ""), (&["restore", "-", "--parts", "workflow"], whole.as_str())] {
            let denied = old.transfer(&[words, &["--api-key", key]].concat(), input).await;
            assert!(!denied.is_success && denied.stderr.contains("takes precedence"), "{denied:?}");
        }
    }
    drop(old);

    let open = Installation::start(&folder.path().join("open"), &["--kv-only"], &[]);
    let rejected = open.transfer(&["restore", "-"], &whole).await;
    let names_remedies = rejected.stderr.contains("--secure") && rejected.stderr.contains("SECURE=0");
    assert!(!rejected.is_success && names_remedies, "{rejected:?}");
    for line in ["GET /kv/a", "GET /kv/restore:unfinished"] {
        assert_eq!(open.request("", line, &Value::Null).await.0, 404);
    }
    let wanted = Installation::start(&folder.path().join("wanted"), &["--kv-only"], &[("SECURE", "0")]);
    for (system, backup) in [(open, format_1), (wanted, whole)] {
        let restored = system.transfer(&["restore", "-"], &backup).await;
        assert!(restored.is_success && restored.stderr.contains("open to everybody"), "{restored:?}");
        assert_eq!(system.call("", "GET /kv/a", &Value::Null).await["value"], 1);
    }
}

/// As with Compose, where the services are separate programs that are reached through lb.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_accepts_a_restore_only_when_started_for_it() {
    let _turn = turn().await;
    let (folder, http) = (tempfile::tempdir().expect("a folder"), client());
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (old_kv, new_kv) = (Cluster::start().await, Cluster::start().await);
    let (file, old_url, new_url) = (path("backup"), old_kv.front().url(), new_kv.front().url());
    let old = Process::server("workflow", &[("DB_FILE", &path("old.db")), ("KV_URL", &old_url)]);
    let wait = json!({"workflow": {"id": "w", "steps": [{"id": "a", "type": "event_wait", "event": "paid"}]}});
    assert!(ok(http.post(format!("{}/api/v1/workflows", old.url())).json(&wait)).await);
    old_kv.client().put("a", &1).await.expect("a put");
    let saved = dronedispatch(&["backup", &file, "--url", &old_url, "--workflow-url", &old.url()]).await;
    saved.expect("a backup");

    let restore = async |flags: &[&str]| dronedispatch(&[&["restore", &file, "--url", &new_url], flags].concat()).await;
    let mut new = old.another_with(&[("DB_FILE", &path("new.db")), ("KV_URL", &new_url)]);
    for flags in [&[][..], &["--workflow-url", &new.url()]] {
        let output = restore(flags).await.expect_err("no service accepts the rows");
        assert!(output.contains("nothing was restored") && output.contains("FOR_RESTORE=1"), "{output}");
    }
    let output = restore(&["--workflow-url", &old.url()]).await.expect_err("it has data");
    assert!(output.contains("has data; expected an empty one"), "{output}");
    assert_eq!(new_kv.get("a").await, None);
    let output = restore(&["--parts", "kv"]).await.expect("the KV alone");
    assert!(output.contains("; without workflow"), "{output}");
    assert_eq!(new_kv.get("a").await, Some(json!(1)));
    let output = restore(&[]).await.expect_err("the KV has data");
    assert!(output.contains("the rest with `--parts workflow`"), "{output}");

    new.stop();
    let mut waiting = new.another_with(&[("FOR_RESTORE", "1")]);
    let routes = format!("/api/v1/workflows={}", waiting.url());
    let lb = Process::server("lb", &[("TARGET_URL", &new_url), ("ROUTES", &routes)]);
    let status = format!("{}/api/v1/workflows/backup", lb.url());
    wait_until(TIMEOUT, "lb routes to it", async || ok(http.get(&status)).await).await;
    restore(&["--parts", "workflow", "--lb-url", &lb.url()]).await.expect("the rest");
    waiting.stop();
    let new = new.another();
    let list = send(http.get(format!("{}/api/v1/workflows", new.url()))).await;
    assert_eq!(list.json::<Value>().await.expect("JSON")["count"], 1);
}
