//! Watchers that come and go, and resume on any kvfront.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use linearizability::{Op, Value};
use tokio::time::{sleep, timeout};
use virtual_time::kernel::START;
use virtual_time::{eventually, ms, note, now, secs};

use super::availability::{self, Kind};
use super::exceptions::{Exception, Period, Scope};
use super::history::entry;
use super::plan::Dice;
use super::replicas::Values;
use super::world::{COLD, HOT, World};
use crate::client::Event;

/// The time in which a stream of a healthy cluster delivers its backlog.
const CATCH_UP_TIME: Duration = secs(4);
const EXPIRY_WITHIN: Duration = secs(1);
/// The time without faults after which a stream's position is past all earlier holes.
const HOLES_END_WITHIN: Duration = secs(8);
/// A write has its version at most this long before it takes effect.
const WRITE_TIME: Duration = secs(2);

#[derive(Debug)]
struct Change {
    version: String,
    value: Value,
    is_conflated: bool,
    /// How many times the watcher had been blind.
    blind: usize,
    /// When its stream was opened.
    opened: Duration,
}

impl Change {
    /// The time in its version.
    fn made(&self) -> Duration {
        ms(u64::from_str_radix(&self.version[..12], 16).unwrap()).saturating_sub(START)
    }
}

struct Connection {
    front: String,
    opened: Duration,
    is_resumed: bool,
    /// When the client began to read.
    read_since: Duration,
    /// The time of its position then.
    position_at: Duration,
}

impl Connection {
    /// The earliest time at which the server can have made an event that arrives now.
    fn made_since(&self) -> Duration {
        let is_current = self.read_since + CATCH_UP_TIME < now();
        if is_current { now() - CATCH_UP_TIME } else { self.opened }
    }
}

#[derive(Default)]
struct State {
    /// The last event's id.
    position: Option<String>,
    /// No feed that was lost before this time matters to the position.
    current_at: Duration,
    /// The times whose changes it may have missed: before its first event, and in each gap. A client would scan at the end of each.
    blind: Vec<Period>,
    changes: BTreeMap<String, Vec<Change>>,
    connected_at: Option<Duration>,
}

pub struct Watcher {
    world: Rc<World>,
    name: String,
    prefix: &'static str,
    state: RefCell<State>,
    /// While this is set, it stays connected.
    is_checked: Cell<bool>,
}

impl Watcher {
    pub fn start(world: &Rc<World>, dice: Dice) -> Rc<Self> {
        let prefix = dice.pick(&["", "", "", COLD, "cold/00", HOT]);
        let watcher = Rc::new(Self {
            world: Rc::clone(world),
            name: format!("watcher {} of {prefix:?}", world.new_id()),
            prefix,
            state: RefCell::default(),
            is_checked: false.into(),
        });
        tokio::task::spawn_local(Rc::clone(&watcher).run(dice));
        watcher
    }

    async fn run(self: Rc<Self>, dice: Dice) {
        let is_steady = dice.one_in(3);
        loop {
            // A resume would also restart whatever is stuck in the server.
            let max_events = if is_steady || dice.one_in(8) {
                usize::MAX
            } else {
                1 + dice.below(dice.pick(&[3, 50, 1_000]))
            };
            self.follow(&dice, max_events).await;
            sleep(ms(200)).await;
            if !is_steady {
                self.stay_away(&dice).await;
            }
        }
    }

    /// Sometimes for longer than tombstones are kept.
    async fn stay_away(&self, dice: &Dice) {
        let longest = 2 * self.world.plan.tombstone_keep + secs(20);
        let until = now() + dice.time(&[0, 0, 1_000, 6_000, longest.as_millis() as u64]);
        while now() < until && !self.is_checked.get() {
            sleep(ms(250)).await;
        }
    }

