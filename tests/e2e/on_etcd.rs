//! Real programs with etcd as the engine. `register::on_etcd` has the faults.

use std::time::Duration;

use serde_json::json;

use crate::cluster::Cluster;
use crate::installation::Installation;
use crate::process::{dronedispatch, wait_until};
use crate::system::{FAST_FLIGHTS, all_delivered, body, client, etcd, etcd_members, order, place_new, send, turn};

const WITHIN: Duration = Duration::from_secs(90);

#[tokio::test]
#[ignore = "needs etcd"]
async fn up_delivers_without_one_member_and_with_a_paused_kvfront() {
    let _turn = turn().await;
    let mut etcd = etcd();
    let (data, http) = (tempfile::tempdir().expect("a folder"), client());
    let up = Installation::start(data.path(), &["--chaos", "--backends", &etcd.backends()], &FAST_FLIGHTS);
    etcd.members[0].kill();
    assert_eq!(send(http.post(format!("{}/chaos/kvfront/pause", up.lb())).header("X-Chaos", "1")).await.status(), 200);
    let accepted = place_new(&http, &up.lb(), &order(3), "one").await;
    let id = accepted["id"].as_str().expect("an id").to_owned();
    all_delivered(&http, &up.lb(), &[id], WITHIN).await;
    let says = body(send(http.get(format!("{}/cluster", up.lb()))).await).await["kv"]["says"].take();
    assert_eq!((&says["engine"], &says["up"]), (&json!("etcd"), &json!(2)));
    up.stop_promptly();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn kvfront_connects_with_a_client_certificate_and_rejects_clock_skew() {
    let _turn = turn().await;
    let mut etcd = etcd_members(1);
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str| folder.path().join(name).display().to_string();
    dronedispatch(&["certs", &file("certs")]).await.expect("certificates");
    let [ca, cert, key] = ["ca", "cert", "key"].map(|name| file(&format!("certs/client/{name}.pem")));
    // etcd takes no revocation list in this file.
    let text = std::fs::read_to_string(&ca).expect("a file");
    std::fs::write(&ca, text.split("-----BEGIN X509 CRL").next().expect("a certificate")).expect("a file");
    let url = format!("https://{}", etcd.members[0].client);
    etcd.spawn(&[
        "--listen-client-urls",
        &url,
        "--advertise-client-urls",
        &url,
        "--client-cert-auth",
        "--trusted-ca-file",
        &ca,
        "--cert-file",
        &cert,
        "--key-file",
        &key,
    ]);
    let (backends, clock) = (url.replace("https", "etcds"), file("clock"));
    let kv = Cluster::start_with(&[
        ("BACKENDS", &backends),
        ("BACKENDS_CA", &ca),
        ("BACKENDS_CERT", &cert),
        ("BACKENDS_KEY", &key),
        ("TEST_CLOCK_OFFSET_FILE", &clock),
    ])
    .await;
    assert_eq!(kv.put("k", &json!(1)).await.status(), 200);
    std::fs::write(&clock, "60000").expect("a file");
    wait_until(WITHIN, "the clock is rejected", async || {
        body(send(kv.http.get(kv.url("/kv/k"))).await).await.to_string().contains("clock skew")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn old_tombstones_leave_nothing_behind_but_fences() {
    let _turn = turn().await;
    let mut etcd = etcd_members(1);
    etcd.start(&[]);
    let clock = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&clock, "-40000").expect("a file");
    let kv = Cluster::start_with(&[
        ("BACKENDS", &etcd.backends()),
        ("MAX_CLOCK_SKEW_MS", "50000"),
        ("COLLECT_EVERY_SEC", "0.1"),
        ("TEST_CLOCK_OFFSET_FILE", &clock.path().display().to_string()),
    ])
    .await;
    for path in (0..100).map(|n| format!("/kv/{n}")).chain(["/kv/fenced?fence=3".to_owned()]) {
        assert_eq!(send(kv.http.delete(kv.url(&path))).await.status(), 200);
    }
    std::fs::write(&clock, "40000").expect("a file");
    // The fenced cell, its reverse entry, and the mark `collected`. No write was concurrent, so there is no mark `grouped`.
    let is_clean = async || {
        etcd.control(&["get", "--prefix", "/", "--limit=1", "-w", "json"])
            .is_ok_and(|text| text.contains("\"count\":3}"))
    };
    wait_until(WITHIN, "three keys are left", is_clean).await;
    assert_eq!(body(send(kv.http.delete(kv.url("/kv/fenced?fence=2"))).await).await["fence_seen"], 3);
}
