//! Key queues: the order of turns, and the early rejection of queued changes.

use serde_json::json;

use super::super::key_queue::{
    Change, KeyQueues, MAX_REJECTED_PER_TURN, MAX_WRITES_PER_TURN, TurnStart, can_share_turn,
};
use super::*;

fn swap(old: u64, request: u64) -> Change {
    Change::new(cas(json!(old), "0"), never(request))
}

/// Ends the current turn with the operation `ended`, and passes the turn on.
fn passed_on<W>(queues: &mut KeyQueues<W>, ended: Option<&Operation>) -> Option<(W, TurnStart)> {
    let next = queues.leave(&key()).then(|| queues.next(&key(), ended)).flatten();
    assert!(queues.next(&key(), ended).is_none(), "nobody goes along with a swap");
    next
}

fn ended(cluster: &mut Cluster, one: &mut Coordinator, value: &str) -> Operation {
    cluster.operate(one, put(value), never(1)).0
}

#[test]
fn only_changes_queued_before_the_turn_are_rejected() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let mut queues = KeyQueues::default();
    let first = queues.join(&key(), || swap(0, 1), || "first").expect("nobody was there");
    for (old, name) in [(4, "stale"), (5, "fresh"), (6, "stale too")] {
        assert!(queues.join(&key(), || swap(old, 2), || name).is_none());
    }
    let operation = ended(&mut cluster, &mut one, "5");
    assert!(queues.take_rejected(&key(), first, &operation, |_| false).is_empty(), "they joined after it had begun");
    let (next, second) = passed_on(&mut queues, Some(&operation)).expect("three wait");
    assert_eq!(next, "fresh", "whom it does not refute");
    assert!(queues.join(&key(), || swap(4, 3), || "late").is_none());

    let operation = ended(&mut cluster, &mut one, "7");
    let rejected = queues.take_rejected(&key(), second, &operation, |_| false);
    let version = Some(cluster.record(0).accepted);
    let current = Some(Arc::from("7"));
    let rejection = Answer::NotSwapped { current, version };
    assert_eq!(rejected, [("stale", rejection.clone()), ("stale too", rejection)]);
    let (next, _) = passed_on(&mut queues, Some(&operation)).expect("one waits");
    assert_eq!(next, "late", "it has its turn to be told");
    assert!(passed_on(&mut queues, None).is_none());
    assert!(queues.join(&key(), || swap(0, 1), || "first again").is_some());
}

#[test]
fn the_turn_is_held_for_a_change_that_can_succeed() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let mut queues = KeyQueues::default();
    assert!(queues.join(&key(), || swap(0, 1), || "first").is_some());
    let five = ended(&mut cluster, &mut one, "5");
    assert!(queues.join(&key(), || swap(3, 2), || "stale").is_none());
    assert_eq!(queues.hold(&key(), &five), None, "somebody has a turn");
    assert!(queues.leave(&key()), "somebody waits");
    let hold = queues.hold(&key(), &five).expect("who waits is refuted");
    assert!(queues.join(&key(), || swap(4, 3), || "stale too").is_none());
    let fresh = queues.join(&key(), || swap(5, 4), || "fresh");
    assert!(fresh.is_some(), "it is held for this one");
    assert!(!queues.release(&key(), hold), "somebody has come");
    assert!(queues.join(&key(), || swap(5, 5), || "as fresh").is_none(), "one at a time");
    assert!(queues.leave(&key()));
    assert_eq!(queues.hold(&key(), &five), None, "somebody who waits is not refuted");

    let six = ended(&mut cluster, &mut one, "6");
    let again = queues.hold(&key(), &six).expect("all are refuted by now");
    assert!(!queues.release(&key(), hold), "it is another hold");
    assert!(queues.release(&key(), again));
    assert!(!queues.release(&key(), again), "it has ended");
    let (next, _) = queues.next(&key(), None).expect("three wait");
    assert_eq!(next, "stale", "nobody has come: who waits longest has its turn");
    assert!(queues.leave(&key()));
    let (found, _) = cluster.operate(&mut one, Command::Get, never(7));
    assert_eq!(queues.hold(&key(), &found), None, "it wrote nothing");
}

