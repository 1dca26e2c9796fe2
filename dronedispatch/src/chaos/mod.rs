//! `CHAOS=1`: services of the demo can be broken on purpose, and repaired, while it runs.
//!
//! Each service gets a [`switch`] and a [`gate`] in front of its listener. The bus gets a switch too
//! ([`bus`]). The control port ([`control`]) opens on 127.0.0.1 only. Without `CHAOS=1` none of this exists.
//!
//! - *Stop* ends the service like `docker stop`: its port refuses connections. *Start* runs it again with the
//!   data on disk.
//! - *Wipe* deletes the files of a stopped service.
//! - *Pause* holds every byte to and from the service, as if the process were frozen.
//! - *Slow* delays every chunk of bytes by [`gate::SLOW_BY`].
//! - *Isolate* closes the service's connections and lets none through, as without a network. The service
//!   keeps running.
//! - *Join* and *leave* add a [`fourth`] kvstore to the ring and remove it ([`growth`]).
//!
//! Calls of a service to others pass a gate too, and it has its own view of the bus. The crash of a machine
//! cannot be shown, because all services share one process.

pub mod bus;
pub mod control;
pub mod drone;
pub mod fourth;
pub mod gate;
pub mod growth;
pub mod practice;
pub mod switch;

use switch::Action::{self, Isolate, Pause, Slow, Start, Stop, Wipe};

/// Actions for a kvstore.
pub(crate) const STORE_ACTIONS: &[Action] = &[Stop, Start, Pause, Isolate, Slow, Wipe];
/// Actions for kvfronts, gateways, the bus, the dispatcher and the fleet.
pub(crate) const SERVICE_ACTIONS: &[Action] = &[Stop, Start, Pause, Isolate, Slow];
/// Actions for a single drone.
pub(crate) const DRONE_ACTIONS: &[Action] = &[Pause, Start];
