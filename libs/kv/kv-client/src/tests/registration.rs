//! A registration through outages and against other writers.

use std::time::Duration;

use crate::testing::{Call, FakeKv, Fault};
use crate::{Refreshed, Registration};

fn registration(fake: &FakeKv) -> Registration {
    fake.client().registration("web/1", "host:80", Duration::from_secs(600)).unwrap()
}

#[tokio::test]
async fn it_is_created_renewed_created_again_and_removed() {
    let fake = FakeKv::start().await;
    let mut entry = registration(&fake);
    assert!(matches!(entry.refresh().await, Ok(Refreshed::Created)));
    assert!(matches!(entry.refresh().await, Ok(Refreshed::Renewed)));
    fake.with(|store| store.remove("web/1"));
    assert!(matches!(entry.refresh().await, Ok(Refreshed::Created)));
    assert_eq!(fake.value("web/1"), Some("host:80".into()));
    entry.remove().await.unwrap();
    assert_eq!(fake.value("web/1"), None);
}

#[tokio::test]
async fn a_write_with_unknown_outcome_is_recognised_as_its_own() {
    let fake = FakeKv::start().await;
    let mut entry = registration(&fake);
    fake.fail_next(Call::Cas, 1, Fault::UnknownDone);
    assert!(entry.refresh().await.is_err());
    assert!(matches!(entry.refresh().await, Ok(Refreshed::Renewed)));
    fake.fail_next(Call::Cas, 1, Fault::UnknownDone);
    assert!(entry.refresh().await.is_err());
    entry.remove().await.unwrap();
    assert_eq!(fake.value("web/1"), None);
}

#[tokio::test]
async fn another_writers_value_is_neither_overwritten_nor_removed() {
    // Even an equal value, or null, belongs to its writer.
    for theirs in ["host:80".into(), "other".into(), serde_json::Value::Null] {
        let fake = FakeKv::start().await;
        let mut entry = registration(&fake);
        entry.refresh().await.unwrap();
        let version = fake.with(|store| store.set("web/1", &theirs));
        assert!(matches!(entry.refresh().await, Ok(Refreshed::Taken { .. })));
        entry.remove().await.unwrap();
        assert_eq!(fake.with(|store| store.version("web/1")), Some(version));
    }
}