#[test]
fn few_are_rejected_at_once_and_in_their_order() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let mut queues = KeyQueues::default();
    assert!(queues.join(&key(), || swap(0, 1), || usize::MAX).is_some());
    for number in 0..MAX_REJECTED_PER_TURN + 2 {
        assert!(queues.join(&key(), || swap(0, 2), || number).is_none());
    }
    let (next, start) = passed_on(&mut queues, None).expect("some wait");
    assert_eq!(next, 0);
    let operation = ended(&mut cluster, &mut one, "7");
    let is_gone = |number: &usize| *number == 1;
    let rejected = queues.take_rejected(&key(), start, &operation, is_gone).into_iter();
    let rejected: Vec<usize> = rejected.map(|(number, _)| number).collect();
    assert_eq!(rejected, (2..MAX_REJECTED_PER_TURN + 2).collect::<Vec<_>>(), "and 1 has gone");
}

#[test]
fn what_time_or_another_attempt_may_decide_is_not_rejected() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let operation = ended(&mut cluster, &mut one, "7");
    let rejected = |command: &Command, request| operation.rejection_for(command, RequestId(request)).is_some();
    assert!(rejected(&cas(json!(1), "2"), 2));
    assert!(!rejected(&cas(json!(7), "2"), 2), "it would succeed");
    assert!(!rejected(&put("2"), 2));
    assert!(!rejected(&cas(json!(1), "2"), 1), "the state was made by this very request");
    let lock = Command::Acquire { token: Arc::from("t"), owner: None, ttl_ms: 1_000 };
    assert!(!rejected(&lock, 2), "when it ends depends on the time");

    let (large, _) = cluster.operate(&mut one, put(&format!("\"{}\"", "x".repeat(4_096))), never(3));
    assert_eq!(large.rejection_for(&cas(json!(1), "2"), RequestId(4)), None, "comparing takes long");

    let mut queues = KeyQueues::default();
    let repeated = Retry::repeated(RequestId(2), cluster.now_ms, MAX_SKEW_MS);
    assert!(queues.join(&key(), || swap(0, 1), || 0).is_some());
    assert!(queues.join(&key(), || Change::new(cas(json!(1), "2"), repeated), || 1).is_none());
    assert!(queues.join(&key(), || swap(0, 3), || 2).is_none());
    let (next, _) = passed_on(&mut queues, Some(&operation)).expect("two wait");
    assert_eq!(next, 1, "an earlier attempt may have been made");

    let with_end = Command::Put { value: Arc::from("1"), ttl_ms: Some(1_000), fence: None };
    let (operation, _) = cluster.operate(&mut one, with_end, never(4));
    assert_eq!(operation.rejection_for(&cas(json!(0), "2"), RequestId(5)), None, "it may have ended by then");
}

fn blind(value: &str) -> Change {
    Change::new(put(value), never(1))
}

#[test]
fn blind_writes_share_a_turn_behind_queued_changes() {
    let mut queues = KeyQueues::default();
    let alone = queues.join(&key(), || blind("1"), || "alone").expect("nobody was there");
    assert!(!alone.is_shared());
    for name in ["second", "third"] {
        let joined = queues.join(&key(), || blind("2"), || name);
        assert!(joined.is_none(), "one that makes use of what is remembered has it alone");
    }
    assert!(queues.leave(&key()));
    for name in ["second", "third"] {
        let (next, start) = queues.next(&key(), None).expect("both have it");
        assert_eq!((next, start.is_shared()), (name, true), "neither makes use of it");
    }
    assert!(queues.next(&key(), None).is_none());
    let along = queues.join(&key(), || blind("4"), || "along").expect("it comes along");
    assert!(along.is_shared());

    assert!(queues.join(&key(), || swap(1, 2), || "swap").is_none());
    assert!(queues.begin(&key(), true).is_none(), "a swap waits before it");
    assert!(queues.join(&key(), || blind("5"), || "behind it").is_none());
    assert!(!queues.leave(&key()) && !queues.leave(&key()), "one still has its turn");
    assert!(queues.next(&key(), None).is_none());
    assert!(queues.leave(&key()), "all have ended");
    assert_eq!(queues.next(&key(), None).expect("two wait").0, "swap");
    assert!(queues.next(&key(), None).is_none(), "a swap is alone");
    assert!(queues.leave(&key()));
    let (next, last) = queues.next(&key(), None).expect("one waits");
    assert_eq!((next, last.is_shared()), ("behind it", false));
    assert!(queues.join(&key(), || swap(1, 3), || "second swap").is_none());
    assert_eq!(queues.abandon(&key()).collect::<Vec<_>>(), ["second swap"]);
    assert!(!queues.leave(&key()), "there is no line any more");
}

