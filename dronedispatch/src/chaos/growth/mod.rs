//! The actions `join` and `leave`: the [fourth kvstore](super::fourth) enters the ring, and leaves it again.
//!
//! Both take longer than a request may, so one task carries them out and reports how far it is. Each one interrupts the
//! other, and abandons the other's change of the ring. Callers name no node and no URL.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gateway::{ChaosTask, TaskState};
use kv_api::{NodeEntry, NodeRole, RingPhase, RingStatus};
use kv_client::Kv;
use service::Shutdown;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use super::fourth::Fourth;
use super::practice;
use super::switch::Switch;
use crate::ports::FOURTH_KVSTORE;
use crate::ring::{RingClient, is_final};

/// Requests that may wait for the task.
const QUEUE: usize = 8;
/// Time between two reads of the status while the node leaves.
const POLL: Duration = Duration::from_millis(250);
/// How long the node waits for the change that removes it. A node that somebody has stopped may hold that up.
const LEAVE_WITHIN: Duration = Duration::from_secs(30 * 60);
/// How long a request for a change is retried while the KV is unavailable.
const RETRY_WITHIN: Duration = Duration::from_secs(30);
/// Pause between those attempts.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Where the fourth kvstore is to go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Into the ring. Done when the change has begun.
    Join,
    /// Out of it. Done when the node and its files are gone.
    Leave,
}

impl Goal {
    /// All there are.
    pub(crate) const ALL: [Self; 2] = [Self::Join, Self::Leave];

    /// The goal of this name.
    #[must_use]
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|goal| goal.name() == name)
    }

    /// Its name in paths.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Leave => "leave",
        }
    }
}

/// The fourth kvstore while it exists.
#[derive(Debug, Clone)]
pub(crate) struct Present {
    /// Its switch.
    pub switch: Arc<Switch>,
    /// Its last `join` or `leave`.
    pub task: Option<ChaosTask>,
}

struct Request {
    goal: Goal,
    reply: oneshot::Sender<anyhow::Result<Present>>,
}

/// The control port's end.
#[derive(Clone)]
pub(crate) struct Growth {
    requests: mpsc::Sender<Request>,
    present: watch::Receiver<Option<Present>>,
}

impl Growth {
    /// Also returns the task's end, which must be [run](Grower::run). `ring` needs an administrator's rights.
    #[must_use]
    pub(crate) fn new(node: Fourth, ring: RingClient, kv: Kv, practice_keys: u32) -> (Self, Grower) {
        let (requests, queue) = mpsc::channel(QUEUE);
        let switch = node.switch().cloned();
        let (shown, present) = watch::channel(switch.map(|switch| Present { switch, task: None }));
        let steps = Steps { ring, kv, practice_keys, shown, asking: Semaphore::new(1) };
        (Self { requests, present }, Grower { node, queue, steps })
    }

    /// The node, if it exists.
    #[must_use]
    pub(crate) fn present(&self) -> Option<Present> {
        self.present.borrow().clone()
    }

    /// Returns as soon as the work has begun. A repeat of the goal under way changes nothing.
    ///
    /// # Errors
    /// Why it cannot begin.
    pub(crate) async fn request(&self, goal: Goal) -> anyhow::Result<Present> {
        let (reply, response) = oneshot::channel();
        let sent = self.requests.try_send(Request { goal, reply });
        ensure!(sent.is_ok(), "too many requests for {FOURTH_KVSTORE} are waiting");
        response.await.context("the system is stopping")?
    }
}

/// The task that owns the fourth kvstore.
pub(crate) struct Grower {
    node: Fourth,
    queue: mpsc::Receiver<Request>,
    steps: Steps,
}

impl Grower {
    /// Serves requests until `stop`, then ends the node.
    ///
    /// # Errors
    /// Never. The return type matches that of the other services.
    pub(crate) async fn run(mut self, stop: Shutdown) -> anyhow::Result<()> {
        let mut interrupting = None;
        while !stop.is_stopping() {
            let request = match interrupting.take() {
                Some(request) => request,
                None => tokio::select! {
                    () = stop.stopped() => break,
                    Some(request) = self.queue.recv() => request,
                },
            };
            interrupting = self.serve(request, &stop).await;
        }
        self.node.end().await;
        Ok(())
    }

    /// Works towards a goal. Returns the request for the other goal that has interrupted it.
    async fn serve(&mut self, Request { goal, reply }: Request, stop: &Shutdown) -> Option<Request> {
        let begun = self.begin(goal).await;
        let has_begun = begun.is_ok();
        // The work goes on if the caller has hung up.
        let _ = reply.send(begun);
        if !has_begun {
            return None;
        }
        let mut other = None;
        let result = {
            let mut work = Box::pin(self.steps.reach(goal, self.node.url()));
            loop {
                tokio::select! {
                    () = stop.stopped() => return None,
                    result = &mut work => break result,
                    _ = self.steps.asking.acquire(), if other.is_some() => return other,
                    Some(request) = self.queue.recv(), if other.is_none() => {
                        if request.goal == goal {
                            let _ = request.reply.send(self.steps.shown.borrow().clone().context("the node has left the ring"));
                        } else {
                            other = Some(request);
                        }
                    }
                }
            }
        };
        let result = match result {
            Ok(()) if goal == Goal::Leave => self.node.discard().await,
            result => result,
        };
        match result {
            Ok(()) if goal == Goal::Leave => drop(self.steps.shown.send_replace(None)),
            Ok(()) => self.steps.report(|task| task.state = TaskState::Done),
            Err(error) => {
                tracing::warn!(service = FOURTH_KVSTORE, action = goal.name(), "failed: {error:#}");
                self.steps.report(|task| {
                    task.state = TaskState::Failed;
                    task.error = Some(format!("{error:#}"));
                });
            }
        }
        other
    }

