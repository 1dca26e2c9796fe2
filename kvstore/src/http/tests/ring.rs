//! Ring documents over HTTP.

use register::membership::Peer;
use register::message::{ChangesRequest, HashRequest, RingReply, RingRequest};
use register::reconfiguration::{Adoption, AdoptionError, Stage};
use register::scan::{Partitions, ScanRange, ScanRequest};

use super::*;
use crate::test_documents::{NAME, adoption, epoch, layout};

fn request(epoch: Epoch, adoption: Option<Adoption>) -> RingRequest {
    RingRequest { clock: HlcTime::from_unix_ms(START_MS), sender: SENDER, epoch, adoption }
}

impl Bench {
    async fn ring(&self, epoch: Epoch, adoption: Option<Adoption>) -> RingReply {
        self.internal("/internal/ring", &request(epoch, adoption)).await
    }

    async fn adopt(&self, adoption: Adoption) -> RingReply {
        self.ring(adoption.document.epoch, Some(adoption)).await
    }

    async fn until_swept(&self) {
        let deadline = Instant::now() + TIMEOUT;
        while self.get("/status").await.1["sweeping"] == true {
            assert!(Instant::now() < deadline, "the sweep does not end");
        }
    }

    fn changes_request(&self, wait_ms: u32) -> ChangesRequest {
        ChangesRequest {
            clock: HlcTime::from_unix_ms(START_MS),
            sender: SENDER,
            epoch: EPOCH,
            incarnation: self.node.store().progress().incarnation,
            after_commit: 0,
            limit: 10,
            wait_ms,
        }
    }
}

#[tokio::test]
async fn the_document_is_reported_to_those_who_have_another() {
    let bench = Bench::unadmitted().await;
    let reply = bench.ring(Epoch(99), None).await;
    assert_eq!((reply.document, reply.status.epoch, reply.records), (None, None, 0));
    bench.admit().await;
    let offered = adoption(2, Stage::Copying, &[]);
    let reply = bench.adopt(offered.clone()).await;
    assert_eq!((reply.rejected, reply.document, reply.status.epoch), (None, None, Some(epoch(2))));
    assert_eq!(bench.ring(EPOCH, None).await.document, Some(offered.document));
    let misaddressed = Adoption { name: "b".into(), ..adoption(3, Stage::Joint, &[]) };
    let rejected = bench.adopt(misaddressed).await.rejected;
    assert!(matches!(rejected, Some(AdoptionError::OtherName { .. })), "{rejected:?}");
    let expected = json!({"name": NAME, "document": 2, "phase": "copying", "standing": "voting", "records": 0, "sweeping": false, "stale_partitions": 0});
    let mut status = bench.get("/status").await.1;
    let disk = status.as_object_mut().unwrap().remove("disk").unwrap();
    assert!(disk["reserve_bytes"].as_u64() > Some(0), "{disk}");
    assert!(status.as_object_mut().unwrap().remove("max_records").unwrap().as_u64() > Some(0));
    assert_eq!(status, expected);
    assert!(bench.metrics().await.contains("kvstore_ring_document 2"));
}

#[tokio::test]
async fn every_other_message_under_the_old_document_is_rejected() {
    let bench = Bench::new().await;
    bench.adopt(adoption(2, Stage::Copying, &[])).await;
    let (clock, sender, epoch) = (HlcTime::from_unix_ms(START_MS), SENDER, EPOCH);
    let write = envelope(vec![(Key::data("a"), accept(ballot(1), "1"))]);
    let (list, limit) = (List::Hints { after_commit: 0 }, 1);
    let range = ScanRange { prefix: "d".to_owned(), after: None, reverse: false, tell: Partitions::default() };
    let (request, partitions) = (NodeRequest::Status, None);
    for (status, body) in [
        bench.rejection("/internal/exchange", &write).await,
        bench.rejection("/internal/page", &PageRequest { clock, sender, epoch, list, limit }).await,
        bench.rejection("/internal/scan", &ScanRequest { clock, sender, epoch, range, limit }).await,
        bench.rejection("/internal/node", &NodeEnvelope { clock, sender, epoch, request }).await,
        bench.rejection("/internal/hashes", &HashRequest { clock, sender, epoch, partitions }).await,
        bench.rejection("/internal/changes", &bench.changes_request(0)).await,
    ] {
        assert_eq!((status, &body["refused"]), (409, &json!("ring")));
        let detail = body["detail"].as_str().unwrap();
        assert!(detail.contains("ring document 2") && !detail.contains("ADOPT_RING"), "{detail}");
    }
    assert_eq!(bench.get("/kv/a").await.0, 404);
}

