//! How a command turns one state into the next: pure, judged at the ballot the change is made at.
//!
//! Shared by the proposer, which applies a command to the newest state a quorum knows, and by a kvstore's node-local calls.
//! Time is the ballot's: an expiry becomes visible only by committing a tombstone whose ballot is at or after it, so two coordinators
//! never disagree about it.

mod counter;
mod exact;
mod holder;
mod precondition;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use self::exact::ExactJson;
pub use self::holder::LockHolder;
use self::holder::StoredHolder;
pub use self::precondition::{Precondition, VersionSet};
use crate::ballot::Ballot;
use crate::state::{Lineage, RequestId, State};
use crate::teeth::{Tooth, bites};

/// What a client wants of one register.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Command {
    /// Read it.
    Get,
    /// Set it, whatever it was.
    Put {
        /// JSON text.
        value: Arc<str>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Remove it.
    Delete {
        /// Only while the value has this version.
        version: Option<Ballot>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Set it if it is what is expected.
    Cas {
        /// What is expected.
        expect: Expect,
        /// JSON text.
        new: Arc<str>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// The general form of [`Self::Cas`]: it may also set an expiry, or remove the value.
    WriteIf {
        /// What is expected.
        expect: Expect,
        /// JSON text; `None` removes the value.
        new: Option<Arc<str>>,
        /// Time to live of `new` from the ballot on, milliseconds.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
    /// Take a lock that nobody holds.
    Acquire {
        /// Proves the holder; drawn by the coordinator, unguessable.
        token: Arc<str>,
        /// Who wants it; a lock with an owner is released only by its token.
        owner: Option<Arc<str>>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: u64,
    },
    /// Give a lock back.
    Release {
        /// The holder's token; none frees only a lock taken without owner.
        token: Option<Arc<str>>,
    },
    /// Hold a lock for longer.
    Renew {
        /// The holder's token.
        token: Arc<str>,
        /// Time to live from the ballot on, milliseconds.
        ttl_ms: u64,
    },
    /// Read who holds a lock.
    Inspect,
    /// Add to a signed 64-bit integer that is written without fraction or exponent. An absent value counts as 0.
    Increment {
        /// What is added.
        by: i64,
        /// Time to live from the ballot on, milliseconds, if the value was absent. An existing value keeps its expiry.
        ttl_ms: Option<u64>,
        /// Refused when lower than the fence the key has seen.
        fence: Option<u64>,
    },
}

impl Command {
    /// True for a command that never changes anything: it takes no turn, and needs no prepare while a quorum agrees.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::Inspect)
    }

    /// True for a write that does not depend on the state: it can be accepted without a prepare.
    #[must_use]
    pub fn is_blind(&self) -> bool {
        matches!(
            self,
            Self::Put { fence: None, .. }
                | Self::Delete {
                    version: None,
                    fence: None
                }
        )
    }

    /// True for a change whose outcome does not depend on the time at which it is made: it is not a lock command and sets no expiry.
    #[must_use]
    pub fn is_timeless_change(&self) -> bool {
        matches!(
            self,
            Self::Put { ttl_ms: None, .. }
                | Self::Delete { .. }
                | Self::Cas { .. }
                | Self::WriteIf { ttl_ms: None, .. }
                | Self::Increment { ttl_ms: None, .. }
        )
    }
}

/// What a CAS expects.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Expect {
    /// An equal value, numbers compared by value and objects without order; `null` means absent or null.
    Value(serde_json::Value),
    /// This version; `None` means absent.
    Version(Option<Ballot>),
    /// Like [`Self::Value`], without rounding any number.
    Exact(ExactJson),
    /// A version for which this holds.
    Versions(Precondition),
}

/// What came of a command.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The value of a get.
    Value {
        /// JSON text.
        value: Arc<str>,
        /// Ballot of its last change.
        version: Ballot,
    },
    /// A get found nothing.
    Absent,
    /// A put or delete took effect.
    Written {
        /// Ballot of the change.
        version: Ballot,
    },
    /// A CAS took effect.
    Swapped {
        /// Ballot of the change.
        version: Ballot,
    },
    /// A CAS (or a delete by version) found something else.
    NotSwapped {
        /// What is there.
        current: Option<Arc<str>>,
        /// Its version.
        version: Option<Ballot>,
    },
    /// A fence was lower than the key has seen.
    FenceTooLow {
        /// The fence seen.
        seen: u64,
    },
    /// A lock was taken.
    Locked {
        /// The holder's token.
        token: Arc<str>,
        /// The fencing number.
        fence: u64,
        /// When it ends, Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// Somebody holds the lock.
    LockHeld {
        /// An earlier attempt at this request took the lock, and has lost it since.
        was_granted: bool,
        /// The holder's name, if it gave one.
        owner: Option<Arc<str>>,
        /// The holder's fence. `None` if a [repeated] acquisition finds the lock free again.
        fence: Option<u64>,
        /// When it ends, Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// To a release: false when somebody else holds the lock.
    Released(bool),
    /// A lock is held for longer.
    Renewed {
        /// When it ends, Unix milliseconds.
        expires_at_ms: u64,
        /// Time left at the ballot, milliseconds.
        expires_in_ms: u64,
    },
    /// The token holds no lock here.
    NotRenewed,
    /// To an inspection.
    Inspected {
        /// `None` when the lock is free.
        holder: Option<LockHolder>,
        /// Time that the holder has left, milliseconds; 0 when the lock is free.
        expires_in_ms: u64,
    },
    /// An increment took effect.
    Incremented {
        /// The value right after it.
        value: i64,
        /// Ballot of the change.
        version: Ballot,
    },
    /// An increment found a value that is not a signed 64-bit integer.
    NotAnInteger {
        /// JSON text.
        current: Arc<str>,
    },
    /// The result of an increment would not be a signed 64-bit integer.
    Overflow {
        /// The value found.
        current: i64,
        /// What was to be added.
        by: i64,
    },
    /// From [`repeated`]: the lineage has the request, but no result for it. An engine reports an unknown outcome instead.
    ResultForgotten,
}

/// The reason of the unknown outcome that stands for [`Answer::ResultForgotten`].
pub const RESULT_FORGOTTEN: &str = "the key remembers an earlier attempt, but not the value that it returned";

impl Answer {
    /// True when it tells the client that its command has changed something: then it must not be made twice.
    #[must_use]
    pub fn tells_of_a_change(&self) -> bool {
        matches!(
            self,
            Self::Written { .. }
                | Self::Swapped { .. }
                | Self::Locked { .. }
                | Self::Renewed { .. }
                | Self::Released(true)
                | Self::Incremented { .. }
        )
    }
}

/// What a command does to a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The next state; none when nothing changes.
    pub next: Option<State>,
    /// What to tell the client, once the next state (or the one it was judged on) is committed.
    pub answer: Answer,
}

/// The answer to a [read](Command::is_read) at `now_ms`. `live` is the state, unless it has expired.
pub(crate) fn read(command: &Command, live: Option<&State>, now_ms: u64) -> Answer {
    if *command == Command::Inspect {
        return holder::inspected(live, now_ms);
    }
    match live.and_then(|state| Some((state.value.clone()?, state.version))) {
        Some((value, version)) => Answer::Value { value, version },
        None => Answer::Absent,
    }
}

/// Applies `command` to `current` at `ballot`.
#[must_use]
pub fn apply(command: &Command, current: Option<&State>, ballot: Ballot, request: RequestId) -> Applied {
    let now_ms = ballot.time.unix_ms();
    let expired = current.filter(|state| state.is_expired(now_ms));
    // An expired value counts as absent. Reporting that requires a committed tombstone, even if the command itself changes nothing.
    let live = current.filter(|state| state.value.is_some() && expired.is_none());
    let context = Context {
        current,
        live,
        ballot,
        now_ms,
        request,
    };
    let mut applied = context.apply(command);
    if applied.next.is_none() && expired.is_some() {
        // The lineage must not record the id of a command that changed nothing itself.
        let request = if applied.answer.tells_of_a_change() {
            request
        } else {
            RequestId::NOBODY
        };
        applied.next = Some(Context { request, ..context }.next(None, None));
    }
    applied
}

/// The refusal that `command` gets on this state at any time. None if the command is not refused, if the command or the state depends on
/// time, or if this request is already in the state's lineage.
#[must_use]
pub fn timeless_refusal(command: &Command, state: &State, request: RequestId) -> Option<Answer> {
    let timeless = command.is_timeless_change() && state.expires_at_ms.is_none();
    if !timeless || state.lineage.made_by(request).is_some() {
        return None;
    }
    // A refusal does not depend on the ballot.
    let Applied { next, answer } = apply(command, Some(state), state.version, request);
    (next.is_none() && !answer.tells_of_a_change()).then_some(answer)
}

/// The answer to a client whose change is part of `current` already: an earlier attempt made it at `made`. Nothing changes, except that an
/// expired value gets its tombstone. The answer rests on `current`, judged at `ballot`, as a refusal does.
///
/// For a lock, the present state counts. An acquisition is answered with [`Answer::Locked`] only while the command's token still holds the
/// lock, and a renewal with [`Answer::Renewed`] likewise. A lock that was taken and has ended since is answered with [`Answer::LockHeld`]:
/// with the present holder and the time that it has left, or none when the lock is free. The client may then ask anew under a new id.
///
/// An increment is answered with the value that it made, whatever the value is now.
#[must_use]
pub fn repeated(command: &Command, current: &State, made: Ballot, ballot: Ballot) -> Applied {
    let now_ms = ballot.time.unix_ms();
    let expired = current.is_expired(now_ms);
    let live = (current.value.is_some() && !expired).then_some(current);
    let context = Context {
        current: Some(current),
        live,
        ballot,
        now_ms,
        request: RequestId::NOBODY,
    };
    let expires_at_ms = live.map_or(now_ms, |held| held.expires_at_ms.unwrap_or(u64::MAX));
    let expires_in_ms = expires_at_ms.saturating_sub(now_ms);
    let answer = match command {
        // A read changes nothing, and is in no lineage.
        Command::Get | Command::Inspect => read(command, live, now_ms),
        Command::Put { .. } | Command::Delete { .. } => Answer::Written { version: made },
        Command::Cas { .. } | Command::WriteIf { .. } => Answer::Swapped { version: made },
        Command::Acquire { token, .. } if context.is_held_by(token) => Answer::Locked {
            token: Arc::clone(token),
            fence: LockHolder::of(current).map_or(current.fence, |holder| holder.fence),
            expires_at_ms,
            expires_in_ms,
        },
        Command::Acquire { .. } => holder::rejected(live, now_ms, true),
        Command::Release { .. } => Answer::Released(true),
        Command::Renew { token, .. } if context.is_held_by(token) => Answer::Renewed {
            expires_at_ms,
            expires_in_ms,
        },
        Command::Renew { .. } => Answer::NotRenewed,
        Command::Increment { .. } => counter::repeated(current, made),
    };
    let next = expired.then(|| context.next(None, None));
    Applied { next, answer }
}

/// The state that a blind put or delete writes without reading the register. `None` for other commands.
#[must_use]
pub fn blind_state(command: &Command, ballot: Ballot, request: RequestId) -> Option<State> {
    let context = Context {
        current: None,
        live: None,
        ballot,
        now_ms: ballot.time.unix_ms(),
        request,
    };
    let mut state = command.is_blind().then(|| context.apply(command).next).flatten()?;
    state.lineage = Lineage::blind(ballot, request);
    Some(state)
}

/// What a command is applied to, and when.
struct Context<'a> {
    current: Option<&'a State>,
    live: Option<&'a State>,
    ballot: Ballot,
    now_ms: u64,
    request: RequestId,
}