    async fn follow(&self, dice: &Dice, mut max_events: usize) {
        let front = self.world.any_front(dice);
        let after = self.state.borrow().position.as_ref().map(|id| format!("&after={id}"));
        let (is_resumed, opened) = (after.is_some(), now());
        let path = format!("/watch?prefix={}{}", self.prefix, after.unwrap_or_default());
        let mut stream = match front.watch(&path).await {
            Ok(stream) => stream,
            Err(response) => {
                return availability::add(&self.world, &front, &self.name, "GET /watch", Kind::Range, &response);
            }
        };
        let mut connection = Connection {
            front: front.name.clone(),
            opened,
            is_resumed,
            read_since: now(),
            position_at: self.state.borrow().current_at,
        };
        let mut stalls_after = dice.one_in(3).then(|| dice.pick(&[0, 0, 1, 10, 100]));
        while max_events > 0 || self.is_checked.get() {
            if stalls_after == Some(0) && !self.is_checked.get() {
                // A client that does not read falls behind those that share its prefix.
                self.state.borrow_mut().connected_at = None;
                drop(timeout(secs(10), self.stay_away(dice)).await);
                (connection.read_since, connection.position_at) = (now(), self.state.borrow().current_at);
            }
            stalls_after = stalls_after.and_then(|events: u32| events.checked_sub(1));
            let Some(event) = stream.next().await else { break };
            tracing::debug!(
                "{} on {}: {} {:.200}",
                self.name,
                front.name,
                event.kind,
                event.data.to_string()
            );
            self.state.borrow_mut().connected_at = Some(connection.read_since);
            self.check_expiry(&connection, &event);
            self.receive(&connection, event);
            max_events = max_events.saturating_sub(1);
        }
        self.state.borrow_mut().connected_at = None;
    }

    fn receive(&self, connection: &Connection, Event { kind, id, data }: Event) {
        let (mut state, world, name) = (self.state.borrow_mut(), &self.world, &self.name);
        if state.position.replace(id.expect("every event has an id")).is_none() {
            state.blind.push(Duration::ZERO..=now());
            state.current_at = connection.opened;
            return assert_eq!(kind, "position", "the first event of {name}");
        }
        let calm = now().saturating_sub(HOLES_END_WITHIN)..=now();
        if connection.read_since < *calm.start() && !world.has_outage(&calm) {
            state.current_at = state.current_at.max(*calm.start());
        }
        let since = state.current_at;
        assert!(
            world.judge(
                "a watch's event is no gap",
                kind != "gap",
                self.why_gap(connection, since)
            ),
            "{name} gets a gap, but enough nodes have had their feeds since {since:.3?}: {data}"
        );
        if kind == "gap" {
            note(format_args!("{name} gets a gap: {data}"));
            state.blind.push(since..=now());
            state.current_at = since.max(connection.made_since());
        } else if kind == "change" {
            let key = data["key"].as_str().unwrap();
            let change = Change {
                version: data["version"].as_str().unwrap().to_owned(),
                value: world.id_of(key, &data["value"]),
                is_conflated: data["conflated"] == true,
                blind: state.blind.len(),
                opened: connection.opened,
            };
            assert!(
                key.starts_with(self.prefix) && data["deleted"] == change.value.is_none(),
                "{name} gets {data}"
            );
            if let Some(id) = change.value.filter(|_| data["value"].is_string()) {
                world.history.of(key).announced.entry(id).or_insert(now());
            }
            let began = *state.blind[0].end();
            let changes = state.changes.entry(key.to_owned()).or_default();
            let last = changes.last();
            assert!(
                last.is_none_or(|last| last.version <= change.version),
                "{name} goes back in {key}: {change:?} after {last:?}"
            );
            let mut since = last.map_or(began, Change::made).saturating_sub(WRITE_TIME);
            if since < connection.read_since {
                // A hole reaches from the position to the time at which the stream finds it.
                since = since.min(connection.position_at);
            }
            // A resumed stream reports a collected delete with a new tombstone.
            let is_old =
                change.made() < connection.opened + WRITE_TIME || connection.is_resumed && change.value.is_none();
            let exception = if is_old && last.is_none_or(|last| last.opened < connection.opened) {
                Some("the key's first event after connecting")
            } else {
                let has_outage = world.has_outage(&(since..=now()));
                has_outage.then_some("an outage or its hole since the last one")
            };
            assert!(
                world.judge("a change is not conflated", !change.is_conflated, exception),
                "{name} gets {key} conflated without a cause: {change:?} after {last:?}"
            );
            changes.push(change);
        }
    }

