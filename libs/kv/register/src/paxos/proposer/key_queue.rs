//! Per-key queues, which serialize a coordinator's changes so that their ballots do not preempt each other. A change that may run has the
//! key's *turn*. This is only an optimization for hot keys: other coordinators change the same keys.
//!
//! *Early rejection*: of many clients that send a CAS for the same value, only one can succeed, and a round trip for each of the others
//! would waste the key's time. So a change's final state is used to reject the changes that were already queued when it began
//! ([`Operation::rejection_for`]). That is linearizable, because a quorum held the state while they waited. A turn rejects at most
//! [`MAX_REJECTED_PER_TURN`]: rejected clients retry at once, and all but one of them fail again.
//!
//! *Order*: first in, first out, except that a change that can succeed on the last known state overtakes those that would fail on it.
//!
//! *Holding*: if all queued changes would fail on the state just written, another turn would only confirm that. The rejected clients are
//! about to retry with the new value, so the turn may be [held](KeyQueues::hold) briefly for one of them.
//!
//! *Blind writes* (put, delete) do not read the key, so they share a turn ([`can_share_turn`]) and are pipelined at increasing ballots.
//! Otherwise a hot key would get one write per disk round trip. They queue behind any other change that can succeed, so they cannot starve
//! it. A lone blind write gets an exclusive turn and uses the fast path. Those of a batch [share from the start](KeyQueues::begin_shared):
//! a batch waits for its slowest key, and one of many keys is nearly always being written.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::{Operation, Retry};
use crate::command::{self, Answer, Command};
use crate::state::{Key, RequestId, State};

/// The maximum number of changes that one turn rejects. The rejected clients retry, and compete for the next turn with the client that had
/// this one. A small number is fair to both sides, and each further rejection only adds a request that fails.
pub(crate) const MAX_REJECTED_PER_TURN: usize = 3;

/// The number of changes at the head of the queue that are examined when a turn ends.
const SCAN_MAX: usize = 64;

/// The maximum number of blind writes that share a turn.
pub(crate) const MAX_WRITES_PER_TURN: usize = 256;

/// Whether a change is sent as a blind write, and so may share a turn with others.
#[must_use]
pub fn can_share_turn(command: &Command, retry: Retry) -> bool {
    command.is_blind() && !retry.has_client_id()
}

/// A queued change, with enough detail to check whether it would fail on a state.
#[derive(Debug, Clone)]
pub struct Change {
    command: Command,
    can_share_turn: bool,
    /// `None` for a retry, which needs its own turn to learn the outcome of the earlier attempt.
    request: Option<RequestId>,
}

impl Change {
    /// Like [`Self::new`], for a change that shares its turn with no other.
    #[must_use]
    pub fn alone(command: Command, retry: Retry) -> Self {
        Self { can_share_turn: false, ..Self::new(command, retry) }
    }

    /// Describes `command`, whose request id is in `retry`.
    #[must_use]
    pub fn new(command: Command, retry: Retry) -> Self {
        Self {
            can_share_turn: can_share_turn(&command, retry),
            command,
            request: (!retry.may_be_repetition()).then(|| retry.request()),
        }
    }

    fn rejection_after(&self, ended: &Operation) -> Option<Answer> {
        ended.rejection_for(&self.command, self.request?)
    }

    fn fails_on(&self, state: &State) -> bool {
        self.request.is_some_and(|request| command::timeless_rejection(&self.command, state, request).is_some())
    }
}

/// The start of a turn, as the number of changes that had joined the queue by then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TurnStart {
    joined: u64,
    shared: bool,
}

impl TurnStart {
    /// Whether other changes share the turn: see [`Operation::concurrent`].
    #[must_use]
    pub const fn is_shared(self) -> bool {
        self.shared
    }
}

/// A turn that is held: see [`KeyQueues::hold`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold(u64);

/// The queues of all keys with a running change. `W` is the address to which a queued change's turn or rejection is sent.
#[derive(Debug)]
pub struct KeyQueues<W> {
    queues: HashMap<Key, Queue<W>>,
}