#[test]
fn a_turn_that_begins_shared_admits_blind_writes_until_another_change_waits() {
    let mut queues = KeyQueues::default();
    for start in [queues.begin_shared(&key()), queues.begin(&key(), true)] {
        assert!(start.is_some_and(TurnStart::is_shared));
    }
    assert!(queues.join(&key(), || swap(1, 2), || "swap").is_none());
    assert!(queues.begin_shared(&key()).is_none(), "a swap waits before it");
    assert!(!queues.leave(&key()));
    assert_eq!(passed_on(&mut queues, None).expect("one waits").0, "swap");
    assert!(queues.begin_shared(&key()).is_none(), "a swap is alone");
}

#[test]
fn as_many_as_that_have_a_turn_together() {
    let mut queues = KeyQueues::default();
    let joined = |queues: &mut KeyQueues<usize>, number| queues.join(&key(), || blind("1"), || number).is_some();
    assert!(joined(&mut queues, 0));
    assert!((1..=MAX_WRITES_PER_TURN + 1).all(|number| !joined(&mut queues, number)));
    assert!(queues.leave(&key()));
    let have_it = std::iter::from_fn(|| queues.next(&key(), None)).map(|(number, _)| number);
    assert!(have_it.eq(1..=MAX_WRITES_PER_TURN));
    assert!(queues.leave(&key()), "there is room for one more");
    let next = queues.next(&key(), None).map(|(number, _)| number);
    assert_eq!(next, Some(MAX_WRITES_PER_TURN + 1));
    assert!(queues.next(&key(), None).is_none() && !queues.leave(&key()), "nobody waits");
}

#[test]
fn what_reads_before_it_writes_goes_alone() {
    assert!(can_share_turn(&put("1"), never(1)));
    assert!(!can_share_turn(&put("1"), Retry::First(RequestId(1))), "another attempt may be made");
    assert!(!can_share_turn(&cas(json!(1), "2"), never(1)));
    let fenced = Command::Put { value: Arc::from("1"), ttl_ms: None, fence: Some(1) };
    assert!(!can_share_turn(&fenced, never(1)));
}

/// The outcome of a put of 1 that reaches one home, is overtaken by a put of 2 (from `other`, or the same coordinator), and then reaches
/// the rest.
fn overtaken(
    one: &mut Coordinator,
    other: Option<&mut Coordinator>,
    cluster: &mut Cluster,
    retry: Retry,
) -> (Ballot, Outcome) {
    let mut first = Operation::new(key(), put("1"), retry, Consistency::Quorum, Cluster::members(), true);
    let mut under_way = first.handle(one, cluster.now_ms, Event::Start);
    let sent = |action: &Action| match action {
        Action::Send { round, rank, request } => Some((*round, *rank, request.clone())),
        _ => None,
    };
    let (round, rank, request) = under_way.iter().find_map(sent).expect("it asks the homes");
    let Request::Accept { ballot, .. } = request else { panic!("it writes at once: {request:?}") };
    let reply = cluster.serve(rank, &request);
    under_way.retain(|action| sent(action).is_none_or(|(_, other, _)| other != rank));
    let next = put("2");
    let second = Operation::new(key(), next, never(2), Consistency::Quorum, Cluster::members(), true);
    let mut second = second.concurrent();
    let by = other.unwrap_or(&mut *one);
    cluster.now_ms += 1;
    let actions = second.handle(by, cluster.now_ms, Event::Start);
    let done = answer(cluster.carry_on(by, &mut second, actions));
    assert!(matches!(done, Answer::Written { version } if version > ballot), "{done:?}");
    under_way.extend(first.handle(one, cluster.now_ms, Event::Reply { round, rank, reply }));
    (ballot, cluster.carry_on(one, &mut first, under_way))
}

#[test]
fn a_blind_write_that_a_later_one_of_its_coordinator_overtook_is_done() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    let (version, outcome) = overtaken(&mut one, None, &mut cluster, never(1));
    assert_eq!(answer(outcome), Answer::Written { version });
    assert_eq!((cluster.value(0), cluster.value(1)), (Some("2"), Some("2")));
}

#[test]
fn a_blind_write_that_another_coordinators_overtook_may_have_come_too_late() {
    let (mut cluster, mut one, mut two) = (Cluster::new(), coordinator(1), coordinator(2));
    let (_, outcome) = overtaken(&mut one, Some(&mut two), &mut cluster, never(1));
    assert!(matches!(outcome, Outcome::Unknown { .. }), "{outcome:?}");
}

#[test]
fn a_reserved_ballot_says_nothing_of_when_its_write_was_begun() {
    let (mut cluster, mut one) = (Cluster::new(), coordinator(1));
    cluster.run(&mut one, put("0"), never(3));
    let (_, outcome) = overtaken(&mut one, None, &mut cluster, Retry::First(RequestId(1)));
    assert!(matches!(outcome, Outcome::Unknown { .. }), "{outcome:?}");
}
