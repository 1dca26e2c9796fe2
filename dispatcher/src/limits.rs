//! Every bound and interval of the dispatcher that is not a setting, in one place.

use std::time::Duration;

/// Open orders kept in memory; about 2 KiB each. The most urgent of each class stay, and sweeps read the others in turns.
pub const MIRROR_ORDERS_MAX: usize = 10_000;

/// Announced or due orders are read until the mirror has this many, so that they take part in the next plan even if it is full.
pub(crate) const MIRROR_ADMITTED_MAX: usize = MIRROR_ORDERS_MAX + 20;

/// While no drone is spare, only one in this many passes over `open:` reads evicted orders again. Their deadlines may have come near.
pub(crate) const EVICTED_EVERY_PASSES: u64 = 10;

/// Orders with a `not_before` in the future whose ids are kept in memory; about 200 bytes each.
pub(crate) const SCHEDULED_MAX: usize = 500_000;

/// Drones kept in memory.
pub(crate) const MIRROR_DRONES_MAX: usize = 10_000;

/// Records per page of the fleet's scan.
pub(crate) const FLEET_PAGE: usize = 1_000;

/// Operations sent in one batch.
pub(crate) const BATCH_OPS_MAX: usize = 500;

/// Shortest time between two sweeps of `open:`, and between two scans of the fleet, in seconds. Both stretch with what they
/// read ([`SWEEP_PER_RECORD_SEC`]), so that they cost a bounded share of the KV's time.
pub(crate) const SWEEP_MIN_SEC: f64 = 0.15;

/// Seconds between two sweeps per record read by the last one: a page of 500 is read every half second.
pub(crate) const SWEEP_PER_RECORD_SEC: f64 = 0.001;

/// A record that was last read longer ago than this is read again by a sweep, in seconds: somebody may have cancelled it.
pub(crate) const REREAD_AFTER_SEC: f64 = 10.0;

/// Most records read again per sweep.
pub(crate) const REREAD_MAX: usize = 50;

/// How old an open entry without a record must be before it counts as left behind, in seconds. Gateways write the entry first.
pub(crate) const ORPHAN_AFTER_SEC: f64 = 60.0;

/// Seconds between two looks at the version of the city.
pub(crate) const ZONES_EVERY_SEC: f64 = 1.0;

/// Seconds between two checks for contradictions between drones and deliveries.
pub(crate) const RECONCILE_EVERY_SEC: f64 = 0.25;

/// How long a contradiction must last before it is repaired, in seconds. An assignment in progress briefly looks like one. If a slow KV
/// makes it take longer, any dispatcher may finish it, and the original second write then finds it done.
pub const RECONCILE_GRACE_SEC: f64 = 0.5;

/// Time to live of an assignment's locks, in seconds. It is short, so that others take over from a killed dispatcher well within 3 s,
/// including [`HOLD_OFF_SEC`] and a round. Expiring too early is safe, because the locks only avoid wasted work.
pub(crate) const LOCK_TTL_SEC: f64 = 1.0;

/// How long an order or drone is skipped after another writer held its lock or a request for its key failed, in seconds.
pub(crate) const HOLD_OFF_SEC: f64 = 0.3;

/// Assignments carried out concurrently. They share requests and commits, and should end within [`LOCK_TTL_SEC`].
pub(crate) const ASSIGN_CONCURRENCY: usize = 100;

/// Fewest assignments that share their requests. Together they take six, and alone three each.
pub(crate) const STAGED_PAIRS_MIN: usize = 3;

/// How often a change of a drone is tried again after losing the race against the simulator.
pub(crate) const CAS_ATTEMPTS: usize = 6;

/// Seconds between two searches for swaps, per order whose drone is flying to the pick-up. A small fleet searches almost at once. With 400
/// such orders a search runs every 0.4 s.
pub(crate) const SWAPS_PER_ORDER_SEC: f64 = 0.001;

/// Most orders that take part in a search for swaps. Those whose drones are farthest away have the most to gain.
pub(crate) const SWAPPABLE_MAX: usize = 100;

/// Seconds until the next search for swaps, per order that the last one took back. A swap costs twice the writes of a first assignment,
/// and must leave the KV's time to those.
pub(crate) const PAUSE_PER_SWAP_SEC: f64 = 0.04;

/// An order fails as out of range once a low battery has ended this many flights to its pickup.
pub const PICKUP_ATTEMPTS_MAX: usize = 8;

/// How long a surplus of active drones must last before any retires, in seconds: bursts come in waves.
pub(crate) const RETIRE_AFTER_SEC: f64 = 5.0;

/// Seconds between two updates of the outlooks of open orders.
pub(crate) const OUTLOOK_EVERY_SEC: f64 = 2.0;

/// Most outlooks written per update. The least recently written come first.
pub(crate) const OUTLOOK_WRITES_MAX: usize = 50;

/// Most waiting orders that are forecast per update, in the policy's order.
pub const OUTLOOK_ORDERS_MAX: usize = 500;

/// An order gets no outlook until it has waited this many seconds, because most are assigned sooner.
pub(crate) const OUTLOOK_AFTER_SEC: f64 = 1.0;

/// An estimated time is not rewritten if it moves by less than this many seconds, or by less than [`OUTLOOK_SLACK_SHARE`] of the time
/// remaining.
pub(crate) const OUTLOOK_SLACK_SEC: f64 = 5.0;

/// See [`OUTLOOK_SLACK_SEC`].
pub(crate) const OUTLOOK_SLACK_SHARE: f64 = 0.25;

/// A reason in which only the number changed is written again after this many seconds.
pub(crate) const OUTLOOK_REWORD_SEC: f64 = 10.0;

/// How often the same warning about the same record is logged, in seconds.
pub(crate) const COMPLAIN_EVERY_SEC: f64 = 60.0;

/// Subjects of recent warnings that are remembered.
pub(crate) const COMPLAINTS_MAX: usize = 1_000;

/// Status messages waiting to be published; beyond, they are dropped and counted.
pub(crate) const OUTBOX_MAX: usize = 5_000;

/// Unacknowledged messages per subscription.
pub(crate) const PREFETCH: u16 = 200;

/// Shortest pause between two rounds, so that a stream of events does not become a stream of rounds.
pub(crate) const ROUND_GAP: Duration = Duration::from_millis(10);

/// The pause grows to this multiple of the round's duration. With ten thousand waiting orders a round takes tens of milliseconds, and each
/// new order is a notification. Rounds then take at most a third of a core from the services that accept orders.
pub(crate) const ROUND_REST: u32 = 2;

/// It grows no further than this, so that a slow KV does not make the dispatcher slower still.
pub(crate) const ROUND_GAP_MAX: Duration = Duration::from_millis(500);

/// Longest tick to which new orders are left while no drone is free. An urgent one may still take another order's drone.
pub(crate) const DEFERRING_TICK_MAX: Duration = Duration::from_millis(250);

/// `/ready` fails when no round has succeeded for this long.
pub(crate) const ROUND_MAX_SILENCE: Duration = Duration::from_secs(10);

/// How often the loops without a natural rhythm report that they are alive.
pub(crate) const BEAT_EVERY: Duration = Duration::from_secs(5);

/// Largest request body taken, in bytes: the server has no calls with a body.
pub(crate) const BODY_MAX_BYTES: usize = 16 * 1024;
