//! Executes a batch of commands concurrently, with one driver. A command's deadline starts when the batch reaches it.

use std::collections::VecDeque;

use futures_util::stream::{FuturesUnordered, StreamExt};
use register::paxos::proposer::Outcome;
use register::paxos::proposer::key_queue::can_share_turn;

use super::{Coordinator, KeyCommand, lost, response_of, retry_of};
use crate::coordinator::driver::{Finished, Running, Scope};
use crate::model::response::{CommandResponse, OpError};

/// The result of starting a command.
enum Started {
    Running(Box<Running>),
    /// It was rejected before anything was sent.
    Ended(Finished),
    /// It has to wait in its key queue, or disks are full and the key has to be read first.
    MustWait(KeyCommand),
    /// The links to its nodes have no room for its value.
    Congested(KeyCommand),
}

impl Coordinator {
    /// Runs at most `at_once` commands concurrently, which is cheaper than a [`Self::run`] for each. Returns the outcomes in the same order.
    pub async fn run_all(&self, commands: Vec<KeyCommand>, at_once: usize) -> Vec<Outcome> {
        let finished = self.execute_all(commands, at_once).await.into_iter();
        finished.map(|finished| finished.map_or_else(lost, |finished| finished.outcome)).collect()
    }

    /// Like [`Self::run_all`], with errors that name the unresponsive nodes.
    pub(crate) async fn try_run_all(
        &self,
        commands: Vec<KeyCommand>,
        at_once: usize,
    ) -> Vec<Result<CommandResponse, OpError>> {
        let finished = self.execute_all(commands, at_once).await.into_iter();
        let unnamed = || CommandResponse::from_outcome(lost(), |_| None);
        finished.map(|finished| finished.map_or_else(unnamed, response_of)).collect()
    }

    async fn execute_all(&self, commands: Vec<KeyCommand>, at_once: usize) -> Vec<Option<Finished>> {
        let mut outcomes: Vec<Option<Finished>> = std::iter::repeat_with(|| None).take(commands.len()).collect();
        let mut commands: VecDeque<_> = (0..).zip(commands).collect();
        // Of the command that ended last.
        let mut has_failed = false;
        let mut driver = self.driver();
        // Writes that could not start at once.
        let mut waiting = FuturesUnordered::new();
        loop {
            // Once for all commands that start together.
            let is_time_confirmed = self.clocks.is_confirmed();
            while driver.running() + waiting.len() < at_once
                && let Some((number, command)) = commands.pop_front()
            {
                match self.start(command, is_time_confirmed) {
                    Started::Running(running) => driver.start(number, running),
                    Started::Ended(outcome) => outcomes[number as usize] = Some(outcome),
                    // While the batch makes progress, the rest of it waits without a timeout.
                    Started::Congested(command) if driver.running() + waiting.len() > 0 && !has_failed => {
                        commands.push_front((number, command));
                        break;
                    }
                    Started::MustWait(command) | Started::Congested(command) => {
                        waiting.push(async move { (number, self.execute(command, Scope::AnyDocument).await) });
                    }
                }
            }
            tokio::select! {
                ended = driver.next(), if driver.running() > 0 => {
                    for (number, outcome) in ended {
                        has_failed = !matches!(outcome.outcome, Outcome::Answered { .. });
                        outcomes[number as usize] = Some(outcome);
                    }
                }
                Some((number, outcome)) = waiting.next(), if !waiting.is_empty() => {
                    has_failed = !matches!(outcome.outcome, Outcome::Answered { .. });
                    outcomes[number as usize] = Some(outcome);
                }
                else => break,
            }
        }
        outcomes
    }

    /// Starts a command, unless it has to wait.
    fn start(&self, command: KeyCommand, is_time_confirmed: bool) -> Started {
        if self.may_lack_space(&command.key, &command.command) {
            return Started::MustWait(command);
        }
        let retry = retry_of(command.request, &self.clocks);
        let traffic = self.traffic(&command.key, &command.command, retry, command.consistency, true);
        let Some(permit) = self.transport.try_admit(self.ring.preference(&command.key), traffic) else {
            return Started::Congested(command);
        };
        let turn = if command.command.is_read() {
            None
        } else {
            let turn = if can_share_turn(&command.command, retry) {
                self.key_queues.begin_shared(&command.key)
            } else {
                self.key_queues.begin(&command.key, false)
            };
            match turn {
                Some(turn) => Some(turn),
                None => return Started::MustWait(command),
            }
        };
        if !is_time_confirmed || self.is_clock_skewed(&command.key, command.consistency) {
            return Started::Ended(self.not_started(&command.key, retry, self.describe_clock_skew()));
        }
        let KeyCommand { key, command, consistency, .. } = command;
        let running = self.running(key, command, retry, consistency, turn, Scope::AnyDocument);
        Started::Running(running.admitted(permit, traffic))
    }
}