    async fn begin(&mut self, goal: Goal) -> anyhow::Result<Present> {
        if goal == Goal::Join {
            if self.node.switch().is_none() {
                check_room(&self.steps.ring.status().await?.status)?;
            }
            self.node.start().await?;
        }
        let switch = self.node.switch();
        let switch = switch.with_context(|| format!("{FOURTH_KVSTORE} does not exist; `join` creates it"))?;
        tracing::warn!(service = FOURTH_KVSTORE, action = goal.name(), "chaos action");
        let present = Present {
            switch: Arc::clone(switch),
            task: Some(ChaosTask { action: goal.name(), state: TaskState::Running, practice_keys: 0, error: None }),
        };
        self.steps.shown.send_replace(Some(present.clone()));
        Ok(present)
    }
}

/// Whether a node that does not exist yet can join this ring.
fn check_room(ring: &RingStatus) -> anyhow::Result<()> {
    ensure!(
        role_in(ring).is_none(),
        "the ring has a {FOURTH_KVSTORE} that this process did not start; `dronedispatch ring remove {FOURTH_KVSTORE}` frees the name"
    );
    ensure!(ring.phase == RingPhase::Settled, "another change of the ring is under way; retry when it has ended");
    Ok(())
}

fn role_in(ring: &RingStatus) -> Option<NodeRole> {
    let node = ring.nodes.iter().find(|node| node.name == FOURTH_KVSTORE);
    node.map(|node| node.role)
}

/// The other nodes of the ring, including those added from outside this process.
fn others(ring: &RingStatus) -> Vec<NodeEntry> {
    let others = ring.nodes.iter().filter(|node| node.name != FOURTH_KVSTORE);
    others.map(|node| NodeEntry::Text(node.name.clone())).collect()
}

/// The work on the ring. It may be interrupted, because each goal starts from the ring's status.
struct Steps {
    ring: RingClient,
    kv: Kv,
    practice_keys: u32,
    shown: watch::Sender<Option<Present>>,
    /// Taken while kvfront is asked for a change. An interruption waits for it, or the next goal could miss that change.
    asking: Semaphore,
}

impl Steps {
    fn report(&self, change: impl FnOnce(&mut ChaosTask)) {
        self.shown.send_modify(|present| {
            if let Some(task) = present.as_mut().and_then(|present| present.task.as_mut()) {
                change(task);
            }
        });
    }

    async fn ask(&self, request: impl Future<Output = anyhow::Result<RingStatus>>) -> anyhow::Result<RingStatus> {
        let _permit = self.asking.acquire().await?;
        request.await
    }

    async fn reach(&self, goal: Goal, url: String) -> anyhow::Result<()> {
        let first = self.ring.status().await?.status;
        if goal == Goal::Join && role_in(&first).is_none() {
            let report = |keys| self.report(|task| task.practice_keys = keys);
            practice::write(&self.kv, self.practice_keys, report).await?;
        }
        let status = self.steer(goal, &url, &first).await?;
        match goal {
            Goal::Join => Ok(()),
            Goal::Leave => {
                let left = timeout(LEAVE_WITHIN, self.until_left(status)).await;
                left.with_context(|| {
                    format!("the change of the ring has not ended within {LEAVE_WITHIN:?}; repeat `leave`")
                })?
            }
        }
    }

    /// Starts or abandons a change, so that the ring moves towards `goal`. `first` is the status before any attempt.
    async fn steer(&self, goal: Goal, url: &str, first: &RingStatus) -> anyhow::Result<RingStatus> {
        let deadline = Instant::now() + RETRY_WITHIN;
        loop {
            match self.try_steer(goal, url, first).await {
                Err(error) if !is_final(&error) && Instant::now() < deadline => {
                    tracing::warn!(service = FOURTH_KVSTORE, action = goal.name(), "retrying: {error:#}");
                    sleep(RETRY_AFTER).await;
                }
                result => return result,
            }
        }
    }

    async fn try_steer(&self, goal: Goal, url: &str, first: &RingStatus) -> anyhow::Result<RingStatus> {
        // A failed attempt may have taken effect.
        let ring = self.ring.status().await?;
        // A restarted kvfront may not know the node yet, and `leave` would then delete a member's files.
        ensure!(ring.status.number >= first.number, "no kvfront reports the current ring");
        let mut nodes = others(&ring.status);
        match (goal, role_in(&ring.status)) {
            (Goal::Join, Some(NodeRole::Member | NodeRole::Joining))
            | (Goal::Leave, None | Some(NodeRole::Leaving)) => Ok(ring.status),
            (Goal::Join, Some(NodeRole::Leaving)) | (Goal::Leave, Some(NodeRole::Joining)) => {
                self.ask(self.ring.abandon(&ring)).await
            }
            (Goal::Join, None) => {
                nodes.push(NodeEntry::Text(format!("{FOURTH_KVSTORE}={url}")));
                self.ask(self.ring.change(&ring, nodes)).await
            }
            (Goal::Leave, Some(NodeRole::Member)) => self.ask(self.ring.change(&ring, nodes)).await,
        }
    }

    /// Returns once the ring is without the node.
    async fn until_left(&self, mut status: RingStatus) -> anyhow::Result<()> {
        loop {
            match role_in(&status) {
                None => return Ok(()),
                Some(NodeRole::Leaving) => sleep(POLL).await,
                Some(_) => bail!("{FOURTH_KVSTORE} stays in the ring, because its removal was abandoned"),
            }
            // The kvfronts may be stopped on purpose, or behind.
            if let Ok(ring) = self.ring.status().await
                && ring.status.number >= status.number
            {
                status = ring.status;
            }
        }
    }
}

#[cfg(test)]
mod tests;
