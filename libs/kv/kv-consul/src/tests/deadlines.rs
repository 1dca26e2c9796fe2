//! A holder learns of an outage in a fixed time, whatever else the adapter has to do.

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::rig::{MAX_BLOCKED, Rig, SEC, TestAdapter, acquire, key, under};
use crate::keys::Consistency;
use crate::model::session::{Behavior, SessionId};
use crate::queries::Query;

async fn hold(instance: &TestAdapter, name: String) -> SessionId {
    let id = instance.session(Behavior::Release, 999 * SEC, SEC).await.unwrap();
    instance.change(&name, acquire(id)).await;
    id
}

fn list(prefix: &str) -> Query {
    Query::Pairs(under(prefix), Consistency::Snapshot)
}

#[tokio::test(start_paused = true)]
async fn other_held_keys_do_not_delay_the_failure_of_a_query() {
    for is_total in [true, false] {
        let Rig { memory, fast, .. } = Rig::new(0);
        join_all((0..8_000).map(|n| hold(&fast, format!("other/{n}")))).await;
        let id = hold(&fast, "k".to_owned()).await;
        let monitor = async |query| fast.block(&query, fast.index(&query).await).await;
        let mut monitors = join_all([Query::Pair(key("k")), list("k")].map(monitor));
        timeout(5 * SEC, &mut monitors).await.unwrap_err();
        memory.lock().unreachable = Some(if is_total { String::new() } else { id.stored() });
        assert!(timeout(7 * SEC, monitors).await.unwrap().iter().all(Result::is_err));
    }
}

/// A client repeats a failed query before it gives up its lock, so the retry must fail in time too.
#[tokio::test(start_paused = true)]
async fn other_queries_do_not_delay_the_failure_of_a_read() {
    let Rig { memory, fast, .. } = Rig::new(0);
    let queries: Vec<_> = (0..4_000).map(|n| list(&format!("{n}/"))).collect();
    let read_all = || join_all(queries.iter().map(|query| fast.queries.read(query)));
    let mut healthy = read_all();
    timeout(SEC, &mut healthy).await.unwrap_err();
    memory.lock().unreadable = Some("");
    fast.keys.get(&key("k")).await.unwrap_err();
    timeout(2 * SEC + SEC / 10, &mut healthy).await.unwrap_err();
    assert!(healthy.await.iter().all(Result::is_ok), "a long queue and one failure are no outage");
    memory.lock().unreachable = Some(String::new());
    assert!(timeout(4 * SEC + SEC / 10, read_all()).await.unwrap().iter().all(Result::is_err));
}

#[tokio::test(start_paused = true)]
async fn queries_share_their_checks_and_outlast_a_short_outage() {
    let Rig { memory, fast, .. } = Rig::new(0);
    hold(&fast, "k".to_owned()).await;
    let query = Query::Pair(key("k"));
    let index = fast.index(&query).await;
    let (results, ()) = tokio::join!(join_all((0..MAX_BLOCKED).map(|_| fast.block(&query, index))), async {
        sleep(SEC).await;
        memory.lock().unreachable = Some(String::new());
        sleep(4 * SEC).await;
        memory.lock().unreachable = None;
    });
    assert_eq!(results, vec![Ok(index); MAX_BLOCKED]);
    assert!(memory.lock().gets < 200);
}
