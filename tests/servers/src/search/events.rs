//! Checks the events of one watcher: their order, and that nothing is missing, late or marked without a cause.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use linearizability::{Op, Value};
use register::state::LINEAGE_KEEP_MS;
use virtual_time::kernel::START;
use virtual_time::{ms, note, now, secs};

use super::exceptions::{Exception, Period, Scope};
use super::history::entry;
use super::world::{BRIEF, EXPIRING, HOT, World};
use crate::client::Event;

/// The time in which a stream of a healthy cluster delivers its backlog.
pub const CATCH_UP_TIME: Duration = secs(4);
const EXPIRY_WITHIN: Duration = secs(1);
/// The time without faults after which a stream's position is past all earlier holes.
const HOLES_END_WITHIN: Duration = secs(8);
/// A stream waits up to 5 s for feeds that cannot be read.
const STUCK_AFTER: Duration = secs(7);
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

pub struct Connection {
    pub front: String,
    pub opened: Duration,
    pub is_resumed: bool,
    /// When the client began to read.
    pub read_since: Duration,
    /// The time of its position then.
    pub position_at: Duration,
}

impl Connection {
    /// The earliest time at which the server can have made an event that arrives now.
    fn made_since(&self) -> Duration {
        let is_current = self.read_since + CATCH_UP_TIME < now();
        if is_current { now() - CATCH_UP_TIME } else { self.opened }
    }
}

pub struct Events {
    world: Rc<World>,
    pub name: String,
    pub prefix: &'static str,
    /// The last event's id.
    pub position: Option<String>,
    /// No feed that was lost before this time matters to the position.
    pub current_at: Duration,
    /// The nodes that were down when it began or had a gap. The position has no cursor for them, as if their feeds were lost.
    unread: BTreeSet<String>,
    /// When an event last showed that the stream works through a backlog.
    busy_at: Duration,
    /// The times whose changes it may have missed: before its first event, and in each gap. A client would scan at the end of each.
    blind: Vec<Period>,
    changes: BTreeMap<String, Vec<Change>>,
}

impl Events {
    pub fn new(world: &Rc<World>, prefix: &'static str) -> Self {
        Self {
            world: Rc::clone(world),
            name: format!("watcher {} of {prefix:?}", world.new_id()),
            prefix,
            position: None,
            current_at: Duration::ZERO,
            unread: BTreeSet::new(),
            busy_at: Duration::ZERO,
            blind: Vec::new(),
            changes: BTreeMap::new(),
        }
    }

    pub fn receive(&mut self, connection: &Connection, Event { kind, id, data }: Event) {
        let (world, name) = (&self.world, &self.name);
        if self.position.replace(id.expect("every event has an id")).is_none() {
            self.blind.push(Duration::ZERO..=now());
            (self.current_at, self.unread) = (connection.opened, self.down_nodes(connection));
            return assert_eq!(kind, "position", "the first event of {name}");
        }
        let calm = now().saturating_sub(HOLES_END_WITHIN)..=now();
        if connection.read_since < *calm.start() && !world.has_outage(&calm) {
            self.current_at = self.current_at.max(*calm.start());
            self.unread.clear();
        }
        let since = self.current_at;
        assert!(
            world.judge("a watch's event is no gap", kind != "gap", self.why_gap(connection, since)),
            "{name} gets a gap, but enough nodes have had their feeds since {since:.3?}: {data}"
        );
        if kind == "gap" {
            note(format_args!("{name} gets a gap: {data}"));
            self.blind.push(since..=now());
            (self.current_at, self.unread) = (since.max(connection.made_since()), self.down_nodes(connection));
        } else if kind == "change" {
            self.receive_change(connection, &data);
        }
    }

    fn receive_change(&mut self, connection: &Connection, data: &serde_json::Value) {
        let (world, name, key) = (&self.world, &self.name, data["key"].as_str().unwrap());
        let change = Change {
            version: data["version"].as_str().unwrap().to_owned(),
            value: world.id_of(key, &data["value"]),
            is_conflated: data["conflated"] == true,
            blind: self.blind.len(),
            opened: connection.opened,
        };
        assert!(key.starts_with(self.prefix) && data["deleted"] == change.value.is_none(), "{name} gets {data}");
        if let Some(id) = change.value.filter(|_| data["value"].is_string()) {
            world.history.of(key).announced.entry(id).or_insert(now());
        }
        if change.value.is_none() {
            self.check_expiry(connection, key);
        }
        if change.made() + WRITE_TIME < now() || !(key.starts_with(HOT) || key.starts_with(EXPIRING)) {
            self.busy_at = now();
        }
        let began = *self.blind[0].end();
        let changes = self.changes.entry(key.to_owned()).or_default();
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
        // A resumed stream reports a collected delete with a new tombstone. Its position may also have one bound for all the versions
        // that any earlier outage left undecided.
        let is_in_doubt = connection.is_resumed && (change.value.is_none() || world.has_outage(&(began..=now())));
        let is_first = last.is_none_or(|last| last.opened < connection.opened);
        // Its lineage may name a change that was in progress when the stream began.
        let is_early = change.made() < connection.opened + WRITE_TIME + ms(LINEAGE_KEEP_MS);
        let exception = if is_first && (is_in_doubt || is_early) {
            Some("the key's first event after connecting")
        } else if world.has_outage(&(since..=now())) {
            Some("a fault since the key's previous event")
        } else {
            // A plain write has replaced it, so not even its own kvfront can tell whether it lies in between.
            let is_undecided = world.responses.has_unknown_change(key, &(since..=change.made() + WRITE_TIME));
            is_undecided.then_some("a change of the key has an unknown outcome")
        };
        assert!(
            world.judge("a change is not conflated", !change.is_conflated, exception),
            "{name} gets {key} conflated without a cause: {change:?} after {last:?}"
        );
        changes.push(change);
    }

