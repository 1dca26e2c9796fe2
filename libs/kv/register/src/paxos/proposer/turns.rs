//! Per-key queues, which serialize a coordinator's changes so that their ballots do not preempt each other. A change that may run has the
//! key's *turn*. This is only an optimization for hot keys: other coordinators change the same keys.
//!
//! *Early rejection*: of many clients that send a CAS for the same value, only one can succeed, and a round trip for each of the others
//! would waste the key's time. So a change's final state is used to reject the changes that were already queued when it began
//! ([`Operation::refutes`]). That is linearizable, because a quorum held the state while they waited. A turn rejects at most
//! [`REFUSED_AT_ONCE`]: rejected clients retry at once, and all but one of them fail again.
//!
//! *Order*: first in, first out, except that a change that can succeed on the last known state overtakes those that would fail on it.
//!
//! *Holding*: if all queued changes would fail on the state just written, another turn would only confirm that. The rejected clients are
//! about to retry with the new value, so the turn may be [held](Turns::hold) briefly for one of them.
//!
//! *Blind writes* (put, delete) do not read the key, so they share a turn ([`goes_together`]) and are pipelined at increasing ballots.
//! Otherwise a hot key would get one write per disk round trip. They queue behind any other change that can succeed, so they cannot starve
//! it. A lone blind write gets an exclusive turn and uses the fast path. Those of a batch [share from the start](Turns::begin_shared): a
//! batch waits for its slowest key, and one of many keys is nearly always being written.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::{Operation, Retry};
use crate::command::{self, Answer, Command};
use crate::state::{Key, RequestId, State};

/// The maximum number of changes that one turn rejects. The rejected clients retry, and compete for the next turn with the client that had
/// this one. A small number is fair to both sides, and each further rejection only adds a request that fails.
pub const REFUSED_AT_ONCE: usize = 3;

/// The number of changes at the head of the queue that are examined when a turn ends.
const SCAN_MAX: usize = 64;

/// The maximum number of blind writes that share a turn.
pub const TOGETHER_MAX: usize = 256;

/// Whether a change is sent as a blind write, and so may share a turn with others.
#[must_use]
pub fn goes_together(command: &Command, retry: Retry) -> bool {
    command.is_blind() && !retry.is_clients()
}

/// A queued change, with enough detail to check whether it would fail on a state.
#[derive(Debug, Clone)]
pub struct Change {
    command: Command,
    goes_together: bool,
    /// `None` for a retry, which needs its own turn to learn the outcome of the earlier attempt.
    request: Option<RequestId>,
}

impl Change {
    /// Like [`Self::new`], for a change that shares its turn with no other.
    #[must_use]
    pub fn alone(command: Command, retry: Retry) -> Self {
        Self {
            goes_together: false,
            ..Self::new(command, retry)
        }
    }

    /// Describes `command`, whose request id is in `retry`.
    #[must_use]
    pub fn new(command: Command, retry: Retry) -> Self {
        Self {
            goes_together: goes_together(&command, retry),
            command,
            request: (!retry.may_be_repetition()).then(|| retry.request()),
        }
    }

    fn refuted_by(&self, ended: &Operation) -> Option<Answer> {
        ended.refutes(&self.command, self.request?)
    }

    fn is_refuted_by(&self, state: &State) -> bool {
        self.request
            .is_some_and(|request| command::timeless_refusal(&self.command, state, request).is_some())
    }
}

/// The start of a turn, as the number of changes that had joined the queue by then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Began {
    joined: u64,
    among_others: bool,
}

impl Began {
    /// Whether other changes share the turn: see [`Operation::among_others`].
    #[must_use]
    pub const fn is_among_others(self) -> bool {
        self.among_others
    }
}

/// A turn that is held: see [`Turns::hold`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold(u64);

/// The queues of all keys with a running change. `W` is the address to which a queued change's turn or rejection is sent.
#[derive(Debug)]
pub struct Turns<W> {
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
    together: bool,
    /// The number of holds so far.
    holds: u64,
    /// While the turn is held: it goes to a change that can succeed on this state.
    held_for: Option<State>,
}

impl<W> Default for Queue<W> {
    fn default() -> Self {
        Self {
            joined: 0,
            waiting: VecDeque::new(),
            active: 0,
            together: false,
            holds: 0,
            held_for: None,
        }
    }
}

#[derive(Debug)]
struct Waiting<W> {
    number: u64,
    change: Change,
    address: W,
}

impl<W> Default for Turns<W> {
    fn default() -> Self {
        Self { queues: HashMap::new() }
    }
}

impl<W> Queue<W> {
    /// Starts a change's turn.
    fn give(&mut self, goes_together: bool) -> Began {
        if self.active == 0 {
            self.together = goes_together && self.next_goes_together();
        }
        self.active += 1;
        self.held_for = None;
        Began {
            joined: self.joined,
            among_others: self.together,
        }
    }

