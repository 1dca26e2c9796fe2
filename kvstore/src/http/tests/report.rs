//! What a node says about itself beside its postcard messages.

use kv_api::NodeReport;
use register::damage::DamageRequest;
use register::expiry::ExpiredRequest;
use register::identity::Assignment;
use register::message::{RingReply, RingRequest};
use register::scan::Partitions;

use super::*;

const CLOCK: HlcTime = HlcTime::from_unix_ms(START_MS);

async fn post(bench: &Bench, path: &str, message: &impl Serialize) -> reqwest::Response {
    let body = postcard::to_vec(message).unwrap();
    let response = bench.client.post(bench.url(path)).body(body).send().await.unwrap();
    response.error_for_status().unwrap()
}

fn report_of(response: &reqwest::Response) -> NodeReport {
    serde_json::from_slice(response.headers()["kv-report"].as_bytes()).unwrap()
}

fn ring_request(clock: HlcTime) -> RingRequest {
    RingRequest { clock, sender: SENDER, epoch: EPOCH, adoption: None }
}

#[tokio::test]
async fn three_routes_have_the_same_report() {
    let bench = Bench::new().await;
    bench.exchange(&envelope(vec![(Key::data("k"), accept(ballot(1), "1"))])).await;
    let status = NodeEnvelope { clock: CLOCK, sender: SENDER, epoch: EPOCH, request: NodeRequest::Status };
    let node = post(&bench, "/internal/node?all_clear", &status).await;
    let ring = post(&bench, "/internal/ring", &ring_request(CLOCK)).await;
    let disk = post(&bench, "/internal/disk", &()).await;
    let process = bench.node.process.0;
    for response in [&node, &ring, &disk] {
        let report = report_of(response);
        assert_eq!(
            (report.process, report.wall_clock_ms, report.start_commit, report.records),
            (process, START_MS, 0, 1)
        );
        assert!(report.disk.is_some() && report.max_records > 1, "{report:?}");
    }
    assert!(!node.headers().contains_key("x-warning"), "a kvfront of 0.1.3 sends this query");
}

#[tokio::test]
async fn a_ring_call_has_the_header_that_old_kvfronts_cannot_parse() {
    let ring = post(&Bench::new().await, "/internal/ring", &ring_request(CLOCK)).await;
    assert_eq!(ring.headers()["kv-process"], "needs-kvfront-0.1.3");
}

#[tokio::test]
async fn a_ring_call_names_the_node_in_the_report_and_for_the_backup_of_the_last_release() {
    let (bench, name) = (Bench::new().await, "00000000000000ab/n0");
    let body = post(&bench, "/internal/ring", &ring_request(CLOCK)).await.bytes().await.unwrap();
    let RingReply { status, .. } = postcard::from_bytes(&body).unwrap();
    let assignment = Assignment {
        identity: name.parse().unwrap(),
        replaces: None,
        incarnation: status.incarnation,
        was_unused: status.is_unused(),
    };
    post(&bench, "/internal/identity", &assignment).await;
    let ring = post(&bench, "/internal/ring", &ring_request(CLOCK)).await;
    assert_eq!(report_of(&ring).identity.as_deref(), Some(name));
    assert_eq!(ring.headers()["kv-identity"], name);
}

#[tokio::test]
async fn a_node_is_all_clear_unless_it_has_a_hint_or_a_proposal() {
    let status = NodeEnvelope { clock: CLOCK, sender: SENDER, epoch: EPOCH, request: NodeRequest::Status };
    let mut hint = accept(ballot(2), "1");
    if let Request::Accept { hint_for, .. } = &mut hint {
        *hint_for = Some("home".into());
    }
    for trouble in [(Key::data("hint"), hint), (Key::ring("2"), accept(ballot(2), "1"))] {
        let bench = Bench::new().await;
        let is_all_clear = async || report_of(&post(&bench, "/internal/node", &status).await).is_all_clear;
        bench.exchange(&envelope(vec![(Key::data("k"), accept(ballot(1), "1"))])).await;
        let has_space = bench.node.store().disk().is_none_or(|disk| disk.state == kv_api::DiskState::Ok);
        assert_eq!(is_all_clear().await, has_space);
        bench.exchange(&envelope(vec![trouble])).await;
        assert!(!is_all_clear().await);
    }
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
