//! Small histories with every kind of operation, correct and wrong.

use std::num::NonZeroU32;

use linearizability::{Checker, Entry, Holder, ModelKind, NEVER, Op, Time, Value, ViolationKind, check};

use crate::brute::{explained, passes_checker};

/// Operations one after the other, each returning before the next is called.
fn sequential(ops: &[Op]) -> Vec<Entry> {
    let entry = |(at, op): (Time, &Op)| Entry::new(0, 0, at * 10, at * 10 + 5, *op);
    (0..).zip(ops).map(entry).collect()
}

/// Concurrent operations.
fn together(ops: &[Op]) -> Vec<Entry> {
    let entry = |(client, op): (u32, &Op)| Entry::new(client, 0, 0, 10, *op);
    (0..).zip(ops).map(entry).collect()
}

/// The first operation never gets a response.
fn after_unknown(mut history: Vec<Entry>) -> Vec<Entry> {
    history[0].returned = NEVER;
    history
}

fn assert_linearizable(history: &[Entry]) {
    assert!(explained(history), "{history:#?}");
    assert!(passes_checker(history), "{history:#?}");
}

fn assert_violation(history: &[Entry]) {
    assert!(!explained(history), "{history:#?}");
    assert!(!passes_checker(history), "{history:#?}");
}

fn cas(expected: Value, new: u32, swapped: Option<bool>) -> Op {
    Op::Cas { expected, new: Some(new), swapped }
}

const fn acquire(token: u32, took: Option<bool>) -> Op {
    Op::Acquire { token, owned: false, took }
}

const fn release(token: Option<u32>, freed: bool) -> Op {
    Op::Release { token, freed: Some(freed) }
}

const fn renew(token: u32, held: bool) -> Op {
    Op::Renew { token, held: Some(held) }
}

const W1: Op = Op::Write(Some(1));
const W2: Op = Op::Write(Some(2));
const R1: Op = Op::Read(Some(1));
const R2: Op = Op::Read(Some(2));
const ABSENT: Op = Op::Read(None);
const DELETE: Op = Op::Write(None);

#[test]
fn reads_and_writes() {
    assert_linearizable(&[]);
    assert_linearizable(&sequential(&[ABSENT, W1, R1, W2, R2, DELETE, ABSENT]));
    assert_violation(&sequential(&[R1]));
    assert_violation(&sequential(&[W1, ABSENT]));
    assert_violation(&sequential(&[W1, W2, R1]));
    assert_violation(&sequential(&[W1, DELETE, R1]));
    assert_linearizable(&together(&[W1, W2, R1, R2, ABSENT]));
}

#[test]
fn readers_agree_on_the_order_of_writes() {
    let read = |client, called, op| Entry::new(client, 0, called, called + 5, op);
    let mut history = together(&[W1, W2]);
    history.extend([read(2, 20, R1), read(2, 30, R1)]);
    assert_linearizable(&history);
    history.push(read(3, 40, R2));
    assert_violation(&history);
}

#[test]
fn a_moment_in_common_is_an_overlap() {
    let write = Entry::new(0, 0, 0, 5, W1);
    assert_linearizable(&[write, Entry::new(1, 0, 5, 6, ABSENT)]);
    assert_violation(&[write, Entry::new(1, 0, 6, 7, ABSENT)]);
}

#[test]
fn an_unknown_write_happens_once_or_never() {
    let history = |ops: &[Op]| after_unknown(sequential(ops));
    assert_linearizable(&history(&[W1, ABSENT, ABSENT]));
    assert_linearizable(&history(&[W1, ABSENT, R1, R1]));
    assert_violation(&history(&[W1, ABSENT, R1, ABSENT]));
    assert_violation(&history(&[W1, W2, R1, W2, R1]));
    assert_linearizable(&history(&[W1, W2, R1, W2, R2]));
    let mut early = history(&[W1, R1]);
    early[0].called = 100;
    assert_violation(&early);
}

