//! What a node says about itself beside its postcard messages.

use kv_api::NodeReport;
use register::damage::DamageRequest;
use register::expiry::ExpiredRequest;
use register::message::RingRequest;
use register::scan::Partitions;

use super::*;

const CLOCK: HlcTime = HlcTime::from_unix_ms(START_MS);

async fn post(bench: &Bench, path: &str, message: &impl Serialize) -> reqwest::Response {
    let body = postcard::to_vec(message).unwrap();
    let response = bench.client.post(bench.url(path)).body(body).send().await.unwrap();
    response.error_for_status().unwrap()
}

fn ring_request(clock: HlcTime) -> RingRequest {
    RingRequest { clock, sender: SENDER, epoch: EPOCH, adoption: None }
}

#[tokio::test]
async fn three_routes_have_the_same_report_and_what_older_kvfronts_read() {
    let bench = Bench::new().await;
    bench.exchange(&envelope(vec![(Key::data("k"), accept(ballot(1), "1"))])).await;
    let status = NodeEnvelope { clock: CLOCK, sender: SENDER, epoch: EPOCH, request: NodeRequest::Status };
    let node = post(&bench, "/internal/node?all_clear", &status).await;
    let ring = post(&bench, "/internal/ring", &ring_request(CLOCK)).await;
    let disk = post(&bench, "/internal/disk", &()).await;
    let process = bench.node.process.0;
    for response in [&node, &ring, &disk] {
        let report: NodeReport = serde_json::from_slice(response.headers()["kv-report"].as_bytes()).unwrap();
        assert_eq!(
            (report.process, report.wall_clock_ms, report.start_commit, report.records),
            (Some(process), Some(START_MS), Some(0), 1)
        );
        assert!(report.disk.is_some() && report.max_records > Some(1), "{report:?}");
    }
    assert!(!node.headers().contains_key("x-warning"));
    assert_eq!(node.headers()["kv-start-commit"], "0");
    assert_eq!(ring.headers()["kv-process"], process.to_string());
    assert_eq!(ring.headers()["kv-wall-clock"], START_MS.to_string());
    serde_json::from_slice::<kv_api::DiskStatus>(&disk.bytes().await.unwrap()).unwrap();
}

#[tokio::test]
async fn a_node_does_not_report_its_disk_in_place_of_another() {
    let bench = Bench::new().await;
    let request = bench.client.post(bench.url("/internal/disk"));
    let (status, body) = bench.send_request(request.header("kv-identity", "00000000000000ab/other")).await;
    assert!(status == 409 && body["refused"] == "identity", "{status} {body}");
}

#[tokio::test]
async fn a_rejected_clock_has_its_lead_as_a_number() {
    let (bench, request) = (Bench::new().await, ring_request(HlcTime::from_unix_ms(START_MS + 60_000)));
    let (status, body) = bench.rejection("/internal/ring", &request).await;
    assert!(status == 409 && body["ahead_ms"] == 60_000, "{status} {body}");
}

#[tokio::test]
async fn polls_for_damage_and_expired_keys_would_show_a_rollback() {
    let bench = Bench::new().await;
    let damage = DamageRequest { clock: CLOCK, sender: SENDER, epoch: EPOCH, abstain: None, after: None, limit: 1 };
    let expired = ExpiredRequest {
        clock: CLOCK,
        sender: SENDER,
        epoch: EPOCH,
        now_ms: START_MS,
        own: Partitions::default(),
        limit: 1,
        wait_ms: 0,
    };
    let progress = bench.node.store().progress();
    for response in [post(&bench, "/internal/damage", &damage).await, post(&bench, "/internal/expired", &expired).await]
    {
        let expected = format!("{}/{}", progress.incarnation, progress.commit);
        assert_eq!(response.headers()["kv-commit"], expected);
    }
}