#[derive(Debug)]
struct Queue<W> {
    /// The number of changes that have ever joined.
    joined: u64,
    waiting: VecDeque<Waiting<W>>,
    /// The number of running changes.
    active: usize,
    /// The active changes are blind writes that share the turn, and others may join them.
    shared: bool,
    /// The number of holds so far.
    holds: u64,
    /// While the turn is held: it goes to a change that can succeed on this state.
    held_for: Option<State>,
}

impl<W> Default for Queue<W> {
    fn default() -> Self {
        Self { joined: 0, waiting: VecDeque::new(), active: 0, shared: false, holds: 0, held_for: None }
    }
}

#[derive(Debug)]
struct Waiting<W> {
    number: u64,
    change: Change,
    address: W,
}

impl<W> Default for KeyQueues<W> {
    fn default() -> Self {
        Self { queues: HashMap::new() }
    }
}

impl<W> Queue<W> {
    /// Starts a change's turn.
    fn start_turn(&mut self, can_share_turn: bool) -> TurnStart {
        if self.active == 0 {
            self.shared = can_share_turn && self.next_can_share();
        }
        self.active += 1;
        self.held_for = None;
        TurnStart { joined: self.joined, shared: self.shared }
    }

    /// Whether one more change may join the turn.
    const fn has_room(&self) -> bool {
        self.shared && self.active > 0 && self.active < MAX_WRITES_PER_TURN
    }

    fn next_can_share(&self) -> bool {
        self.waiting.front().is_some_and(|next| next.change.can_share_turn)
    }
}

impl<W> KeyQueues<W> {
    /// Starts a turn if the key is idle, or if this change can [share](can_share_turn) the running one. `None` if it has to
    /// [queue](Self::join).
    pub fn begin(&mut self, key: &Key, shared: bool) -> Option<TurnStart> {
        match self.queues.entry(key.clone()) {
            Entry::Occupied(mut entry) => {
                let queue = entry.get_mut();
                let joins_turn = shared && queue.waiting.is_empty() && queue.has_room();
                joins_turn.then(|| queue.start_turn(shared))
            }
            Entry::Vacant(entry) => Some(entry.insert(Queue::default()).start_turn(shared)),
        }
    }

    /// Like [`Self::begin`] for a blind write, but later ones may join it even if it is the first.
    pub fn begin_shared(&mut self, key: &Key) -> Option<TurnStart> {
        let Entry::Vacant(entry) = self.queues.entry(key.clone()) else {
            return self.begin(key, true);
        };
        entry.insert(Queue { active: 1, shared: true, ..Queue::default() });
        Some(TurnStart { joined: 0, shared: true })
    }

    /// Ends a turn. Returns true if the caller must pass it on with [`Self::hold`] or [`Self::next`]: a change is queued, and the key is
    /// idle or has a shared turn that it may join. An idle, empty queue is removed.
    #[must_use]
    pub fn leave(&mut self, key: &Key) -> bool {
        let Some(queue) = self.queues.get_mut(key) else {
            return false;
        };
        queue.active = queue.active.saturating_sub(1);
        if queue.active > 0 {
            return queue.has_room() && queue.next_can_share();
        }
        let any_waits = !queue.waiting.is_empty();
        if !any_waits {
            self.queues.remove(key);
        }
        any_waits
    }

    /// Joins a key's queue. Starts a turn at once if [`Self::begin`] would, or if the turn is held for such a change.
    pub fn join(
        &mut self,
        key: &Key,
        change: impl FnOnce() -> Change,
        address: impl FnOnce() -> W,
    ) -> Option<TurnStart> {
        let change = change();
        if let Some(start) = self.begin(key, change.can_share_turn) {
            return Some(start);
        }
        let queue = self.queues.get_mut(key)?;
        if queue.held_for.as_ref().is_some_and(|state| !change.fails_on(state)) {
            return Some(queue.start_turn(change.can_share_turn));
        }
        queue.waiting.push_back(Waiting { number: queue.joined, change, address: address() });
        queue.joined += 1;
        None
    }