#[test]
fn compare_and_swap() {
    assert_linearizable(&sequential(&[
        cas(None, 1, Some(true)),
        cas(None, 2, Some(false)),
        cas(Some(1), 2, Some(true)),
        R2,
    ]));
    assert_violation(&sequential(&[cas(Some(1), 2, Some(true))]));
    assert_violation(&sequential(&[W1, cas(Some(1), 2, Some(false))]));
    assert_violation(&together(&[cas(None, 1, Some(true)), cas(None, 2, Some(true))]));
    assert_linearizable(&together(&[cas(None, 1, Some(true)), cas(None, 2, Some(false))]));
    assert_violation(&together(&[cas(None, 1, Some(false)), cas(None, 2, Some(false))]));
    assert_linearizable(&after_unknown(sequential(&[cas(None, 1, None), R1])));
    assert_violation(&after_unknown(sequential(&[cas(Some(2), 1, None), R1])));
    // The write with unknown outcome may be why a CAS failed, although no client read its value.
    assert_linearizable(&after_unknown(sequential(&[W1, cas(None, 2, Some(false))])));
    assert_violation(&after_unknown(sequential(&[cas(Some(2), 1, None), cas(None, 2, Some(false))])));
}

#[test]
fn a_failed_cas_that_reports_the_current_value() {
    let missed = |expected, found| Op::CasMissed { expected, found };
    assert_linearizable(&sequential(&[W1, missed(Some(2), Some(1))]));
    assert_violation(&sequential(&[W1, missed(Some(1), Some(1))]));
    assert_violation(&sequential(&[W1, missed(Some(2), Some(3))]));
}

#[test]
fn fences_of_a_register() {
    let fenced = |fences: &[Option<u64>], ops: &[Op]| {
        let mut history = sequential(ops);
        for (entry, fence) in history.iter_mut().zip(fences) {
            entry.fence = *fence;
        }
        history
    };
    assert_linearizable(&fenced(&[Some(3), Some(3), Some(4)], &[W1, W2, W1]));
    assert_violation(&fenced(&[Some(3), Some(2)], &[W1, W2]));
    assert_violation(&fenced(&[Some(3), None, Some(2)], &[W1, W2, W1]));
    assert_violation(&fenced(&[Some(3), Some(2)], &[W1, cas(None, 2, Some(false))]));
    let mut rejected = fenced(&[Some(3), Some(2)], &[W1, W2]);
    rejected[1].refused_below = Some(3);
    rejected.extend([Entry::new(0, 0, 100, 101, R1)]);
    assert_linearizable(&rejected);
    rejected[1].refused_below = Some(4);
    assert_violation(&rejected);
    rejected[1] = rejected[1].fenced(3).refused(3);
    assert_violation(&rejected);
    // Only the pending write can have raised the fence named by the rejection, although no client read its value.
    let mut unseen = fenced(&[Some(5), None, Some(4)], &[W1, W2, W1]);
    unseen[0].returned = NEVER;
    unseen[2].refused_below = Some(5);
    assert_linearizable(&unseen);
    unseen[0].fence = Some(6);
    assert_violation(&unseen);
}

#[test]
fn values_that_expire() {
    let end = |called, returned| Entry::new(9, 0, called, returned, Op::End(1));
    let mut history = sequential(&[W1, R1, ABSENT]);
    assert_violation(&history);
    history.push(end(12, NEVER));
    assert_linearizable(&history);
    history[3].called = 30;
    assert_violation(&history);
    // The value expires by 40 at the latest.
    let mut late = sequential(&[W1, R1]);
    late.push(end(20, 40));
    assert_linearizable(&late);
    late.push(Entry::new(1, 0, 41, 42, R1));
    assert_violation(&late);
    // The key had another value by then.
    let mut other = sequential(&[W1, W2]);
    other.push(end(20, 40));
    other.push(Entry::new(1, 0, 41, 42, R2));
    assert_linearizable(&other);
}

/// Gives the successful acquisitions the fences 1, 2, ….
fn with_lock_fences(mut history: Vec<Entry>) -> Vec<Entry> {
    let took = |entry: &&mut Entry| matches!(entry.op, Op::Acquire { took: Some(true), .. });
    for (fence, entry) in (1..).zip(history.iter_mut().filter(took)) {
        entry.fence = Some(fence);
    }
    history
}