    /// What allows a gap after a position from this time.
    fn why_gap(&self, connection: &Connection, since: Duration) -> Option<&'static str> {
        let (world, period) = (&self.world, since..=now());
        let lost = BTreeSet::from_iter(world.exceptions.during(&period, |exception| match exception {
            Exception::LostFeed(node) => Some(node.clone()),
            _ => None,
        }));
        let changes = world.exceptions.ring_changes(&period);
        let quorums = changes.iter().flatten().map(Scope::quorum);
        let quorum = quorums.fold(world.scope(None).quorum(), usize::min);
        let down = || {
            world.exceptions.unusable_nodes(
                &connection.front,
                &world.scope(None),
                &(connection.made_since()..=now()),
            )
        };
        if changes.len() > 1 {
            Some("two ring changes")
        } else if lost.len() >= quorum {
            Some("a quorum of feeds is lost")
        } else if lost.is_empty() {
            None
        } else if lost.union(&down()).count() >= quorum {
            Some("a quorum of feeds is lost or down")
        } else {
            let may_be_undecided = connection.is_resumed && world.availability.has_unknown_delete.get();
            may_be_undecided.then_some("a lost feed, resumed after an unknown delete")
        }
    }

    fn check_expiry(&self, connection: &Connection, event: &Event) {
        let Some(key) = event.data["key"].as_str().filter(|_| event.data["deleted"] == true) else {
            return;
        };
        let is_new = self
            .state
            .borrow()
            .changes
            .get(key)
            .is_some_and(|changes| changes.iter().all(|change| change.value.is_some()));
        // Otherwise it is a repetition, or a read has committed a tombstone before the put.
        if is_new && let Some(&(earliest, latest)) = self.world.history.of(key).expiries.values().next() {
            let (world, period) = (&self.world, earliest.saturating_sub(CATCH_UP_TIME)..=now());
            let exception = if connection.read_since >= *period.start() {
                Some("the stream is new")
            } else {
                let has_quorum = world
                    .exceptions
                    .has_quorum(&connection.front, &world.scope(None), &period);
                (!has_quorum).then_some("no quorum")
            };
            let is_in_time = now() <= latest.saturating_add(EXPIRY_WITHIN);
            assert!(
                earliest <= now() && world.judge("an expiry arrives within 1 s", is_in_time, exception),
                "{} gets the expiry of {key}, due from {earliest:.3?} to {latest:.3?}",
                self.name
            );
        }
    }

    /// Compares the events with the keys under `prefix`, which are at rest with these values.
    pub async fn check(&self, prefix: &str, stored: &Values) {
        let (history, began) = (&self.world.history, now());
        let mut keys = history.keys(prefix);
        keys.retain(|key| key.starts_with(self.prefix));
        self.is_checked.set(true);
        eventually(&format!("{} catches up", self.name), secs(40), async || {
            let connected_at = self.state.borrow().connected_at.ok_or("it is not connected")?;
            if now() < connected_at.max(began) + CATCH_UP_TIME {
                return Err("its streams keep ending".to_owned());
            }
            keys.iter()
                .try_for_each(|key| self.has_all_changes(key, stored.get(key).copied()))
        })
        .await;
        self.is_checked.set(false);
    }

    fn has_all_changes(&self, key: &str, stored: Value) -> Result<(), String> {
        let (state, history) = (self.state.borrow(), self.world.history.of(key));
        let changes = state.changes.get(key).map_or(&[][..], Vec::as_slice);
        for (&id, (version, shown)) in &history.versions {
            let next = changes.iter().find(|change| change.version >= *version);
            let is_reported = next.is_some_and(|next| next.value == Some(id) || next.is_conflated);
            let was_blind = |sent| {
                state
                    .blind
                    .iter()
                    .any(|blind| sent <= *blind.end() && blind.start() <= shown)
            };
            if !is_reported && history.sent_at(id).is_some_and(|sent| !was_blind(sent)) {
                return Err(format!("the value {id} of {key} was skipped without a mark: {next:?}"));
            }
        }
        let since = *state.blind.last().unwrap().end();
        let Some(last) = changes.last().filter(|last| last.blind == state.blind.len()) else {
            // Without an event, a scan at that time must have found the same value.
            let mut entries = history.with_expiries();
            entries.push(entry(since, since, Op::Read(stored)));
            let verdict = linearizability::check(&entries).map(drop);
            return verdict.map_err(|_| format!("{key} has changed to {stored:?} since {since:.3?}, without an event"));
        };
        (last.value == stored)
            .then_some(())
            .ok_or_else(|| format!("{key} is {stored:?}, but its last event is {last:?}"))
    }
}
