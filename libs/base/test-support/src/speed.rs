//! Limits that depend on the speed of the machine.
//!
//! A test judges what happens and in which order, so it only reports a missed limit. With `JUDGE_SPEED=1`, as in
//! `scripts/bench reactions`, it fails.

use std::time::Duration;

/// What has not happened after this time is taken never to happen, however busy the machine is.
pub const HUNG_AFTER: Duration = Duration::from_secs(60);

/// Checks something that only a machine with time to spare guarantees.
#[expect(clippy::print_stdout, reason = "a test's report")]
#[track_caller]
pub fn check(holds: bool, otherwise: &str) {
    if !holds {
        assert!(std::env::var("JUDGE_SPEED").as_deref() != Ok("1"), "{otherwise}");
        println!("slow: {otherwise}");
    }
}

/// Checks a limit on latency.
#[track_caller]
pub fn check_time(what: &str, took: Duration, limit: Duration) {
    check(took <= limit, &format!("{what}: took {took:?}; expected at most {limit:?}"));
}
