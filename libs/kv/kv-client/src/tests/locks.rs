//! Waiting for locks, and observing them.

use std::time::{Duration, Instant};

use test_support::until;
use tokio::net::TcpListener;

use super::retrying_client;
use crate::testing::{Call, FakeKv, Fault};
use crate::{Acquisition, Kv, Leader, LeaderEvent, LeaderWatch, LockGuard, LockRequest, Options};

const TTL: Duration = Duration::from_secs(600);
const WAITING: LockRequest<'_> = LockRequest { name: "job", owner: "bob", ttl: TTL, wait: Duration::from_secs(60) };

async fn hold(fake: &FakeKv, name: &str, owner: &str) -> LockGuard {
    fake.client().lock(name, owner, TTL).await.unwrap().guard().unwrap()
}

#[tokio::test]
async fn a_rejected_acquire_and_the_list_name_the_holder() {
    let fake = FakeKv::start().await;
    let (kv, ann, _other) = (fake.client(), hold(&fake, "job", "ann").await, hold(&fake, "job/2", "cy").await);
    let wait = Duration::from_millis(1);
    let Ok(Acquisition::Held(holder)) = kv.acquire(LockRequest { wait, ..WAITING }).await else {
        panic!("ann holds it")
    };
    assert_eq!((holder.owner.as_deref(), holder.fence), (Some("ann"), Some(ann.fence)));
    let first = kv.locks("jo", None, 1).await.unwrap();
    let second = kv.locks("jo", first.next.as_deref(), 1).await.unwrap();
    assert_eq!(first.items[0].fence, Some(ann.fence));
    assert_eq!((second.items[0].name.as_str(), second.next), ("job/2", None));
}

#[tokio::test]
async fn the_time_to_live_counts_from_the_grant() {
    let fake = FakeKv::start().await;
    let (kv, ann) = (fake.client(), hold(&fake, "job", "ann").await);
    let (requested_at, long) = (Instant::now(), Duration::from_millis(50));
    let release = async {
        until("bob waits", async || fake.waits() == 1).await;
        let since = Instant::now();
        until("bob has waited", async || since.elapsed() > long).await;
        ann.release().await.unwrap();
    };
    let (Ok(Acquisition::Granted(bob)), ()) = tokio::join!(kv.acquire(WAITING), release) else { panic!("bob gets it") };
    let actual = fake.with(|store| store.locked_until("job")).unwrap();
    assert!(requested_at + long + TTL <= bob.expires && bob.expires <= actual);
    assert_eq!(fake.count(Call::Acquire), 2, "one of ann, one of bob");
}

#[tokio::test]
async fn a_grant_whose_response_is_lost_is_recovered() {
    let fake = FakeKv::start().await;
    fake.fail_next(Call::Acquire, 1, Fault::LostAnswer);
    let acquisition = retrying_client(&fake.url).acquire(WAITING).await;
    assert!(matches!(acquisition, Ok(Acquisition::Granted(_))), "{acquisition:?}");
}

#[tokio::test]
async fn a_wait_at_a_paused_kvfront_ends_at_the_next() {
    test_support::idle_clock::start();
    let (paused, fake) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), FakeKv::start().await);
    let urls = format!("http://{},{}", paused.local_addr().unwrap(), fake.url);
    let options = Options { request_timeout: Duration::from_secs(1), write_retries: 1, ..Options::default() };
    let wait = Duration::from_millis(10);
    let kv = Kv::new(&urls, options).unwrap();
    let _acquired = kv.acquire(LockRequest { wait, ..WAITING }).await.unwrap();
    assert!(fake.with(|store| store.is_locked("job")));
}

/// The owner of the next leader. Errors are skipped, as a broken watch continues.
async fn next(watch: &mut LeaderWatch) -> Option<String> {
    let next = async {
        loop {
            if let Ok(LeaderEvent::Changed(leader)) = watch.next().await {
                return leader.and_then(|Leader { owner, .. }| owner);
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), next).await.unwrap()
}

#[tokio::test]
async fn each_term_is_reported_once() {
    let fake = FakeKv::start().await;
    let mut ann = hold(&fake, "job", "ann").await;
    let mut watch = fake.client().watch_leader("job");
    assert_eq!(next(&mut watch).await.as_deref(), Some("ann"));
    ann.renew(TTL).await.unwrap();
    let _other_election = hold(&fake, "job2", "dee").await;
    ann.release().await.unwrap();
    hold(&fake, "job", "bob").await.release().await.unwrap();
    let _again = hold(&fake, "job", "bob").await;
    for expected in [None, Some("bob"), None, Some("bob")] {
        assert_eq!(next(&mut watch).await.as_deref(), expected);
    }
}

#[tokio::test]
async fn changes_before_the_first_read_are_not_reported_after_it() {
    let fake = FakeKv::start().await;
    // The watch is open by then, so it reports all of this.
    fake.before_next(Call::LockStatus, |store| {
        for owner in ["ann", "bob"] {
            store.expire_lock("job");
            let owner = Some(owner.to_owned());
            store.acquire("job", &kv_api::AcquireQuery { ttl_sec: Some(600.0), owner });
        }
    });
    let mut watch = fake.client().watch_leader("job");
    assert_eq!(next(&mut watch).await.as_deref(), Some("bob"));
    let handover = async {
        until("both old changes are checked", async || fake.count(Call::LockStatus) == 3).await;
        fake.with(|store| store.expire_lock("job"));
        hold(&fake, "job", "cy").await
    };
    let (vacancy, _cy) = tokio::join!(next(&mut watch), handover);
    assert_eq!((vacancy, next(&mut watch).await.as_deref()), (None, Some("cy")));
}

#[tokio::test]
async fn the_leader_is_read_again_after_a_gap() {
    let fake = FakeKv::start().await;
    let mut watch = fake.client().watch_leader("job");
    assert_eq!(next(&mut watch).await, None);
    fake.with(|store| store.cut_watches());
    let _ann = hold(&fake, "job", "ann").await;
    fake.with(|store| store.forget_changes());
    assert_eq!(next(&mut watch).await.as_deref(), Some("ann"));
}
