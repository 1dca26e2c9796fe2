//! Random histories of downtime and changed versions, around the days on which clocks change.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestCaseError, TestRng, TestRunner};
use serde_json::json;
use workflow_document::definition::Definition;

use super::*;

const PATTERNS: [&str; 5] = ["*/20 * * * *", "30 2 * * *", "0,30 1-3 * * *", "0 * * * *", "*/20 0 * * * *"];
/// 22:00 UTC before the clocks of Rome go forward and back in 2026.
const DST_EVES: [i64; 2] = [1_774_735_200_000, 1_792_879_200_000];

/// Deliberate bugs that these tests have to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    None,
    /// A new version begins with its first tick after now, and loses one that is due.
    ForgetsDueTick,
    /// A new version trusts its own clock, and repeats a tick that an instance with a faster one has handled.
    ForgetsLastTick,
    /// Every late tick starts.
    CatchesUpAlways,
    IgnoresOverlap,
}

#[derive(Debug, Clone, Copy)]
enum Action {
    /// The service works until nothing is due.
    Work { is_open: bool },
    /// An instance whose clock is this many seconds behind stores a version with the same schedule.
    NewVersion { behind_sec: u64 },
}

fn schedule(cron: &str, missed: MissedTicks, overlap: Overlap) -> Box<Schedule> {
    let schedule = json!({ "cron": cron, "timezone": "Europe/Rome", "missed": missed, "overlap": overlap });
    let document = json!({ "id": "a", "schedule": schedule, "steps": [{ "id": "a", "type": "wait", "for": 1 }] });
    Definition::new(&document.into()).unwrap().schedule.unwrap()
}

/// Each time that the service works, it must handle exactly the ticks since the last time, as the policies say.
fn check(
    schedule: &Schedule,
    start: Timestamp,
    history: &[(u64, Action)],
    mutant: Mutant,
) -> Result<(), TestCaseError> {
    let (mut cursor, mut now, mut worked_at) = (Cursor::default(), start, start);
    cursor.reschedule(Some(schedule), now);
    for &(pause_sec, action) in history {
        now = now + Duration::from_secs(pause_sec);
        let is_open = match action {
            Action::Work { is_open } => is_open,
            Action::NewVersion { behind_sec } => {
                match mutant {
                    Mutant::ForgetsDueTick => cursor.next_at = None,
                    Mutant::ForgetsLastTick => cursor.last_at = None,
                    _ => {}
                }
                let own_time = start.max(now - Duration::from_secs(behind_sec));
                prop_assert_eq!(cursor.reschedule(Some(schedule), own_time), None);
                continue;
            }
        };
        let (mut missed, mut ticks) = (Vec::new(), Vec::new());
        while let Some(due) = cursor.due(now) {
            let clock = if mutant == Mutant::CatchesUpAlways { due } else { now };
            let handled = cursor.advance(schedule, is_open && mutant != Mutant::IgnoresOverlap, clock);
            missed.extend(handled.missed);
            ticks.extend(handled.tick);
        }
        let all: Vec<_> = schedule.times.after(worked_at).take_while(|at| *at <= now).collect();
        let on_time = all.iter().filter(|at| now.since(**at) <= LATE_MAX).count();
        let kept = match schedule.missed {
            MissedTicks::Skip => on_time,
            MissedTicks::Latest => on_time.max(1),
            MissedTicks::All => on_time.max(CATCH_UP_MAX),
        };
        let (lost, kept) = all.split_at(all.len().saturating_sub(kept));
        let skips = is_open && schedule.overlap == Overlap::Skip;
        let expected = kept.iter().copied().map(if skips { Tick::Skip } else { Tick::Start });
        prop_assert_eq!(ticks, expected.collect::<Vec<_>>());
        let lost = lost.first().zip(lost.last()).map(|(first, last)| *first..=*last);
        prop_assert_eq!(missed, Vec::from_iter(lost));
        worked_at = now;
    }
    Ok(())
}

fn run(mut runner: TestRunner, mutant: Mutant) -> Result<(), String> {
    let pause = prop_oneof![4 => 0..90_u64, 4 => (0..6_u64).prop_map(|count| count * 1_200), 1 => 0..150_000_u64];
    let action = prop_oneof![
        any::<bool>().prop_map(|is_open| Action::Work { is_open }),
        (0..120_u64).prop_map(|behind_sec| Action::NewVersion { behind_sec }),
    ];
    let cases = (
        prop::sample::select(&PATTERNS[..]),
        prop::sample::select(MissedTicks::ALL),
        prop::sample::select(Overlap::ALL),
        prop::sample::select(&DST_EVES[..]),
        prop::collection::vec((pause, action), 1..16),
    );
    let checked = runner.run(&cases, |(cron, missed, overlap, eve, history)| {
        check(&schedule(cron, missed, overlap), Timestamp::from_millis(eve), &history, mutant)
    });
    checked.map_err(|error| error.to_string())
}

fn config() -> Config {
    Config { cases: 128, failure_persistence: None, ..Config::default() }
}

#[test]
fn each_tick_is_handled_once_as_the_policies_say() {
    run(TestRunner::new(config()), Mutant::None).unwrap();
}

#[test]
fn this_test_finds_engines_that_lose_repeat_or_add_ticks() {
    use Mutant::{CatchesUpAlways, ForgetsDueTick, ForgetsLastTick, IgnoresOverlap};
    for mutant in [ForgetsDueTick, ForgetsLastTick, CatchesUpAlways, IgnoresOverlap] {
        let config = Config { max_shrink_iters: 0, ..config() };
        let runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
        assert!(run(runner, mutant).is_err(), "{mutant:?}");
    }
}

#[test]
fn a_pause_is_not_caught_up_and_a_last_tick_ends_the_schedule() {
    let hour = |count: u32| Timestamp::from_millis(DST_EVES[0]) + Duration::from_hours(1) * count;
    let (hourly, mut cursor) = (schedule("0 * * * *", MissedTicks::All, Overlap::Allow), Cursor::default());
    cursor.reschedule(Some(&hourly), hour(0));
    assert_eq!(cursor.reschedule(None, hour(1)), Some(hour(1)));
    assert_eq!(cursor.advance(&hourly, false, hour(5)), HandledTicks::default());
    cursor.reschedule(Some(&hourly), hour(5));
    assert_eq!(cursor.next_at, Some(hour(6)));

    let once = schedule("0 0 12 29 3 * 2026", MissedTicks::Latest, Overlap::Allow);
    cursor.reschedule(Some(&once), hour(5));
    assert_eq!(cursor.advance(&once, false, hour(99)).tick, Some(Tick::Start(hour(12))));
    assert_eq!(cursor.next_at, None);
}