impl Context<'_> {
    fn apply(&self, command: &Command) -> Applied {
        match command {
            Command::Get | Command::Inspect => self.unchanged(read(command, self.live, self.now_ms)),
            Command::Put { value, ttl_ms, fence } => self.fenced(*fence, || {
                let next = self.next(
                    Some(Arc::clone(value)),
                    ttl_ms.map(|ttl| self.now_ms.saturating_add(ttl)),
                );
                Applied {
                    next: Some(next),
                    answer: Answer::Written { version: self.ballot },
                }
            }),
            Command::Delete { version, fence } => self.fenced(*fence, || match (version, self.value()) {
                (Some(expected), found) if found.as_ref().map(|(_, version)| version) != Some(expected) => {
                    self.unchanged(not_swapped(found))
                }
                _ => Applied {
                    next: Some(self.next(None, None)),
                    answer: Answer::Written { version: self.ballot },
                },
            }),
            Command::Cas { expect, new, fence } => self.fenced(*fence, || self.write_if(expect, Some(new), None)),
            Command::WriteIf {
                expect,
                new,
                ttl_ms,
                fence,
            } => self.fenced(*fence, || self.write_if(expect, new.as_ref(), *ttl_ms)),
            Command::Acquire { token, owner, ttl_ms } => self.acquire(token, owner.as_ref(), *ttl_ms),
            Command::Release { token } => self.release(token.as_deref()),
            Command::Renew { token, ttl_ms } => self.renew(token, *ttl_ms),
            Command::Increment { by, ttl_ms, fence } => self.fenced(*fence, || self.increment(*by, *ttl_ms)),
        }
    }

    fn write_if(&self, expect: &Expect, new: Option<&Arc<str>>, ttl_ms: Option<u64>) -> Applied {
        let found = self.value();
        if !meets(expect, found.as_ref()) {
            return self.unchanged(not_swapped(found));
        }
        let expires_at_ms = new.and(ttl_ms).map(|ttl| self.now_ms.saturating_add(ttl));
        Applied {
            next: Some(self.next(new.cloned(), expires_at_ms)),
            answer: Answer::Swapped { version: self.ballot },
        }
    }

    fn acquire(&self, token: &Arc<str>, owner: Option<&Arc<str>>, ttl_ms: u64) -> Applied {
        if self.live.is_some() {
            return self.unchanged(holder::rejected(self.live, self.now_ms, false));
        }
        let expires_at_ms = self.now_ms.saturating_add(ttl_ms);
        let mut fence = self.current.map_or(0, |state| state.fence);
        if !bites(Tooth::FenceStandsStill) {
            // Above the last one, and not below the clock, so that fences grow even past a collected tombstone.
            fence = fence.saturating_add(1).max(self.now_ms);
        }
        let holder = StoredHolder {
            token: Arc::clone(token),
            owner: owner.cloned(),
            fence: Some(fence),
        };
        let mut next = self.next(Some(holder.to_json()), Some(expires_at_ms));
        next.fence = fence;
        let answer = Answer::Locked {
            token: Arc::clone(token),
            fence,
            expires_at_ms,
            expires_in_ms: ttl_ms,
        };
        Applied {
            next: Some(next),
            answer,
        }
    }

    fn release(&self, token: Option<&str>) -> Applied {
        let Some(holder) = self.holder() else {
            return self.unchanged(Answer::Released(true));
        };
        let may = token.map_or(holder.owner.is_none(), |token| *holder.token == *token);
        if may {
            Applied {
                next: Some(self.next(None, None)),
                answer: Answer::Released(true),
            }
        } else {
            self.unchanged(Answer::Released(false))
        }
    }

    fn renew(&self, token: &str, ttl_ms: u64) -> Applied {
        let Some(held) = self.live.filter(|_| self.is_held_by(token)) else {
            return self.unchanged(Answer::NotRenewed);
        };
        let expires_at_ms = self.now_ms.saturating_add(ttl_ms);
        let mut next = held.clone();
        next.expires_at_ms = Some(expires_at_ms);
        next.lineage.push(self.ballot, self.request);
        Applied {
            next: Some(next),
            answer: Answer::Renewed {
                expires_at_ms,
                expires_in_ms: ttl_ms,
            },
        }
    }

    fn value(&self) -> Option<(Arc<str>, Ballot)> {
        self.live
            .and_then(|state| state.value.clone().map(|value| (value, state.version)))
    }

    fn is_held_by(&self, token: &str) -> bool {
        self.holder().is_some_and(|holder| *holder.token == *token)
    }

    fn holder(&self) -> Option<StoredHolder> {
        StoredHolder::of(self.live?)
    }

    fn fenced(&self, fence: Option<u64>, change: impl FnOnce() -> Applied) -> Applied {
        let seen = self.current.map_or(0, |state| state.fence);
        match fence {
            Some(fence) if fence < seen && !bites(Tooth::LowFencePasses) => {
                self.unchanged(Answer::FenceTooLow { seen })
            }
            _ => {
                let mut applied = change();
                if let (Some(next), Some(fence)) = (&mut applied.next, fence) {
                    next.fence = fence;
                }
                applied
            }
        }
    }

    /// A state with a new value (or a tombstone) that keeps the register's fence and extends its lineage.
    fn next(&self, value: Option<Arc<str>>, expires_at_ms: Option<u64>) -> State {
        let mut next = State {
            value,
            version: self.ballot,
            fence: self.current.map_or(0, |state| state.fence),
            expires_at_ms,
            lineage: self
                .current
                .map_or_else(Lineage::default, |state| state.lineage.clone()),
        };
        next.lineage.push(self.ballot, self.request);
        next
    }

    fn unchanged(&self, answer: Answer) -> Applied {
        Applied { next: None, answer }
    }
}