    /// The nodes that the kvfront may have been unable to read when it made the current event.
    fn down_nodes(&self, connection: &Connection) -> BTreeSet<String> {
        let (world, period) = (&self.world, connection.made_since()..=now());
        world.exceptions.unusable_nodes(&connection.front, &world.scope(None), &period)
    }

    /// What allows a gap after a position from this time.
    fn why_gap(&self, connection: &Connection, since: Duration) -> Option<&'static str> {
        let (world, period) = (&self.world, since..=now());
        let mut lost = BTreeSet::from_iter(world.exceptions.during(&period, |exception| match exception {
            Exception::LostFeed(node) => Some(node.clone()),
            _ => None,
        }));
        lost.extend(self.unread.iter().cloned());
        let changes = world.exceptions.ring_changes(&period);
        let quorums = changes.iter().flatten().map(Scope::quorum);
        let quorum = quorums.fold(world.scope(None).quorum(), usize::min);
        // A position does not say which zones an earlier ring had, so across a ring change every node counts.
        let mut scope = world.scope(None);
        scope.zones.retain(|_, _| changes.is_empty());
        let lacks_quorum = scope.weight(lost.union(&self.down_nodes(connection))) >= quorum;
        if changes.len() > 1 {
            Some("two ring changes")
        } else if scope.weight(&lost) >= quorum {
            Some("a quorum of feeds is lost")
        } else if changes.len() == 1 && lacks_quorum {
            Some("a ring change, and a quorum is down")
        } else if lost.is_empty() {
            None
        } else if lacks_quorum {
            Some("a feed is lost, and other nodes are down")
        } else {
            let may_be_undecided = connection.is_resumed && world.responses.has_unknown_delete.get();
            may_be_undecided.then_some("a feed is lost, and a delete is unknown")
        }
    }

    fn check_expiry(&self, connection: &Connection, key: &str) {
        let changes = self.changes.get(key);
        let is_new = changes.is_some_and(|changes| changes.iter().all(|change| change.value.is_some()));
        // Otherwise it is a repetition, or a read has committed a tombstone before the put.
        if is_new && let Some(&(earliest, latest)) = self.world.history.of(key).expiries.values().next() {
            let (world, period) = (&self.world, earliest.saturating_sub(CATCH_UP_TIME)..=now());
            let exception = if connection.read_since >= *period.start() {
                Some("the stream is new")
            } else if key.starts_with(BRIEF) {
                Some("many keys expire at once")
            } else {
                let has_quorum = world.exceptions.has_quorum(&connection.front, &world.scope(None), &period);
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

    /// A stream whose kvfront has a quorum owes no old value for long, even while a node is down. A later resume would hide that.
    pub fn check_progress(&self, connection: &Connection) {
        let (world, since) = (&self.world, now().saturating_sub(STUCK_AFTER));
        let is_idle = connection.read_since.max(self.busy_at) < since && !self.blind.is_empty();
        // A power cut closes no connection.
        let may_be_dead = world.is_stalled(&connection.front, &(connection.opened..=now()));
        if is_idle
            && !may_be_dead
            && world.exceptions.has_quorum(&connection.front, &world.scope(None), &(since..=now()))
        {
            let keys = world.history.keys(self.prefix);
            if let Err(error) = keys.iter().try_for_each(|key| self.has_values(key, since)) {
                panic!("{} is stuck on {}: {error}", self.name, connection.front);
            }
        }
    }

    /// Whether it has the values that responses had shown by this time.
    fn has_values(&self, key: &str, until: Duration) -> Result<(), String> {
        let history = self.world.history.of(key);
        let changes = self.changes.get(key).map_or(&[][..], Vec::as_slice);
        for (&id, (version, shown)) in &history.versions {
            let next = changes.iter().find(|change| change.version >= *version);
            let is_reported = next.is_some_and(|next| next.value == Some(id) || next.is_conflated);
            let was_blind = |sent| self.blind.iter().any(|blind| sent <= *blind.end() && blind.start() <= shown);
            if !is_reported && *shown <= until && history.sent_at(id).is_some_and(|sent| !was_blind(sent)) {
                return Err(format!("the value {id} of {key} was skipped without a mark: {next:?}"));
            }
        }
        Ok(())
    }

    /// Compares the events with a key that is at rest.
    pub fn has_all_changes(&self, key: &str, stored: Value) -> Result<(), String> {
        self.has_values(key, now())?;
        let since = *self.blind.last().unwrap().end();
        let last = self.changes.get(key).and_then(|changes| changes.last());
        let Some(last) = last.filter(|last| last.blind == self.blind.len()) else {
            // Without an event, a scan at that time must have found the same value.
            let mut entries = self.world.history.of(key).with_expiries();
            entries.push(entry(since, since, Op::Read(stored)));
            let verdict = linearizability::check(&entries).map(drop);
            return verdict.map_err(|_| format!("{key} has changed to {stored:?} since {since:.3?}, without an event"));
        };
        (last.value == stored)
            .then_some(())
            .ok_or_else(|| format!("{key} is {stored:?}, but its last event is {last:?}"))
    }
}
