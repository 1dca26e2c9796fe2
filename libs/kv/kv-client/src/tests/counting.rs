//! Counters, and count and delete by prefix.

use crate::testing::{Call, FakeKv, Fault};
use crate::{Incr, Kv, KvError, OpResult, Options, PutOptions, op};

#[tokio::test]
async fn an_increment_counts_once_although_its_response_is_lost() {
    let fake = FakeKv::start().await;
    let kv = super::retrying_client(&fake.url);
    fake.fail_next(Call::Incr, 1, Fault::LostAnswer);
    let sum = kv.incr("n", 5, PutOptions::default()).await.unwrap();
    assert!(matches!(sum, Incr::Done { value: 5, .. }), "{sum:?}");
    assert_eq!((fake.count(Call::Incr), fake.value("n")), (2, Some(5.into())));
    let results = kv.batch(vec![op::incr("n", -7)], false).await.unwrap();
    assert!(matches!(results[0], OpResult::Incr(Incr::Done { value: -2, .. })));
}

#[tokio::test]
async fn an_increment_is_rejected_for_a_low_fence_or_another_type() {
    let fake = FakeKv::start().await;
    let (kv, fenced) = (fake.client(), |fence| PutOptions { ttl: None, fence });
    kv.incr("n", 1, fenced(Some(9))).await.unwrap();
    assert_eq!(kv.incr("n", 1, fenced(Some(8))).await, Ok(Incr::FenceTooLow { seen: 9 }));
    fake.set("n", "one");
    let rejected = kv.incr("n", 1, fenced(None)).await;
    assert!(matches!(rejected, Err(KvError::Rejected { status: 409, .. })));
}

#[tokio::test]
async fn a_prefix_delete_is_retried_only_if_it_changed_nothing() {
    let fake = FakeKv::start().await;
    let kv = super::retrying_client(&fake.url);
    for number in 0..5 {
        fake.set(&format!("a &/{number}"), &number);
    }
    fake.fail_next(Call::DeletePrefix, 1, Fault::Unavailable);
    fake.fail_next(Call::DeletePrefix, 1, Fault::UnknownAfter(2));
    let interrupted = kv.delete_prefix("a &/", None).await.unwrap_err();
    assert_eq!((interrupted.deleted, interrupted.error.is_outcome_unknown()), (2, true));
    assert_eq!(fake.count(Call::DeletePrefix), 2);
    assert_eq!(kv.count_prefix("a &/", None).await.unwrap().keys, 3);
}

#[tokio::test]
async fn an_empty_prefix_is_never_sent() {
    let kv = Kv::new(&super::dead_url().await, Options::default()).unwrap();
    let rejected = kv.delete_prefix("", None).await.unwrap_err();
    assert!(matches!(rejected.error, KvError::Invalid { .. }), "{rejected}");
}