#[test]
fn locks() {
    let with_fences = |ops: &[Op]| with_lock_fences(sequential(ops));
    let (took, rejected) = (Some(true), Some(false));
    assert_linearizable(&with_fences(&[
        acquire(1, took),
        acquire(2, rejected),
        release(Some(1), true),
        acquire(2, took),
    ]));
    assert_violation(&with_fences(&[acquire(1, took), acquire(2, took)]));
    assert_violation(&with_fences(&[acquire(1, rejected)]));
    assert_violation(&with_fences(&[acquire(1, took), release(Some(2), true)]));
    assert_linearizable(&with_fences(&[acquire(1, took), release(Some(2), false)]));
    assert_violation(&with_fences(&[release(Some(2), false)]));
    assert_linearizable(&with_fences(&[release(Some(2), true), release(None, true)]));
    assert_linearizable(&with_fences(&[acquire(1, took), release(None, true), acquire(2, took)]));
    assert_violation(&with_fences(&[acquire(1, took), release(None, false)]));
    assert_linearizable(&with_fences(&[acquire(1, took), renew(1, true), renew(2, false)]));
    assert_violation(&with_fences(&[acquire(1, took), release(Some(1), true), renew(1, true)]));
    assert_violation(&with_fences(&[acquire(1, took), renew(1, false)]));
    assert_linearizable(&after_unknown(with_fences(&[acquire(1, None), acquire(2, rejected), renew(1, true)])));
    assert_violation(&after_unknown(with_fences(&[acquire(1, None), renew(1, true), acquire(2, took)])));
}

#[test]
fn only_its_token_frees_an_owned_lock() {
    let owned = Op::Acquire { token: 1, owned: true, took: Some(true) };
    let with_fences = |ops: &[Op]| with_lock_fences(sequential(ops));
    assert_linearizable(&with_fences(&[owned, release(None, false), release(Some(1), true)]));
    assert_violation(&with_fences(&[owned, release(None, true)]));
    // The next holder's lock has no owner.
    assert_linearizable(&with_fences(&[owned, release(Some(1), true), acquire(2, Some(true)), release(None, true)]));
}

#[test]
fn fences_of_a_lock_grow() {
    let ops = [acquire(1, Some(true)), release(Some(1), true), acquire(2, Some(true))];
    let fences = |first, second| {
        let mut history = sequential(&ops);
        (history[0].fence, history[2].fence) = (first, second);
        history
    };
    assert_linearizable(&fences(Some(4), Some(9)));
    assert_violation(&fences(Some(4), Some(4)));
    assert_violation(&fences(Some(4), Some(3)));
    // A fence that no client learned is above the previous one and below the next one.
    let unreported = [ops[0], ops[1], acquire(3, None), renew(3, true), release(Some(3), true), ops[2]];
    let mut history = sequential(&unreported);
    history[2].returned = NEVER;
    (history[0].fence, history[5].fence) = (Some(4), Some(6));
    assert_linearizable(&history);
    history[5].fence = Some(5);
    assert_violation(&history);
}

#[test]
fn locks_that_expire() {
    let mut history = with_lock_fences(sequential(&[acquire(1, Some(true)), acquire(2, Some(true))]));
    assert_violation(&history);
    history.push(Entry::new(9, 0, 4, NEVER, Op::End(1)));
    assert_linearizable(&history);
    history.push(Entry::new(0, 0, 50, 51, renew(1, true)));
    assert_violation(&history);
}

#[test]
fn keys_are_checked_separately() {
    let on = |key, called, op| Entry::new(0, key, called, called + 1, op);
    let history = [on(1, 0, W1), on(2, 2, ABSENT), on(3, 4, acquire(1, Some(true))), on(1, 6, R1)];
    let stats = check(&history).expect("each is right");
    assert_eq!((stats.keys, stats.operations), (3, 4));
    let violation = check(&[on(1, 0, W1), on(2, 2, R1)]).expect_err("key 2 never had it");
    assert_eq!((violation.key, violation.kind), (2, ViolationKind::NotLinearizable));
    assert_eq!(violation.stuck, [0]);
}

