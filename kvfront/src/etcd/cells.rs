//! Runs commands by optimistic concurrency control, on a store with linearizable read and compare-and-swap. A *cell* is one key's stored
//! state. `register` defines what each command does.
//!
//! An operation reads its cell, applies its command at a ballot above the state's, and swaps if the cell is unchanged.
//!
//! A swap whose response is lost may take effect at any later time, but only on the revision that it has read. So the operation reads again.
//! If the state's lineage (the ids of its recent changes) contains the request, it is done. Otherwise it swaps again, and at most one of
//! the two swaps succeeds.

use std::time::Duration;

use register::command::{self, Answer, Applied, Command};
use register::paxos::ballot::SkewError;
use register::paxos::proposer::{Consistency, Retry};
use register::{Ballot, HlcTime, Key, State};
use tokio::time::{Instant, sleep, timeout_at};

use crate::clocks::Clocks;
use crate::model::command::{KeyCommand, retry_of};
use crate::model::key_space::last_change;

/// A store keeps a tombstone for at least this long, so that retries find their request in it.
pub(crate) const TOMBSTONE_KEEP_MS: u64 = 60_000;
/// The pause after a failed call.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// A key's state as it was read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cell {
    pub(crate) state: Option<State>,
    /// The revision that a swap compares, to detect a concurrent change.
    pub(crate) revision: i64,
}

/// The result of a compare-and-swap.
#[derive(Debug)]
pub(crate) enum Swap {
    Done,
    /// The cell has changed since it was read. This is its current content.
    Conflict(Cell),
}

/// A failed call to the store.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CellError {
    /// It may have taken effect, or take effect later.
    #[error("{0}")]
    Lost(String),
    /// It has ended, with or without effect, and would fail again.
    #[error("{0}")]
    Rejected(String),
    /// The request exceeds the store's size limit.
    #[error("the value is too large for the store")]
    TooLarge,
    /// The cell cannot be decoded.
    #[error("{0}")]
    Damaged(String),
}

/// The reason why a command cannot be applied to a cell.
#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error(transparent)]
    ClockSkew(#[from] SkewError),
    #[error("{}", command::RESULT_FORGOTTEN)]
    ResultForgotten,
    #[error("the key no longer remembers whether an earlier attempt took effect")]
    AttemptForgotten,
}

/// The storage interface that operations need.
pub(crate) trait Cells {
    fn read(&self, key: &Key, consistency: Consistency) -> impl Future<Output = Result<Cell, CellError>> + Send;

    /// Writes `next` if nothing has happened to the cell since it was read. That includes being created and removed.
    fn swap(&self, key: &Key, read: &Cell, next: &State) -> impl Future<Output = Result<Swap, CellError>> + Send;
}

/// A failed operation.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) cause: CellError,
    pub(crate) may_take_effect: bool,
}

/// One command in progress.
pub(crate) struct Operation<'a> {
    command: &'a KeyCommand,
    retry: Retry,
    clocks: &'a Clocks,
    /// The request is known not to have taken effect up to this ballot. `None` before the first read of a first attempt.
    checked: Option<Ballot>,
    /// Swaps that were sent and may have taken effect.
    unresolved_swaps: u32,
    /// The last failure.
    last_error: String,
}

impl<'a> Operation<'a> {
    pub(crate) fn new(command: &'a KeyCommand, retry: Retry, clocks: &'a Clocks) -> Self {
        Self {
            command,
            retry,
            clocks,
            checked: checked_at_first(retry),
            unresolved_swaps: 0,
            last_error: "no answer in time".to_owned(),
        }
    }

    pub(crate) async fn run(mut self, cells: &impl Cells, deadline: Instant) -> Result<Answer, Failure> {
        let ended = timeout_at(deadline, self.swap_until_done(cells)).await;
        let may_take_effect =
            !self.command.command.is_read() && (self.unresolved_swaps > 0 || self.retry.may_be_repetition());
        ended.unwrap_or(Err(CellError::Lost(self.last_error))).map_err(|cause| Failure { cause, may_take_effect })
    }

