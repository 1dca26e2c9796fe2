//! One rule at a time.

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::rig::{MAX_BLOCKED, Rig, SEC, acquire, content, key, owner, set, under};
use crate::SESSION_PREFIX;
use crate::error::Error;
use crate::keys::Consistency;
use crate::model::duration;
use crate::model::session::{Behavior, Scope};
use crate::model::write::Outcome::Rejected;
use crate::model::write::{Content, Rejection, Write};
use crate::queries::Query;
use crate::sessions::Update;

fn key_and_list() -> [Query; 2] {
    [Query::Pair(key("k")), Query::Pairs(under(""), Consistency::Snapshot)]
}

#[test]
fn durations_are_those_of_go() {
    for (text, millis) in [("0", 0), ("15.0s", 15_000), ("1h2m3ms", 3_720_003), (".001s", 1), ("2000µs", 2)] {
        assert_eq!(duration::parse("wait", text).map(duration::millis), Ok(millis));
    }
    for text in ["", "5", "s", "-1s", "1d", "1s5", "1..s", "1e3s", "9999999h"] {
        assert!(duration::parse("wait", text).is_err(), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_index_grows_across_deletes_and_clocks() {
    let Rig { memory, fast, slow } = Rig::new(0);
    for (pause, has_marker) in [(0, true), (40, false)] {
        let old = fast.change("k", set(1)).await;
        let deleted = slow.change("k", Write::Delete).await;
        sleep(pause * SEC).await;
        assert_eq!(memory.lock().contains("consul:kv/k"), has_marker);
        let new = slow.change("k", Write::Cas(content(2), 0)).await;
        assert!(old < deleted && deleted < new);
        assert_eq!(fast.write("k", Write::Cas(content(3), old)).await, Rejected(Rejection::StaleIndex));
    }
}

#[tokio::test(start_paused = true)]
async fn the_cache_saves_reads_and_decides_nothing() {
    let Rig { memory, fast, slow } = Rig::new(0);
    fast.change("k", set(1)).await;
    fast.change("k", set(2)).await;
    assert_eq!(memory.lock().gets, 1);
    slow.change("k", set(3)).await;
    let index = fast.change("k", set(2)).await;
    slow.change("k", Write::Cas(content(4), index)).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_puts_share_writes() {
    let (rig, key) = (Rig::new(0), key("k"));
    let results = join_all((0..50).map(|n| rig.fast.keys.put(&key, content(n)))).await;
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(rig.memory.lock().log.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_lock_delay_starts_at_expiry_and_outlasts_puts_and_deletes() {
    for behavior in [Behavior::Release, Behavior::Delete] {
        let Rig { slow, .. } = Rig::new(0);
        let first = slow.session(behavior, 10 * SEC, 60 * SEC).await.unwrap();
        let second = slow.session(behavior, 999 * SEC, 60 * SEC).await.unwrap();
        slow.change("k", acquire(first)).await;
        assert_eq!(slow.write("k", acquire(second)).await, Rejected(Rejection::Held));
        sleep(20 * SEC).await;
        assert_eq!(slow.get("k").await.entry.is_some(), behavior == Behavior::Release);
        slow.change("k", set(1)).await;
        slow.change("k", Write::Delete).await;
        sleep(49 * SEC).await;
        assert_eq!(slow.write("k", acquire(second)).await, Rejected(Rejection::LockDelay));
        sleep(2 * SEC).await;
        assert_eq!(slow.write("k", acquire(first)).await, Rejected(Rejection::SessionEnded));
        // A release starts no delay.
        for write in [acquire(second), Write::Release(content(0), second), acquire(second)] {
            slow.change("k", write).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_its_owner_renews_a_session_and_only_while_it_lives() {
    let Rig { fast, slow, .. } = Rig::new(0);
    let id = fast.session(Behavior::Release, 10 * SEC, SEC).await.unwrap();
    let [ann, bob] = ["ann", "bob"].map(|id| Scope::OwnedBy(Box::new(owner(id))));
    for update in [Update::Renew, Update::Destroy] {
        assert!(matches!(slow.keys.sessions.update(id, update, &bob).await, Err(Error::Forbidden(_))));
    }
    assert!(matches!(slow.keys.write(&key("k"), &acquire(id), &bob).await, Err(Error::Forbidden(_))));
    for (pause, is_live) in [(9, true), (9, true), (11, false), (0, false)] {
        sleep(pause * SEC).await;
        assert_eq!(slow.keys.sessions.update(id, Update::Renew, &ann).await.unwrap().is_some(), is_live);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_session_keeps_its_keys_and_fails_their_queries() {
    let Rig { memory, fast, slow } = Rig::new(0);
    let id = fast.session(Behavior::Delete, 999 * SEC, SEC).await.unwrap();
    let index = fast.change("k", acquire(id)).await;
    let monitor = Query::Pair(key("k"));
    let (woken, ()) = tokio::join!(timeout(9 * SEC, slow.block(&monitor, index)), async {
        sleep(SEC).await;
        memory.lock().unreadable = Some(SESSION_PREFIX);
    });
    assert!(woken.unwrap().is_err());
    for query in key_and_list() {
        assert!(slow.queries.read(&query).await.is_err());
    }
    sleep(100 * SEC).await;
    memory.lock().unreadable = None;
    assert_eq!(slow.get("k").await.modify_index, index);
}

#[tokio::test(start_paused = true)]
async fn a_live_session_does_not_get_a_restored_key_back() {
    let Rig { fast, .. } = Rig::new(0);
    let id = fast.session(Behavior::Release, 999 * SEC, SEC).await.unwrap();
    fast.change("k", acquire(id)).await;
    let (store, key) = (&fast.keys.store, "consul:kv/k");
    let saved = store.get(key).await.unwrap().unwrap();
    let restored = crate::with_ended_holder(key, &saved.json).unwrap();
    store.swap(key, Some(saved.version), Some(restored.into()), None).await.unwrap();
    assert_eq!(fast.write("k", acquire(id)).await, Rejected(Rejection::LockDelay));
    assert_eq!(fast.get("k").await.entry.unwrap().holder, None);
}

#[tokio::test(start_paused = true)]
async fn the_sweep_frees_keys_that_only_a_stopped_adapter_knew() {
    let Rig { memory, fast, slow: _sweeper } = Rig::new(0);
    sleep(SEC).await;
    let id = fast.session(Behavior::Delete, SEC, SEC).await.unwrap();
    fast.change("k", acquire(id)).await;
    drop(fast);
    sleep(100 * SEC).await;
    assert!(!memory.lock().contains("consul:kv/k"));
}

#[tokio::test(start_paused = true)]
async fn a_query_wakes_for_each_change_and_for_nothing_else() {
    for query in key_and_list() {
        let Rig { memory, fast, slow } = Rig::new(0);
        let id = slow.session(Behavior::Delete, 10 * SEC, SEC).await.unwrap();
        // The following writes have lower indexes than this one.
        fast.change("other", set(0)).await;
        let mut index = fast.index(&query).await;
        // The first one falls between the query's read and the start of the watch.
        for write in [set(1), set(2), Write::Delete, acquire(id)] {
            let (woken, _) = tokio::join!(timeout(SEC, fast.block(&query, index)), async {
                sleep(SEC / 20).await;
                slow.change("k", write).await
            });
            let next = woken.unwrap().unwrap();
            assert!(index < next && next < 1 << 53);
            index = next;
        }
        drop(slow);
        let expired = timeout(10 * SEC, fast.block(&query, index)).await.unwrap().unwrap();
        // The delete marker expires during this wait.
        let started = Instant::now();
        assert_eq!(fast.block(&query, expired).await, Ok(expired));
        assert!(started.elapsed() >= 100 * SEC);
        // A client that missed the delete learns of it even without the marker.
        assert!(timeout(SEC, fast.block(&query, index)).await.unwrap().unwrap() > index);
        sleep(30 * SEC).await;
        assert_eq!(memory.lock().changes.receiver_count(), 0, "an idle adapter closes its watch");
    }
}

#[tokio::test(start_paused = true)]
async fn queries_share_one_read_and_have_a_limit() {
    let Rig { memory, fast, slow } = Rig::new(0);
    let (query, old) = (Query::Pair(key("k")), slow.change("k", set(1)).await);
    slow.change("k2", set(1)).await;
    let (woken, new) = tokio::join!(join_all((0..MAX_BLOCKED).map(|_| fast.block(&query, old))), async {
        sleep(SEC).await;
        assert_eq!(fast.block(&query, old).await, Err(Error::TooManyQueries(MAX_BLOCKED)));
        memory.lock().gets = 0;
        slow.change("k2", set(2)).await;
        sleep(SEC).await;
        slow.change("k", set(2)).await
    });
    assert_eq!((woken, memory.lock().gets), (vec![Ok(new); MAX_BLOCKED], 1));
    fast.stop.stop();
    assert_eq!(timeout(SEC, fast.block(&query, new)).await, Ok(Ok(new)));
}

#[tokio::test(start_paused = true)]
async fn oversized_lists_and_foreign_values_are_errors() {
    let Rig { fast, .. } = Rig::new(0);
    fast.change("large", Write::Set(Content::new(&[0; 10_000], 0).unwrap())).await;
    assert!(matches!(fast.queries.read(&key_and_list()[1]).await, Err(Error::TooLarge(_))));
    fast.keys.store.swap("consul:kv/k", None, Some("{}".into()), None).await.unwrap();
    for query in key_and_list() {
        assert!(matches!(fast.queries.read(&query).await, Err(Error::Foreign { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_node_recognises_sessions_and_held_keys() {
    let Rig { fast, .. } = Rig::new(0);
    let id = fast.session(Behavior::Release, 999 * SEC, SEC).await.unwrap();
    fast.change("held", acquire(id)).await;
    let lookalike = Content::new(br#""holder":{"session":"#, 0).unwrap();
    fast.change("plain", Write::Set(lookalike)).await;
    fast.change("large", Write::Acquire(Content::new(&[0; 8_192], 0).unwrap(), id)).await;
    for (key, is_lock) in
        [(&*id.stored(), true), ("consul:kv/held", true), ("consul:kv/plain", false), ("consul:kv/large", false)]
    {
        let json = fast.keys.store.get(key).await.unwrap().unwrap().json;
        assert_eq!(kv_api::consul::is_lock_record(key, &json), is_lock, "{key}");
        assert!(!kv_api::consul::is_lock_record("other", &json));
    }
}