#[test]
fn the_order_of_entries_does_not_matter() {
    let mut history = sequential(&[W1, R1, W2, R2]);
    history.reverse();
    assert_linearizable(&history);
    let mut stale = sequential(&[W1, W2, R1]);
    stale.reverse();
    assert_violation(&stale);
}

#[test]
fn a_malformed_history_is_reported() {
    let kind = |history: &[Entry]| check(history).expect_err("no history").kind;
    assert_eq!(kind(&sequential(&[W1, acquire(1, None)])), ViolationKind::Malformed);
    assert_eq!(kind(&[Entry::new(0, 0, 5, 4, W1)]), ViolationKind::Malformed);
    assert_eq!(ModelKind::of(&sequential(&[W1, acquire(1, None)])), None);
    assert_eq!(ModelKind::of(&sequential(&[Op::End(1), acquire(1, None)])), Some(ModelKind::Lock));
    // An operation that was never called does not belong to the history.
    assert_linearizable(&[Entry::new(0, 0, NEVER, NEVER, R1)]);
}

#[test]
fn a_reused_checker_keeps_no_state() {
    let (good, bad) = (sequential(&[W1, R1]), sequential(&[W1, R2]));
    let mut checker = Checker::new();
    for _ in 0..3 {
        checker.check(&good).expect("right");
        let violation = checker.check(&bad).expect_err("wrong");
        assert_eq!((violation.order, violation.stuck), (vec![0], vec![1]));
    }
}

fn incr(by: u32, result: Option<u32>) -> Op {
    let by = NonZeroU32::new(by).expect("not zero");
    Op::Incr { by, result }
}

#[test]
fn each_increment_counts_once_and_returns_its_own_value() {
    assert_linearizable(&sequential(&[incr(1, Some(1)), incr(2, Some(3)), Op::Read(Some(3))]));
    assert_linearizable(&together(&[incr(1, Some(3)), incr(2, Some(2))]));
    assert_linearizable(&sequential(&[Op::Write(Some(7)), incr(1, Some(8)), Op::Write(None), incr(1, Some(1))]));
    // The same ticket twice, and one that was counted twice.
    assert_violation(&together(&[incr(1, Some(1)), incr(1, Some(1))]));
    assert_violation(&together(&[incr(1, Some(2)), incr(1, Some(2))]));
    assert_violation(&sequential(&[incr(1, Some(1)), Op::Read(Some(2))]));
}

#[test]
fn increments_with_unknown_outcomes_count_at_most_once_each() {
    for count in 1..10 {
        let history = sequential(&[incr(2, None), incr(2, None), incr(3, None), Op::Read(Some(count))]);
        if [2, 3, 4, 5, 7].contains(&count) {
            assert_linearizable(&history);
        } else {
            assert_violation(&history);
        }
    }
}

#[test]
fn inspections_and_rejections_name_the_holder() {
    let held = |owner, fence| Op::Inspect(Some(Holder { owner, fence }));
    let after_acquiring = |owned, op| {
        let took = Some(true);
        let mut history = sequential(&[Op::Acquire { token: 1, owned, took }, op]);
        history[0].fence = Some(5);
        history
    };
    assert_linearizable(&after_acquiring(true, held(Some(1), 5)));
    assert_linearizable(&after_acquiring(false, Op::AcquireMissed(Holder { owner: None, fence: 5 })));
    for op in [held(Some(2), 5), held(None, 5), held(Some(1), 6), Op::Inspect(None)] {
        assert_violation(&after_acquiring(true, op));
    }
    // The fence of an acquisition without a response is known once it was seen.
    assert_linearizable(&sequential(&[acquire(1, None), held(None, 9), held(None, 9)]));
    assert_violation(&sequential(&[acquire(1, None), held(None, 9), held(None, 10)]));
    let mut next = sequential(&[acquire(1, None), held(None, 9), release(None, true), acquire(2, Some(true))]);
    next[3].fence = Some(9);
    assert_violation(&next);
    next[3].fence = Some(10);
    assert_linearizable(&next);
}
