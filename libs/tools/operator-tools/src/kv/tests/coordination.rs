//! Counters, prefixes, waiting, elections and registrations, against the fake server.

use std::time::Duration;

use clap::Parser as _;
use kv_client::LockGuard;
use kv_client::testing::{Call, FakeKv, Fault};
use service::Shutdown;
use test_support::until;

use super::{Cli, kv, run_command};

async fn held_by_ann(fake: &FakeKv) -> LockGuard {
    let acquired = fake.client().lock("job", "ann", Duration::from_secs(600)).await;
    acquired.unwrap().guard().unwrap()
}

#[tokio::test]
async fn incr_takes_negative_amounts_and_rejects_other_values() {
    let fake = FakeKv::start().await;
    let url = fake.url.as_str();
    fake.fail_next(Call::Incr, 1, Fault::UnknownDone);
    assert_eq!(kv(url, &["incr", "n"]).await, 0);
    assert_eq!(kv(url, &["incr", "n", "-5", "--fence", "7"]).await, 0);
    assert_eq!(kv(url, &["incr", "n", "--fence", "6"]).await, 1);
    assert_eq!(kv(url, &["incr", "n", &i64::MIN.to_string()]).await, 1);
    assert_eq!(fake.value("n"), Some((-4).into()));
    fake.set("n", "four");
    assert_eq!(kv(url, &["incr", "n"]).await, 1);
}

#[test]
fn del_takes_a_key_or_a_prefix() {
    for words in [&[][..], &["a", "--prefix", "b"], &["--prefix", "b", "--version", "1"]] {
        assert!(Cli::try_parse_from([&["kv", "del"], words].concat()).is_err(), "{words:?}");
    }
}

#[tokio::test]
async fn a_wait_is_left_to_the_server_and_outlasts_an_outage() {
    let fake = FakeKv::start().await;
    let ann = held_by_ann(&fake).await;
    // More than the retries of one request.
    fake.fail_next(Call::Acquire, 5, Fault::Unavailable);
    let release = async {
        until("the server waits", async || fake.waits() > 0).await;
        ann.release().await.unwrap();
    };
    let words = ["lock", "job", "--wait", "1e30", "--", "true"];
    assert_eq!(tokio::join!(kv(&fake.url, &words), release).0, 0);
}

#[tokio::test]
async fn a_server_that_cannot_wait_is_asked_at_a_slow_pace() {
    let fake = FakeKv::start().await;
    fake.ignore_wait();
    let ann = held_by_ann(&fake).await;
    assert_eq!(kv(&fake.url, &["elect", "job", "--wait", "0.5", "--", "true"]).await, 75);
    let asked = fake.count(Call::Acquire);
    assert!(asked <= 10, "{asked} requests");
    let release = async {
        until("a third attempt", async || fake.count(Call::Acquire) >= asked + 3).await;
        ann.release().await.unwrap();
    };
    assert_eq!(tokio::join!(kv(&fake.url, &["elect", "job", "--", "true"]), release).0, 0);
}

#[tokio::test]
async fn an_unknown_outcome_is_not_forgotten_in_an_outage() {
    let fake = FakeKv::start().await;
    fake.fail_next(Call::Acquire, 1, Fault::UnknownDone);
    fake.outage(Some(Fault::Unavailable));
    assert_eq!(kv(&fake.url, &["lock", "job", "--wait", "1.5", "--", "true"]).await, 3);
}

#[tokio::test]
async fn ctrl_c_ends_the_wait_of_a_candidate() {
    let (fake, shutdown) = (FakeKv::start().await, Shutdown::new());
    let _ann = held_by_ann(&fake).await;
    let cli = Cli::try_parse_from(["kv", "--url", &fake.url, "elect", "job", "--", "true"]).unwrap();
    let interrupt = async {
        until("the server waits", async || fake.waits() > 0).await;
        shutdown.stop();
    };
    let (code, ()) = tokio::join!(run_command(&cli.args, shutdown.clone()), interrupt);
    assert_eq!(code.unwrap(), 130);
    assert!(fake.with(|store| store.is_locked("job")), "ann keeps the lock");
}

#[tokio::test]
async fn a_leader_without_renewals_kills_a_command_that_ignores_sigterm() {
    let fake = FakeKv::start().await;
    fake.fail_next(Call::Renew, 1_000, Fault::Unavailable);
    let words = ["elect", "job", "--ttl", "1.5", "--", "sh", "-c", "trap '' TERM; exec sleep 600"];
    assert_eq!(kv(&fake.url, &words).await, 76);
}

#[tokio::test]
async fn a_registration_outlasts_an_outage_but_not_another_writer() {
    let fake = FakeKv::start().await;
    let words = ["register", "web/1", "-s", "host:80", "--ttl", "0.3", "--wait", "60", "--", "sleep", "600"];
    let trouble = async {
        until("it is renewed", async || fake.count(Call::Cas) > 1).await;
        fake.outage(Some(Fault::Unavailable));
        until("it expires", async || fake.value("web/1").is_none()).await;
        fake.outage(None);
        until("it is back", async || fake.value("web/1") == Some("host:80".into())).await;
        fake.set("web/1", "theirs");
    };
    assert_eq!(tokio::join!(kv(&fake.url, &words), trouble).0, 76);
    assert_eq!(kv(&fake.url, &["register", "web/1", "1", "--wait", "0", "--", "true"]).await, 75);
    assert_eq!(fake.value("web/1"), Some("theirs".into()));
    assert_eq!(kv(&fake.url, &["register", "web/2", "2", "--", "sh", "-c", "exit 7"]).await, 7);
    assert_eq!(fake.value("web/2"), None);
}