    async fn swap_until_done(&mut self, cells: &impl Cells) -> Result<Answer, CellError> {
        let (mut cell, mut rejection) = (self.read(cells).await?, None);
        if self.command.request.is_some() {
            self.retry = retry_of(self.command.request, self.clocks);
            self.checked = checked_at_first(self.retry);
        }
        loop {
            let Applied { next, answer } = self.apply(&cell).map_err(|error| CellError::Rejected(error.to_string()))?;
            let Some(next) = next.filter(|_| self.consistency() == Consistency::Quorum) else {
                return Ok(answer);
            };
            if let Some(cause) = rejection {
                self.unresolved_swaps -= u32::from(self.applied_at(&cell).is_none());
                return Err(cause);
            }
            self.unresolved_swaps += 1;
            match cells.swap(&self.command.key, &cell, &next).await {
                Ok(Swap::Done) => return Ok(answer),
                Ok(Swap::Conflict(other)) => {
                    self.unresolved_swaps -= 1;
                    cell = other;
                    continue;
                }
                Err(CellError::Lost(reason)) => {
                    self.last_error = reason;
                    sleep(RETRY_PAUSE).await;
                }
                // Unlike a rejection, this comes from a swap that was not made and has read the cell instead.
                Err(damaged @ CellError::Damaged(_)) => {
                    self.unresolved_swaps -= 1;
                    return Err(damaged);
                }
                Err(cause) => rejection = Some(cause),
            }
            cell = self.read(cells).await?;
        }
    }

