use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use kv_client::testing::{Call, FakeKv, Fault};
use kv_client::{KvError, OpResult, op};
use service::metrics::Metrics;
use tokio::sync::mpsc;
use tokio::time::sleep;
use trace::{Context, Scope, Tracer};

use super::{Job, PAUSE, Pipeline, REQUEST_OPS_MAX, SHARE_FROM, STALLED_AFTER};

const DONE: &str = "done, done, done";

struct World {
    kv: FakeKv,
    pipeline: Pipeline,
    /// They count as batches under way.
    others: Vec<mpsc::Sender<Job>>,
}

impl World {
    async fn busy() -> Self {
        test_support::idle_clock::start();
        let kv = FakeKv::start().await;
        let pipeline = Pipeline::start(kv.client(), &Metrics::new("test"));
        let others = vec![pipeline.arrivals.clone(); SHARE_FROM];
        Self { kv, pipeline, others }
    }

    /// Creates `1:NAME`, `2:NAME` and `3:NAME`, and describes the results.
    async fn create(&self, name: &str) -> String {
        let ops = [1, 2, 3].map(|step| op::cas(format!("{step}:{name}"), None, &true).unwrap());
        let word = |result: &OpResult| match result {
            OpResult::NotRun => "not run",
            OpResult::Failed(KvError::Unknown { .. }) => "unknown",
            OpResult::Failed(_) => "failed",
            _ if result.is_done() => "done",
            _ => "refused",
        };
        match self.pipeline.ordered(ops.into()).await {
            Ok(results) => results.iter().map(word).collect::<Vec<_>>().join(", "),
            Err(_) => "error".to_owned(),
        }
    }

    async fn create_all(&self, names: &[&str]) -> Vec<String> {
        join_all(names.iter().map(|name| self.create(name))).await
    }

    fn requests(&self) -> usize {
        self.kv.count(Call::Batch)
    }

    fn keys(&self) -> Vec<String> {
        self.kv.with(|store| store.keys(""))
    }
}

#[tokio::test]
async fn batches_share_requests_of_a_limited_size() {
    let world = World::busy().await;
    let names: Vec<_> = (0..=REQUEST_OPS_MAX).map(|number| number.to_string()).collect();
    let results = join_all(names.iter().map(|name| world.create(name))).await;
    assert_eq!(results, vec![DONE; names.len()]);
    assert_eq!((world.requests(), world.keys().len()), (3 * 2, 3 * names.len()));
}

#[tokio::test]
async fn a_batch_is_one_request_if_it_is_traced_or_few_are_under_way() {
    let mut world = World::busy().await;
    let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let scope = Scope::new(Context::read(Some(parent.as_bytes()), None, None), &Tracer::off());
    assert_eq!(trace::within(scope, world.create("a")).await, DONE);
    world.others.pop();
    assert_eq!(world.create("b").await, DONE);
    assert_eq!(world.requests(), 2);
}

#[tokio::test]
async fn a_refusal_stops_only_its_own_batch() {
    let world = World::busy().await;
    world.kv.set("1:a", &false);
    world.kv.set("2:b", &false);
    let results = world.create_all(&["a", "b", "c"]).await;
    assert_eq!(results, ["refused, not run, not run", "done, refused, not run", DONE]);
    assert_eq!(world.keys(), ["1:a", "1:b", "1:c", "2:b", "2:c", "3:c"]);
}

#[tokio::test]
async fn a_duplicate_leaves_the_round_and_one_of_the_two_wins() {
    let world = World::busy().await;
    let mut results = world.create_all(&["a", "a", "b"]).await;
    results.sort();
    assert_eq!(results, [DONE, DONE, "refused, not run, not run"]);
    assert_eq!(world.requests(), 3 + 1);
}

#[tokio::test]
async fn an_invalid_batch_fails_alone() {
    let world = World::busy().await;
    let too_long = "x".repeat(10_000);
    assert_eq!(world.create_all(&["a", &too_long, "b"]).await, [DONE, "error", DONE]);
}

#[tokio::test]
async fn nothing_follows_a_failed_request() {
    let world = World::busy().await;
    for (fault, expected) in [
        (Fault::Unavailable, "failed, not run, not run"),
        (Fault::UnknownAfter(1), "unknown, not run, not run"),
        (Fault::LostAnswer, "unknown, not run, not run"),
    ] {
        world.kv.fail_next(Call::Batch, 1, fault);
        assert_eq!(world.create_all(&["a", "b"]).await, [expected; 2]);
    }
    assert_eq!(world.keys(), ["1:a", "1:b"]);
}

#[tokio::test]
async fn nothing_is_sent_for_a_caller_that_has_given_up() {
    let world = World::busy().await;
    assert_eq!(world.create("a").now_or_never(), None);
    assert_eq!(world.create("b").await, DONE);
    assert_eq!(world.keys(), ["1:b", "2:b", "3:b"]);
}

#[tokio::test]
async fn a_stalled_round_is_overtaken_and_sharing_pauses() {
    let world = World::busy().await;
    world.kv.delay(STALLED_AFTER * 3);
    let (stalled, ()) = tokio::join!(world.create("a"), async {
        sleep(STALLED_AFTER / 2).await;
        world.kv.delay(Duration::ZERO);
        assert_eq!(world.create("b").await, DONE);
        assert_eq!(world.keys(), ["1:b", "2:b", "3:b"]);
    });
    assert_eq!((stalled.as_str(), world.requests()), (DONE, 1 + 2));
    tokio::time::advance(PAUSE).await;
    // The rounds notice the end of the pause first.
    sleep(Duration::from_millis(1)).await;
    assert_eq!(world.create_all(&["c", "d"]).await, [DONE; 2]);
    assert_eq!(world.requests(), 3 + 3);
}
