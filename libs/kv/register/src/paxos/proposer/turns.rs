//! Changes of one key take turns at a coordinator, and a change that has ended refuses waiting ones that can no longer succeed.
//!
//! *Turns*: without them, the changes of one coordinator would refuse each other at the nodes.
//!
//! *Refusals*: of many clients that send a CAS of one hot key, each expects a value that only one of them can still replace. If each had to
//! ask the nodes to be told so, the key would spend its time on refusals. So when a change ends, its final state is used to refuse the
//! changes that were already waiting when it began ([`Operation::refutes`]). A state *refutes* a change that would be refused on it. Such a
//! refusal is not stale: a quorum held that state at some moment while they were waiting. At most [`REFUSED_AT_ONCE`] are refused at a
//! time: refused clients come back at once, and all but one of them in vain.
//!
//! *Order*: the change that has waited longest is refused or has its turn first. But a change that the last known state does not refute
//! goes before those it does, whose turn would be spent on a refusal.
//!
//! *Holding*: while the state just written refutes all waiting changes, another turn would only find that out once more. The refused
//! clients are about to send changes that it does not refute. So the turn may be [held](Turns::hold) for one of these, for a moment.
//!
//! *Blind writes* need not know what is there, so those that wait have a turn together ([`goes_together`]), and more may join them
//! meanwhile. Each is sent as it comes, at a ballot above those before it, and the nodes take one after the other. Otherwise a key that
//! many clients write would have one write per round trip to the disk. They wait behind any other waiting change that is not refuted, so
//! that a stream of writes keeps no other change from its turn. A blind write that comes alone has the turn alone, and is made of the
//! remembered state. Those of a batch [share from the start](Turns::begin_shared): a batch waits for its slowest key, and of many keys
//! one is nearly always being written.
//!
//! None of this is needed for correctness: other coordinators change the same keys.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use super::{Operation, Retry};
use crate::command::{self, Answer, Command};
use crate::state::{Key, RequestId, State};

/// Most changes that one turn refuses. The refused clients retry, and compete for the next turn with the client that had this one. A small
/// number is fair to both sides, and each further refusal only adds a request that fails.
pub const REFUSED_AT_ONCE: usize = 3;

/// How many waiting changes are looked at when a turn ends, from the front of the queue.
const SCAN_MAX: usize = 64;

/// Most blind writes that have a turn together.
pub const TOGETHER_MAX: usize = 256;

/// Whether a change may share a turn with others for which this is true as well: it is a blind write, and is sent as one.
#[must_use]
pub fn goes_together(command: &Command, retry: Retry) -> bool {
    command.is_blind() && !retry.is_clients()
}

/// A description of a waiting change: enough to tell whether a state refutes it.
#[derive(Debug, Clone)]
pub struct Change {
    command: Command,
    goes_together: bool,
    /// None for a repeated request: only a turn of its own can tell what became of the earlier attempt.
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

/// When a turn began: after so many changes had joined the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Began {
    joined: u64,
    among_others: bool,
}

impl Began {
    /// Whether others have their turn together with this one: see [`Operation::among_others`].
    #[must_use]
    pub const fn is_among_others(self) -> bool {
        self.among_others
    }
}

/// A turn that is held: see [`Turns::hold`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold(u64);

/// The queues of all keys at which a change has a turn. `W` is the address of a waiting change: where its turn or its refusal is sent.
#[derive(Debug)]
pub struct Turns<W> {
    queues: HashMap<Key, Queue<W>>,
}

#[derive(Debug)]
struct Queue<W> {
    /// How many changes have ever joined.
    joined: u64,
    waiting: VecDeque<Waiting<W>>,
    /// How many changes have a turn.
    active: usize,
    /// The active changes are blind writes that share the turn, and others may join them.
    together: bool,
    /// How often the turn was held.
    holds: u64,
    /// While the turn is held: it is for a change that this state does not refute.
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
    /// Gives a turn to a change that [`goes_together`] with others, or not.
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
    /// A turn at once, where no change has one, or where blind writes share it and this one may [join them](goes_together). None where the
    /// change has to [wait](Self::join).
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

    /// Gives a turn back. True when it is to be passed on, by [`Self::hold`] or [`Self::next`]: a change waits, and no other has the turn,
    /// or only blind writes that the next one may join. The queue ends with the last turn when no change waits.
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

    /// Joins the queue of a key. Gives a turn at once where [`Self::begin`] does, or where the turn is held for such a change.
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

    /// Takes out the changes that were waiting before the turn of `ended` began and that it refutes, the first few of them. On the way it
    /// drops changes whose clients have given up (`is_gone`).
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

    /// Takes out the change whose turn is next: the first that the operation which has `ended` does not refute, else the first. To be
    /// called until it gives none, as others may share the turn. The queue ends when no change is left.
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

    /// Instead of passing on a turn with [`Self::next`]: keeps it for the first change to join that is not refuted by what `ended` wrote.
    /// None when it wrote nothing, when a waiting change is not refuted by that, or when none waits. The caller has to
    /// [release](Self::release) the hold soon: the waiting changes have no turn before that.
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

    /// Ends a hold. True when no change has come for the turn: it is to be passed on with [`Self::next`]. Where the queue has ended since
    /// and begun anew, a later hold may be released too early, which costs a turn and nothing else.
    #[must_use]
    pub fn release(&mut self, key: &Key, hold: Hold) -> bool {
        let queue = self.queues.get_mut(key).filter(|queue| queue.holds == hold.0);
        queue.is_some_and(|queue| queue.held_for.take().is_some())
    }

    /// Ends the queue of a key, even while a change has a turn. Gives the addresses of the waiting changes.
    pub fn abandon(&mut self, key: &Key) -> impl Iterator<Item = W> + use<W> {
        let queue = self.queues.remove(key).unwrap_or_default();
        queue.waiting.into_iter().map(|waiting| waiting.address)
    }
}