fn not_swapped(found: Option<(Arc<str>, Ballot)>) -> Answer {
    let (current, version) = found.unzip();
    Answer::NotSwapped { current, version }
}

fn meets(expect: &Expect, found: Option<&(Arc<str>, Ballot)>) -> bool {
    match (expect, found) {
        (Expect::Version(expected), found) => *expected == found.map(|(_, version)| *version),
        (Expect::Versions(expected), found) => expected.holds(found.map(|(_, version)| *version)),
        (Expect::Exact(expected), found) => expected.equals(found.map_or("null", |(text, _)| text)),
        (Expect::Value(expected), None) => expected.is_null(),
        (Expect::Value(expected), Some((text, _))) => {
            serde_json::from_str::<serde_json::Value>(text).is_ok_and(|found| json_equal(expected, &found))
        }
    }
}

/// Equality as existing scripts expect it: numbers by value (`80` equals `80.0`), objects without order.
#[must_use]
pub fn json_equal(a: &serde_json::Value, b: &serde_json::Value) -> bool {
    use serde_json::Value::{Array, Number, Object};
    match (a, b) {
        (Number(a), Number(b)) => numbers_equal(a, b),
        (Array(a), Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| json_equal(a, b)),
        (Object(a), Object(b)) => {
            a.len() == b.len() && a.iter().all(|(name, a)| b.get(name).is_some_and(|b| json_equal(a, b)))
        }
        _ => a == b,
    }
}

fn numbers_equal(a: &serde_json::Number, b: &serde_json::Number) -> bool {
    // Integers exactly: as floats, neighbours above 2^53 would be equal.
    match (a.as_i128(), b.as_i128()) {
        (Some(a), Some(b)) => a == b,
        _ => a.as_f64() == b.as_f64(),
    }
}