/// Envelopes of a read and a write race with documents. Exactly the writes of the acknowledged ones are stored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_envelope_is_rejected_only_if_nothing_of_it_was_done() {
    let bench = Bench::new().await;
    let send_until_rejected = async |number: u64, sender: u8| {
        for count in 0.. {
            let key = Key::data(&format!("{number}-{sender}-{count}"));
            let message = Envelope {
                epoch: epoch(number),
                ..envelope(vec![(key.clone(), Request::Read), (key.clone(), accept(ballot(1), "1"))])
            };
            let (status, _) = bench.raw("/internal/exchange", postcard::to_vec(&message).unwrap()).await;
            let is_stored = bench.node.store().record(&key).await.unwrap().is_some();
            assert_eq!(status, if is_stored { 200 } else { 409 });
            if !is_stored {
                return;
            }
        }
    };
    for number in 1..10 {
        let next = bench.adopt(adoption(number + 1, Stage::Copying, &[]));
        tokio::join!(send_until_rejected(number, 0), next, send_until_rejected(number, 1));
    }
}

#[tokio::test]
async fn a_waiting_poll_ends_with_the_document() {
    let bench = Bench::new().await;
    let (poll, began) = (bench.changes_request(10_000), Instant::now());
    let adopt = async {
        while bench.node.store().waiting() == 0 {
            tokio::task::yield_now().await;
        }
        bench.adopt(adoption(2, Stage::Copying, &[])).await;
    };
    let ((status, body), ()) = tokio::join!(bench.rejection("/internal/changes", &poll), adopt);
    assert_eq!((status, &body["refused"]), (409, &json!("ring")));
    assert!(began.elapsed() < Duration::from_secs(10));
}

#[tokio::test]
async fn documents_that_no_coordinator_sends_change_nothing() {
    let bench = Bench::new().await;
    let with = |change: fn(&mut Adoption)| {
        let mut offered = adoption(2, Stage::Copying, &[]);
        change(&mut offered);
        request(epoch(2), Some(offered))
    };
    let too_many = |offered: &mut Adoption| {
        let peer = Peer { name: "b".into(), generation: 1, incarnation: 1, commit: 0 };
        offered.document.peers = vec![peer; 257];
    };
    let skewed = RingRequest { clock: ballot(501).time, ..with(|_| ()) };
    for (message, expected, why) in [
        (skewed, 409, "clock skew"),
        (with(|offered| offered.document.bar = ballot(2_001)), 409, "document.bar: 2001 ms"),
        (with(|offered| offered.document.floor = ballot(2_001)), 409, "document.floor: 2001 ms"),
        (with(|offered| offered.name = "x".repeat(1_025).into()), 413, "name: 1025 bytes"),
        (with(too_many), 413, "257 nodes"),
    ] {
        let (status, body) = bench.rejection("/internal/ring", &message).await;
        assert!(status == expected && body["detail"].as_str().unwrap().contains(why), "{status} {body}");
    }
    assert_eq!(bench.raw("/internal/ring", vec![0xff; 3]).await.0, 400);
    let reply = bench.adopt(adoption(1, Stage::Settled, &[])).await;
    assert_eq!((reply.rejected, reply.status.epoch), (Some(AdoptionError::Malformed), Some(EPOCH)));
}

#[tokio::test]
async fn a_node_that_left_sweeps_by_itself_stays_ready_and_serves_its_own_api() {
    let bench = Bench::new().await;
    bench.exchange(&envelope(vec![(Key::ring("2"), accept(ballot(1), "1"))])).await;
    for name in ["a", "b", "c"] {
        assert_eq!(bench.put(&format!("/kv/{name}"), r#"{"value":1}"#).await.0, 200);
    }
    assert_eq!(bench.get("/kv").await.1["items"].as_array().unwrap().len(), 3);
    bench.adopt(adoption(2, Stage::Copying, &[])).await;
    let mut removal = adoption(3, Stage::Settled, &[]);
    (removal.document.ring, removal.keeps) = (layout(&["b"]), Partitions::default());
    removal.document.bar = ballot(100);
    let reply = bench.adopt(removal).await;
    assert_eq!((reply.records, reply.stale_partitions), (3, 4_096));
    assert_eq!(bench.get("/kv/c").await.0, 404);
    bench.until_swept().await;
    let status = bench.get("/status").await.1;
    assert_eq!((&status["standing"], &status["records"]), (&json!("left"), &json!(0)));
    let deadline = Instant::now() + TIMEOUT;
    while bench.get("/ready").await.0 != 200 || bench.get("/ready/voting").await.0 != 200 {
        assert!(Instant::now() < deadline, "it is not ready");
    }
    assert_eq!(bench.put("/kv/a", r#"{"value":2}"#).await.0, 200);
    assert_eq!(bench.data("/kv/a").await, json!(2));
}
