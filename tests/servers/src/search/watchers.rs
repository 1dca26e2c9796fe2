//! Watchers that come and go, and resume on any kvfront.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use linearizability::{Op, Value};
use tokio::time::{sleep, timeout};

use super::availability::{Exception, Kind};
use super::history::entry;
use super::plan::Dice;
use super::replicas::Values;
use super::world::{COLD, HOT, World};
use crate::client::Event;
use crate::engine::{eventually, ms, note, now, secs};

/// The time in which a stream of a healthy cluster delivers its backlog.
const CATCH_UP_TIME: Duration = secs(4);
const EXPIRY_WITHIN: Duration = secs(1);
/// How old a position can be when it arrives.
const POSITION_LAG: Duration = secs(10);

#[derive(Debug)]
struct Change {
    version: String,
    value: Value,
    is_conflated: bool,
}

#[derive(Default)]
struct State {
    /// The last event's id, and when it arrived.
    position: Option<(String, Duration)>,
    /// The time of the first event, or of the last gap. A client would scan then.
    complete_since: Duration,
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
            let max_events = if is_steady {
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
        let after = self
            .state
            .borrow()
            .position
            .as_ref()
            .map(|(id, _)| format!("&after={id}"))
            .unwrap_or_default();
        let mut stream = match front.watch(&format!("/watch?prefix={}{after}", self.prefix)).await {
            Ok(stream) => stream,
            Err(response) => {
                return self
                    .world
                    .availability
                    .add(&front, &self.name, "a start", Kind::Other, &response);
            }
        };
        if max_events < usize::MAX && dice.one_in(4) {
            // A client that does not read falls behind those that share its prefix.
            drop(timeout(secs(10), self.stay_away(dice)).await);
        }
        let connected_at = now();
        while (max_events > 0 || self.is_checked.get())
            && let Some(event) = stream.next().await
        {
            tracing::debug!(
                "{} on {}: {} {:.200}",
                self.name,
                front.name,
                event.kind,
                event.data.to_string()
            );
            self.state.borrow_mut().connected_at = Some(connected_at);
            self.check_expiry(&front.name, connected_at, &event);
            self.receive(event);
            max_events = max_events.saturating_sub(1);
        }
        self.state.borrow_mut().connected_at = None;
    }

    fn receive(&self, Event { kind, id, data }: Event) {
        let (mut state, world, name) = (self.state.borrow_mut(), &self.world, &self.name);
        let Some((_, previous_at)) = state.position.replace((id.expect("every event has an id"), now())) else {
            state.complete_since = now();
            return assert_eq!(kind, "position", "the first event of {name}");
        };
        if kind == "gap" {
            note(format_args!("{name} gets a gap: {data}"));
            let since = state.complete_since.min(previous_at).saturating_sub(POSITION_LAG);
            assert!(
                world.availability.held(&Exception::LostFeed, since, now()),
                "{name} gets a gap, but all nodes have their feeds"
            );
            (state.complete_since, state.changes) = (now(), BTreeMap::new());
        } else if kind == "change" {
            let key = data["key"].as_str().unwrap();
            let change = Change {
                version: data["version"].as_str().unwrap().to_owned(),
                value: world.id_of(key, &data["value"]),
                is_conflated: data["conflated"] == true,
            };
            assert!(
                key.starts_with(self.prefix) && data["deleted"] == change.value.is_none(),
                "{name} gets {data}"
            );
            if let Some(id) = change.value.filter(|_| data["value"].is_string()) {
                world.history.of(key).announced.entry(id).or_insert(now());
            }
            let changes = state.changes.entry(key.to_owned()).or_default();
            let last = changes.last();
            assert!(
                last.is_none_or(|last| last.version <= change.version),
                "{name} goes back in {key}: {change:?} after {last:?}"
            );
            changes.push(change);
        }
    }

    fn check_expiry(&self, front: &str, connected_at: Duration, event: &Event) {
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
            let since = earliest.saturating_sub(CATCH_UP_TIME);
            let is_promised = connected_at < since && self.world.availability.is_promised(front, since, now());
            let is_late = is_promised && now() > latest.saturating_add(EXPIRY_WITHIN);
            assert!(
                earliest <= now() && !is_late,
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
        let since = state.complete_since;
        let Some(changes) = state.changes.get(key) else {
            // Without an event, a scan at that time must have found the same value.
            let mut entries = history.with_expiries();
            entries.push(entry(since, since, Op::Read(stored)));
            let verdict = linearizability::check(&entries).map(drop);
            return verdict.map_err(|_| format!("{key} has changed to {stored:?} since {since:.3?}, without an event"));
        };
        for (&id, version) in &history.versions {
            let next = changes.iter().find(|change| change.version >= *version);
            let is_reported = next.is_some_and(|next| next.value == Some(id) || next.is_conflated);
            if !is_reported && history.sent_at(id).is_some_and(|sent| sent > since) {
                return Err(format!("the value {id} of {key} was skipped without a mark: {next:?}"));
            }
        }
        let last = changes.last().unwrap();
        (last.value == stored)
            .then_some(())
            .ok_or_else(|| format!("{key} is {stored:?}, but its last event is {last:?}"))
    }
}
