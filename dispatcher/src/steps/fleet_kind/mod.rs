//! Keeps the demo out of [real data](domain::fleet_kind): deletes simulated drones, fails made-up orders, and switches the rules.
//!
//! A round reads the kind after the drones and orders, and before it advances or assigns any. So however late a simulator or a generator
//! writes, no round acts on that. An order that a simulated drone held is reconciled like that of any drone that is gone.

mod unmarked;

use std::collections::HashSet;

use domain::delivery::{Delivery, REASON_MADE_UP};
use domain::events::DeliveryEvent;
use domain::fleet_kind::{Census, FleetKind, PerKind, Pilot, Simulator};
use domain::keys;
use kv_client::{KvError, op};

use crate::rules::Rules;
use crate::state::State;
use crate::state::orders::Transition;
use crate::state::timer::Timer;
use crate::store::KindSource;

/// Seconds between two reads of the key while no decision depends on it.
const READ_EVERY_SEC: f64 = 1.0;

pub(crate) struct FollowKind {
    rules: PerKind<Rules>,
    simulator: Simulator,
    read_due: Timer,
    /// See [`unmarked`].
    unmarked: HashSet<String>,
}

impl FollowKind {
    pub(crate) fn new(rules: PerKind<Rules>, simulator: Simulator) -> Self {
        Self { rules, simulator, read_due: Timer::default(), unmarked: HashSet::new() }
    }

    /// Returns false if the data have become a demo again. The mirror then lacks the simulated drones, and the round must start over.
    pub(crate) async fn run(&mut self, state: &mut State) -> Result<bool, KvError> {
        let (before, kind) = (state.kind.kind, self.read(state).await?);
        if kind != before {
            self.switch(state, kind).await?;
        }
        if kind == FleetKind::Demo {
            return Ok(kind == before);
        }
        self.fail_made_up_orders(state).await?;
        delete_leftovers(state).await?;
        Ok(true)
    }

    async fn read(&mut self, state: &State) -> Result<FleetKind, KvError> {
        let (known, drones, now) = (state.kind.kind, census(state), state.now());
        let decides_something = match known {
            FleetKind::Demo => drones.has_own,
            FleetKind::Real => !state.kind.leftovers.is_empty() || self.made_up(state).next().is_some(),
        };
        if !decides_something && !self.read_due.is_due(now, READ_EVERY_SEC) {
            return Ok(known);
        }
        let store = KindSource(&*state.parts.store);
        let mut kind = kind_store::stored(&store).await?.kind;
        // The mirror may lag, so it only tells whether the drones are worth reading.
        if kind == FleetKind::Demo && known.with(drones, self.simulator) == FleetKind::Real {
            kind = kind_store::settle(&store, self.simulator, None).await?.kind();
        }
        self.read_due.done(now);
        Ok(kind)
    }

    async fn switch(&mut self, state: &mut State, kind: FleetKind) -> Result<(), KvError> {
        // If the switch fails half-way, the next round must not take the old kind for a recent one.
        self.read_due.force();
        self.unmarked = match kind {
            FleetKind::Real => unmarked::made_up_orders(&*state.parts.store).await?,
            FleetKind::Demo => HashSet::new(),
        };
        tracing::info!(?kind, "the kind of the data has changed");
        state.parts.rules = self.rules.get(kind).clone();
        state.kind.kind = kind;
        state.kind.leftovers.clear();
        state.mirror.drones.retain(|_, stored| !state.kind.sets_aside(&stored.record, &stored.version));
        state.outdated.fleet.force();
        Ok(())
    }

    fn made_up<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a Delivery> {
        let orders = state.mirror.orders.values().map(|order| &order.stored.record);
        orders.filter(|order| order.is_made_up() || self.unmarked.contains(&order.id))
    }

    async fn fail_made_up_orders(&self, state: &mut State) -> Result<(), KvError> {
        let now = state.now();
        let failed = self.made_up(state).filter_map(|order| order.fail(REASON_MADE_UP, now).ok());
        let failures = failed.map(|next| Transition { next, events: vec![DeliveryEvent::DeliveryFailed] }).collect();
        state.change_deliveries(failures).await?;
        // One that could not be written must not get a drone either. The sweep finds it again.
        let remaining: Vec<String> = self.made_up(state).map(|order| order.id.clone()).collect();
        for id in remaining {
            state.mirror.orders.remove(&id);
        }
        Ok(())
    }
}

fn census(state: &State) -> Census {
    let pilot = |is_simulated| if is_simulated { Pilot::Simulator } else { Pilot::Own };
    let valid = state.mirror.drones.values().map(|stored| pilot(stored.record.is_of_simulator()));
    let invalid =
        state.mirror.invalid.iter().map(|(id, drone)| {
            Pilot::of(id, drone.stored.as_ref().and_then(|stored| stored.value.get("self_reporting")))
        });
    valid.chain(invalid).collect()
}

/// With the version, a real drone that takes over the id at this moment keeps its record. The next scan finds what is left.
async fn delete_leftovers(state: &mut State) -> Result<(), KvError> {
    let leftovers = std::mem::take(&mut state.kind.leftovers);
    let deletes = leftovers.iter().map(|(id, version)| op::delete_version(keys::drone(id), version));
    let deleted = state.batch(deletes.collect()).await?.iter().filter(|result| result.is_done()).count();
    if deleted > 0 {
        tracing::info!(drones = deleted, "the data are real, so simulated drones were deleted");
    }
    Ok(())
}
