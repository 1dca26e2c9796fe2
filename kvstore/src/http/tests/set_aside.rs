//! A node whose clock was set back.

use kv_http::{SET_ASIDE_PATH, SetAside};

use super::*;

const HOUR_MS: u64 = 3_600_000;

async fn set_aside(bench: &Bench, incarnation: u64, expires_at_ms: u64) -> bool {
    bench.internal(SET_ASIDE_PATH, &SetAside { incarnation, expires_at_ms }).await
}

#[tokio::test]
async fn only_a_timely_request_empties_a_node_and_only_one_with_versions_from_the_future() {
    let bench = Bench::new().await;
    let store = bench.node.store();
    let incarnation = store.progress().incarnation;
    assert!(!set_aside(&bench, incarnation, START_MS).await, "it is healthy");
    bench.now_ms.store(START_MS + HOUR_MS, Ordering::Relaxed);
    bench.put("/kv/k", r#"{"value":1}"#).await;
    assert!(!set_aside(&bench, incarnation, u64::MAX).await, "its clock is still ahead");
    bench.now_ms.store(START_MS, Ordering::Relaxed);
    assert!(!set_aside(&bench, incarnation ^ 1, START_MS).await);
    assert!(!set_aside(&bench, incarnation, START_MS - 1).await);
    assert_eq!(bench.data("/kv/k").await, 1);

    assert!(set_aside(&bench, incarnation, START_MS).await);
    let NodeEnvelopeReply { clock, status, .. } = bench.call_node(NodeRequest::Status).await;
    assert_eq!(clock.unix_ms(), START_MS);
    assert_eq!((status.standing, status.generation), (Standing::Blank, 1), "it is not new");
    assert_ne!(status.incarnation, incarnation);
    assert_eq!(bench.get("/kv/k").await.0, StatusCode::NOT_FOUND);

    let kept = format!("{}/kv.db", store.damage().kept_folders[0]);
    let config: Config = try_parse_from(["kvstore", "--db-file", &kept, "--disk-reserve-bytes", "0"]).unwrap();
    let former = Node::open(&config, std::sync::Arc::new(|| START_MS)).unwrap();
    assert_eq!(former.store().records(), 1);
    former.store().close().await;
}
