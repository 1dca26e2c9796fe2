//! Chooses the ticks of a schedule that start a workflow.
//!
//! A definition has one [`Cursor`] for all its versions, and that only moves forward. So each tick is handled once: it starts, is
//! skipped, or is missed.

use std::ops::RangeInclusive;
use std::time::Duration;

use clock::Timestamp;
use workflow_api::document::{MissedTicks, Overlap};
use workflow_document::definition::Schedule;

/// A tick that is handled within this time is on time, so that load or a restart loses none.
const LATE_MAX: Duration = Duration::from_mins(1);
/// Most late ticks that `missed: all` starts.
const CATCH_UP_MAX: usize = 100;
const INSTANT: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The earliest tick that has not been handled.
    pub(crate) next_at: Option<Timestamp>,
    /// The latest tick that has been handled.
    pub(crate) last_at: Option<Timestamp>,
}

/// The ticks that one move of a cursor has handled.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct HandledTicks {
    /// From the first to the last tick that came too late.
    pub(crate) missed: Option<RangeInclusive<Timestamp>>,
    pub(crate) tick: Option<Tick>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tick {
    Start(Timestamp),
    /// The workflow of an earlier tick is still open.
    Skip(Timestamp),
}

impl Cursor {
    /// The next tick, if its time has come.
    pub(crate) fn due(self, now: Timestamp) -> Option<Timestamp> {
        self.next_at.filter(|at| *at <= now)
    }

    /// Moves past the missed ticks and at most one other. `is_open`: the workflow of the previous start has not ended.
    pub(crate) fn advance(&mut self, schedule: &Schedule, is_open: bool, now: Timestamp) -> HandledTicks {
        let Some(due) = self.due(now) else {
            return HandledTicks::default();
        };
        let first = first_to_start(schedule, due, now);
        let missed = (first != Some(due)).then(|| {
            let before_first = first.map_or(now, |first| now.min(first - INSTANT));
            due..=schedule.times.until(before_first).next().map_or(due, |last| last.max(due))
        });
        let tick = first.filter(|first| *first <= now);
        self.last_at = tick.or(missed.as_ref().map(|missed| *missed.end()));
        self.next_at = tick.map_or(first, |tick| schedule.times.next(tick));
        let overlaps = is_open && schedule.overlap == Overlap::Skip;
        HandledTicks { missed, tick: tick.map(if overlaps { Tick::Skip } else { Tick::Start }) }
    }

    /// Follows a change of the default version. A tick that is due starts with the new version; if that has no schedule, the tick
    /// is returned as missed. Times without a schedule have no ticks, so they are not caught up.
    pub(crate) fn reschedule(&mut self, schedule: Option<&Schedule>, now: Timestamp) -> Option<Timestamp> {
        let due = self.due(now);
        // This clock may be behind that of the instance that handled the last tick.
        let after = self.last_at.map_or(now, |last| last.max(now));
        self.next_at = schedule.and_then(|schedule| due.or_else(|| schedule.times.next(after)));
        let missed = due.filter(|_| schedule.is_none());
        self.last_at = missed.or(self.last_at);
        missed
    }
}

/// The earliest tick from `due` on that is not missed. It may be in the future.
fn first_to_start(schedule: &Schedule, due: Timestamp, now: Timestamp) -> Option<Timestamp> {
    if now.since(due) <= LATE_MAX {
        return Some(due);
    }
    let kept = match schedule.missed {
        MissedTicks::Skip => 0,
        MissedTicks::Latest => 1,
        MissedTicks::All => CATCH_UP_MAX,
    };
    let latest_first = schedule.times.until(now).take_while(|at| *at > due).chain([due]);
    let on_time = schedule.times.next(now - LATE_MAX - INSTANT);
    latest_first.take(kept).last().into_iter().chain(on_time).min()
}

#[cfg(test)]
mod tests;