    /// Removes the first few changes that were queued before `ended` began and that fail on its final state, and returns their rejections.
    /// Also drops changes whose clients have disconnected (`is_gone`).
    #[must_use]
    pub fn take_rejected(
        &mut self,
        key: &Key,
        start: TurnStart,
        ended: &Operation,
        is_gone: impl Fn(&W) -> bool,
    ) -> Vec<(W, Answer)> {
        let Some(queue) = self.queues.get_mut(key) else {
            return Vec::new();
        };
        let (mut rejected, mut index) = (Vec::new(), 0);
        while rejected.len() < MAX_REJECTED_PER_TURN && index < SCAN_MAX {
            let Some(next) = queue.waiting.get(index).filter(|next| next.number < start.joined) else {
                break;
            };
            if is_gone(&next.address) {
                queue.waiting.remove(index);
                continue;
            }
            match next.change.rejection_after(ended) {
                Some(answer) => rejected.extend(queue.waiting.remove(index).map(|waiting| (waiting.address, answer))),
                None => index += 1,
            }
        }
        rejected
    }

    /// Dequeues the first change that can succeed on the final state of `ended`, or else the oldest. Call it until it returns `None`,
    /// because several may share the turn. An idle, empty queue is removed.
    #[must_use]
    pub fn next(&mut self, key: &Key, ended: Option<&Operation>) -> Option<(W, TurnStart)> {
        let queue = self.queues.get_mut(key)?;
        if queue.active > 0 {
            let joins_turn = queue.has_room() && queue.next_can_share();
            let next = joins_turn.then(|| queue.waiting.pop_front()).flatten()?;
            return Some((next.address, queue.start_turn(true)));
        }
        let rejected = |change: &Change| ended.is_some_and(|ended| change.rejection_after(ended).is_some());
        let mut head = queue.waiting.iter().take(SCAN_MAX);
        let index = head.position(|waiting| !rejected(&waiting.change));
        match queue.waiting.remove(index.unwrap_or(0)) {
            Some(next) => Some((next.address, queue.start_turn(next.change.can_share_turn))),
            None => {
                self.queues.remove(key);
                None
            }
        }
    }

    /// Instead of [`Self::next`]: holds the turn for the first new change that can succeed on the state that `ended` wrote. `None` if it
    /// wrote nothing, if a queued change can succeed, or if the queue is empty. The queue is blocked meanwhile, so the caller must
    /// [release](Self::release) the hold soon.
    #[must_use]
    pub fn hold(&mut self, key: &Key, ended: &Operation) -> Option<Hold> {
        let (queue, state) = (self.queues.get_mut(key).filter(|queue| queue.active == 0)?, ended.wrote()?);
        let mut head = queue.waiting.iter().take(SCAN_MAX);
        if queue.waiting.is_empty() || !head.all(|waiting| waiting.change.fails_on(state)) {
            return None;
        }
        queue.held_for = Some(state.clone());
        queue.holds += 1;
        Some(Hold(queue.holds))
    }

    /// Ends a hold. Returns true if no change has claimed the turn: pass it on with [`Self::next`]. If the queue was removed and recreated
    /// meanwhile, a later hold may be released early, which only costs a turn.
    #[must_use]
    pub fn release(&mut self, key: &Key, hold: Hold) -> bool {
        let queue = self.queues.get_mut(key).filter(|queue| queue.holds == hold.0);
        queue.is_some_and(|queue| queue.held_for.take().is_some())
    }

    /// Removes a key's queue, even during a turn. Returns the addresses of the queued changes.
    pub fn abandon(&mut self, key: &Key) -> impl Iterator<Item = W> + use<W> {
        let queue = self.queues.remove(key).unwrap_or_default();
        queue.waiting.into_iter().map(|waiting| waiting.address)
    }
}
