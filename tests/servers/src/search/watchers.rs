//! Watchers that come and go, and resume on any kvfront.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{interval, sleep, timeout};
use virtual_time::{eventually, ms, now, secs};

use super::availability;
use super::events::{CATCH_UP_TIME, Connection, Events};
use super::plan::Dice;
use super::replicas::Values;
use super::requests;
use super::responses::Kind;
use super::world::{COLD, HOT, World};

pub struct Watcher {
    world: Rc<World>,
    events: RefCell<Events>,
    /// Since when it has been receiving events.
    connected_at: Cell<Option<Duration>>,
    /// While this is set, it stays connected.
    is_checked: Cell<bool>,
    blackouts_left: Cell<usize>,
}

impl Watcher {
    pub fn start(world: &Rc<World>, dice: Dice) -> Rc<Self> {
        let watcher = Rc::new(Self {
            world: Rc::clone(world),
            events: Events::new(world, dice.pick(&["", "", "", COLD, "cold/00", HOT])).into(),
            connected_at: None.into(),
            is_checked: false.into(),
            blackouts_left: dice.below(3).into(),
        });
        tokio::task::spawn_local(Rc::clone(&watcher).run(dice));
        watcher
    }

    async fn run(self: Rc<Self>, dice: Dice) {
        let is_steady = dice.one_in(3);
        loop {
            // A resume would also restart whatever is stuck in the server.
            let max_events =
                if is_steady || dice.one_in(8) { usize::MAX } else { 1 + dice.below(dice.pick(&[3, 50, 1_000])) };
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
        let (front, opened) = (self.world.any_front(dice), now());
        let (name, prefix, after) = {
            let events = self.events.borrow();
            (events.name.clone(), events.prefix, events.position.as_ref().map(|id| format!("&after={id}")))
        };
        let mut until = opened;
        if after.is_some() && !self.is_checked.get() && self.blackouts_left.get() > 0 && dice.one_in(3) {
            self.blackouts_left.update(|left| left - 1);
            requests::black_out(&self.world, dice, &front);
            // It stays for long enough to show whether the stream recovers.
            until = now() + secs(14);
        }
        let mut stream = match front.watch(&format!("/watch?prefix={prefix}{}", after.as_deref().unwrap_or(""))).await {
            Ok(stream) => stream,
            Err(response) => {
                return availability::add(&self.world, &front, &name, "GET /watch", Kind::Range, &response);
            }
        };
        let begin_reading = || Connection {
            front: front.name.clone(),
            opened,
            is_resumed: after.is_some(),
            read_since: now(),
            position_at: self.events.borrow().current_at,
        };
        let (mut connection, mut checks) = (begin_reading(), interval(secs(2)));
        let mut stalls_after = dice.one_in(3).then(|| dice.pick(&[0, 0, 1, 10, 100]));
        while max_events > 0 || now() < until || self.is_checked.get() {
            if stalls_after == Some(0) && !self.is_checked.get() {
                // A client that does not read falls behind those that share its prefix.
                self.connected_at.set(None);
                drop(timeout(secs(10), self.stay_away(dice)).await);
                connection = begin_reading();
            }
            stalls_after = stalls_after.and_then(|events: u32| events.checked_sub(1));
            let check_progress = async {
                loop {
                    checks.tick().await;
                    self.events.borrow().check_progress(&connection);
                }
            };
            let next = tokio::select! {
                biased;
                event = stream.next() => event,
                never = check_progress => never,
            };
            let Some(event) = next else { break };
            tracing::debug!("{name} on {}: {} {:.200}", front.name, event.kind, event.data.to_string());
            self.connected_at.set(Some(connection.read_since));
            self.events.borrow_mut().receive(&connection, event);
            max_events = max_events.saturating_sub(1);
        }
        self.connected_at.set(None);
    }

    /// Compares the events with the keys under `prefix`, which are at rest with these values.
    pub async fn check(&self, prefix: &str, stored: &Values) {
        let (mut keys, began) = (self.world.history.keys(prefix), now());
        keys.retain(|key| key.starts_with(self.events.borrow().prefix));
        self.is_checked.set(true);
        let what = format!("{} catches up", self.events.borrow().name);
        eventually(&what, secs(40), async || {
            let connected_at = self.connected_at.get().ok_or("it is not connected")?;
            if now() < connected_at.max(began) + CATCH_UP_TIME {
                return Err("its streams keep ending".to_owned());
            }
            let events = self.events.borrow();
            keys.iter().try_for_each(|key| events.has_all_changes(key, stored.get(key).copied()))
        })
        .await;
        self.is_checked.set(false);
    }
}