    async fn read(&mut self, cells: &impl Cells) -> Result<Cell, CellError> {
        loop {
            match cells.read(&self.command.key, self.consistency()).await {
                Ok(cell) => return Ok(cell),
                Err(CellError::Lost(reason)) => self.last_error = reason,
                Err(cause) => return Err(cause),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Only a get may run without a quorum.
    fn consistency(&self) -> Consistency {
        if self.command.command == Command::Get { self.command.consistency } else { Consistency::Quorum }
    }

    fn applied_at(&self, cell: &Cell) -> Option<Ballot> {
        cell.state.as_ref()?.lineage.made_by(self.retry.request())
    }

    fn apply(&mut self, cell: &Cell) -> Result<Applied, ApplyError> {
        let (command, state) = (&self.command.command, cell.state.as_ref());
        let newest = state.map(last_change);
        let observed = self.clocks.observe(newest.unwrap_or_default().time);
        if !command.is_read() {
            observed?;
        }
        let ballot = Ballot { time: self.clocks.tick(), incarnation: self.clocks.incarnation() };
        if let Some((state, made)) = state.zip(self.applied_at(cell)) {
            let repeated = command::repeated(command, state, made, ballot);
            if repeated.answer == Answer::ResultForgotten {
                self.unresolved_swaps += 1;
                return Err(ApplyError::ResultForgotten);
            }
            return Ok(repeated);
        }

        // An absent cell may have had a tombstone. A kvfront whose clock is ahead may have removed it early.
        let ago = |ms| ballot_at(ballot.time.unix_ms().saturating_sub(ms));
        let remembered_ms = TOMBSTONE_KEEP_MS.saturating_sub(self.clocks.max_skew_ms());
        let forgotten = state.map_or(ago(remembered_ms), |state| state.lineage.since);
        let may_be_applied =
            !command.is_read() && (self.unresolved_swaps > 0 || !matches!(self.retry, Retry::Never(_)));
        if may_be_applied && self.checked.is_some_and(|checked| forgotten > checked) {
            self.unresolved_swaps += 1;
            return Err(ApplyError::AttemptForgotten);
        }
        self.checked = self.checked.or(Some(ago(remembered_ms / 2))).max(newest);

        let mut applied = command::apply(command, state, ballot, self.retry.request());
        if let Some(next) = &mut applied.next {
            next.lineage.since = next.lineage.since.max(forgotten);
        }
        Ok(applied)
    }
}

fn checked_at_first(retry: Retry) -> Option<Ballot> {
    match retry {
        Retry::Repeated { not_before, .. } => Some(Ballot { time: not_before, incarnation: 0 }),
        _ => None,
    }
}

fn ballot_at(unix_ms: u64) -> Ballot {
    Ballot { time: HlcTime::from_unix_ms(unix_ms), incarnation: 0 }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use futures_util::future::join_all;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use register::RequestId;
    use register::paxos::proposer::Limits;

    use super::*;

    /// One cell whose swaps are lost, late or rejected at random.
    struct Faulty(Mutex<(StdRng, Vec<State>, Vec<LateSwap>)>);
    type LateSwap = (i64, State);

    fn cell_of(history: &[State]) -> Cell {
        Cell { state: history.last().cloned(), revision: history.len().try_into().unwrap() }
    }

    impl Cells for Faulty {
        async fn read(&self, _: &Key, _: Consistency) -> Result<Cell, CellError> {
            tokio::task::yield_now().await;
            let (rng, history, late) = &mut *self.0.lock().unwrap();
            let cell = cell_of(history);
            history.extend(
                late.pop_if(|(revision, _)| *revision == cell.revision && rng.random_bool(0.5)).map(|(_, state)| state),
            );
            Ok(cell)
        }

        async fn swap(&self, _: &Key, read: &Cell, next: &State) -> Result<Swap, CellError> {
            tokio::task::yield_now().await;
            let (rng, history, late) = &mut *self.0.lock().unwrap();
            let (fault, cell) = (rng.random_range(0..8), cell_of(history));
            match fault {
                0 => late.push((read.revision, next.clone())),
                1 => {}
                _ if cell.revision == read.revision => history.push(next.clone()),
                _ => return Ok(Swap::Conflict(cell)),
            }
            match fault {
                0 | 2 => Err(CellError::Lost(String::new())),
                1 | 3 => Err(CellError::Rejected(String::new())),
                _ => Ok(Swap::Done),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_put_takes_effect_as_often_as_its_outcome_says() {
        for seed in 0..100 {
            let cells = Faulty(Mutex::new((StdRng::seed_from_u64(seed), Vec::new(), Vec::new())));
            let client = async |client: u64| {
                let clocks = Clocks::new(500, Limits::default(), Arc::new(move || 1_000_000 + 100 * client));
                let mut outcomes = Vec::new();
                for id in (1..30).map(|n| n * 10 + client) {
                    let command = Command::Put { value: id.to_string().into(), ttl_ms: None, fence: None };
                    let put = KeyCommand { command, ..KeyCommand::get(Key::data("k")) };
                    let operation = Operation::new(&put, Retry::Never(RequestId(id)), &clocks);
                    outcomes
                        .push((id.to_string(), operation.run(&cells, Instant::now() + Duration::from_secs(2)).await));
                }
                outcomes
            };
            let outcomes = join_all((0..5).map(client)).await;
            let history = &cells.0.lock().unwrap().1;
            assert!(history.len() > 50 && history.is_sorted_by(|a, b| a.version < b.version), "seed {seed}");
            for (value, outcome) in outcomes.into_iter().flatten() {
                let made: Vec<_> = history
                    .iter()
                    .filter(|state| state.value.as_deref() == Some(&value))
                    .map(|state| Answer::Written { version: state.version })
                    .collect();
                match outcome {
                    Ok(answer) => assert_eq!(made, [answer], "seed {seed}"),
                    Err(failure) => {
                        assert!(made.len() <= usize::from(failure.may_take_effect), "seed {seed}: {failure:?}")
                    }
                }
            }
        }
    }
}