    /// Whether one more change may join the turn.
    const fn has_room(&self) -> bool {
        self.together && self.active > 0 && self.active < TOGETHER_MAX
    }

    fn next_goes_together(&self) -> bool {
        self.waiting.front().is_some_and(|next| next.change.goes_together)
    }
}

impl<W> Turns<W> {
    /// Starts a turn if the key is idle, or if this change can [share](goes_together) the running one. `None` if it has to
    /// [queue](Self::join).
    pub fn begin(&mut self, key: &Key, together: bool) -> Option<Began> {
        match self.queues.entry(key.clone()) {
            Entry::Occupied(mut place) => {
                let queue = place.get_mut();
                let goes_along = together && queue.waiting.is_empty() && queue.has_room();
                goes_along.then(|| queue.give(together))
            }
            Entry::Vacant(place) => Some(place.insert(Queue::default()).give(together)),
        }
    }

    /// Like [`Self::begin`] for a blind write, but later ones may join it even if it is the first.
    pub fn begin_shared(&mut self, key: &Key) -> Option<Began> {
        let Entry::Vacant(place) = self.queues.entry(key.clone()) else {
            return self.begin(key, true);
        };
        place.insert(Queue {
            active: 1,
            together: true,
            ..Queue::default()
        });
        Some(Began {
            joined: 0,
            among_others: true,
        })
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
            return queue.has_room() && queue.next_goes_together();
        }
        let any_waits = !queue.waiting.is_empty();
        if !any_waits {
            self.queues.remove(key);
        }
        any_waits
    }

    /// Joins a key's queue. Starts a turn at once if [`Self::begin`] would, or if the turn is held for such a change.
    pub fn join(&mut self, key: &Key, change: impl FnOnce() -> Change, address: impl FnOnce() -> W) -> Option<Began> {
        let change = change();
        if let Some(began) = self.begin(key, change.goes_together) {
            return Some(began);
        }
        let queue = self.queues.get_mut(key)?;
        if queue
            .held_for
            .as_ref()
            .is_some_and(|state| !change.is_refuted_by(state))
        {
            return Some(queue.give(change.goes_together));
        }
        queue.waiting.push_back(Waiting {
            number: queue.joined,
            change,
            address: address(),
        });
        queue.joined += 1;
        None
    }

    /// Removes the first few changes that were queued before `ended` began and that fail on its final state, and returns their rejections.
    /// Also drops changes whose clients have disconnected (`is_gone`).
    #[must_use]
    pub fn refuted(
        &mut self,
        key: &Key,
        began: Began,
        ended: &Operation,
        is_gone: impl Fn(&W) -> bool,
    ) -> Vec<(W, Answer)> {
        let Some(queue) = self.queues.get_mut(key) else {
            return Vec::new();
        };
        let (mut refuted, mut place) = (Vec::new(), 0);
        while refuted.len() < REFUSED_AT_ONCE && place < SCAN_MAX {
            let Some(next) = queue.waiting.get(place).filter(|next| next.number < began.joined) else {
                break;
            };
            if is_gone(&next.address) {
                queue.waiting.remove(place);
                continue;
            }
            match next.change.refuted_by(ended) {
                Some(answer) => refuted.extend(queue.waiting.remove(place).map(|waiting| (waiting.address, answer))),
                None => place += 1,
            }
        }
        refuted
    }

    /// Dequeues the first change that can succeed on the final state of `ended`, or else the oldest. Call it until it returns `None`,
    /// because several may share the turn. An idle, empty queue is removed.
    #[must_use]
    pub fn next(&mut self, key: &Key, ended: Option<&Operation>) -> Option<(W, Began)> {
        let queue = self.queues.get_mut(key)?;
        if queue.active > 0 {
            let goes_along = queue.has_room() && queue.next_goes_together();
            let next = goes_along.then(|| queue.waiting.pop_front()).flatten()?;
            return Some((next.address, queue.give(true)));
        }
        let refuted = |change: &Change| ended.is_some_and(|ended| change.refuted_by(ended).is_some());
        let mut front = queue.waiting.iter().take(SCAN_MAX);
        let place = front.position(|waiting| !refuted(&waiting.change));
        match queue.waiting.remove(place.unwrap_or(0)) {
            Some(next) => Some((next.address, queue.give(next.change.goes_together))),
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
        let (queue, state) = (
            self.queues.get_mut(key).filter(|queue| queue.active == 0)?,
            ended.wrote()?,
        );
        let mut front = queue.waiting.iter().take(SCAN_MAX);
        if queue.waiting.is_empty() || !front.all(|waiting| waiting.change.is_refuted_by(state)) {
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
