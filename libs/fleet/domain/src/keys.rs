//! The names of the keys, locks and queues that the fleet's programs share.

use crate::geo::Point;

/// Key of the zone configuration ([`crate::zones::ZonesConfig`]).
pub const ZONES_CONFIG: &str = "zones_config";

/// Key of the last value of [`ZONES_CONFIG`] that could be used.
pub const ZONES_FALLBACK: &str = "zones_fallback";

/// Key of a checksum of the `NO_FLY_ZONES` that a gateway applied last.
pub const ZONES_SETTING: &str = "zones_setting";

/// Prefix of the chunks of a large city. It sorts after the two keys that refer to chunks, so a backup never reads a reference to
/// chunks that were written behind it.
pub const ZONES_GEOMETRY_PREFIX: &str = "zones_geometry:";

/// Key of the list of all drone ids: the whole fleet, a JSON array of strings.
pub const DRONES_INDEX: &str = "drones_index";

/// Key of the list of the newest delivery ids, a JSON array of strings, oldest first, each at most once.
pub const DELIVERIES_INDEX: &str = "deliveries_index";

/// Maximum number of ids that [`DELIVERIES_INDEX`] keeps: it must never become an ever-growing hot document.
pub const DELIVERIES_INDEX_MAX: usize = 1_000;

/// Key that exists while a dispatcher runs and reaches the KV. It expires a few seconds after the last one has stopped.
pub const DISPATCHER_ALIVE: &str = "dispatcher_alive";

/// Key that exists while the whole fleet is out of service ([`crate::control::OutOfService`]).
pub const FLEET_OUT_OF_SERVICE: &str = "fleet_out_of_service";

/// Key of whether the data belong to a real fleet ([`crate::fleet_kind`]): `"real"` or `"demo"`.
pub const FLEET_KIND: &str = "fleet_kind";

/// Prefix of the stops of single drones. It is outside [`DRONE_PREFIX`], so no drone may write there.
pub const STOP_PREFIX: &str = "out_of_service:";

/// Prefix of the keys that say which stops a drone's recall lifts ([`crate::control::stops::Lift`]). No drone may write there either.
pub const RECALL_PREFIX: &str = "recalled:";

/// Prefix of the record of each dispatcher ([`crate::presence::DispatcherPresence`]). Its host and address follow.
pub const DISPATCHER_PREFIX: &str = "dispatcher:";

/// Key of the counts of the orders that were removed from the KV ([`crate::removed::Removed`]).
pub const REMOVED_DELIVERIES: &str = "stats:deliveries:removed";

/// Key that exists while a backup runs. No order is removed meanwhile: the backup would have both its record and its count. Nor
/// are the chunks of a former city.
pub const BACKUP_RUNNING: &str = "backup:running";

/// Key of the time up to which the distributor has read the orders, in Unix seconds. Gateways keep the later ones.
pub const ORDERS_READ: &str = "distributor:orders_read";

/// Prefix of the delivery records; ids are UUIDv7, so key order is age order.
pub const DELIVERY_PREFIX: &str = "delivery:";

/// Prefix of the entries of open deliveries ([`crate::delivery::OpenEntry`]).
pub const OPEN_PREFIX: &str = "open:";

/// Prefix of the drone records.
pub const DRONE_PREFIX: &str = "drone:";

/// Prefix of the lists of slot holders at a charge point, when several processes fly the fleet.
pub const CHARGER_PREFIX: &str = "charger:";

/// Prefix of the idempotency records.
pub const IDEM_PREFIX: &str = "idem:";

/// Prefix of the keys that find orders by something else than their ids. Each ends with `:` and an id, and its value means nothing.
pub const ORDER_INDEX_PREFIX: &str = "index:";

/// Prefix of the index keys of orders that were placed ahead of their time.
pub const DUE_PREFIX: &str = "index:due:";

/// Key of how far the gateways have checked the index keys. It sorts before them, so a backup has all keys that it counts as checked.
pub const ORDER_INDEX_PROGRESS: &str = "gateway:index_progress";

/// Prefix of all stored alerts ([`crate::alert::Alert`]).
pub const ALERT_PREFIX: &str = "alert:";

/// Prefix of the alerts that are open, or have only just ended.
pub const OPEN_ALERT_PREFIX: &str = "alert:open:";

/// Prefix of the alerts that have ended. They expire.
pub const ENDED_ALERT_PREFIX: &str = "alert:ended:";

/// Name of the lock that a gateway holds while it raises and ends alerts.
pub const ALERTS_LOCK: &str = "alert:lock";

/// Default of `DELIVERY_REQ_QUEUE`: gateway → dispatcher, work queue.
pub const DELIVERY_REQ_QUEUE: &str = "delivery_requests";

/// Default of `DRONE_UPDATES_QUEUE`: drone-sim → dispatcher, work queue.
pub const DRONE_UPDATES_QUEUE: &str = "drone_updates";

/// Default of `DELIVERY_STATUS_QUEUE`: dispatcher and gateways → every subscriber, broadcast.
pub const DELIVERY_STATUS_QUEUE: &str = "delivery_status";

/// Key of the record of the delivery `id` ([`crate::delivery::Delivery`]).
#[must_use]
pub fn delivery(id: &str) -> String {
    format!("{DELIVERY_PREFIX}{id}")
}

/// Key of the entry that exists while the delivery `id` is open: written before the record, removed after its end.
#[must_use]
pub fn open(id: &str) -> String {
    format!("{OPEN_PREFIX}{id}")
}

/// Key of the record of the drone `id` ([`crate::drone::Drone`]).
#[must_use]
pub fn drone(id: &str) -> String {
    format!("{DRONE_PREFIX}{id}")
}

/// Key that exists while the drone `id` is out of service by itself.
#[must_use]
pub fn stop_key(id: &str) -> String {
    format!("{STOP_PREFIX}{id}")
}

/// Key that each recall of the drone `id` writes, and each cancellation of one.
#[must_use]
pub fn recall_key(id: &str) -> String {
    format!("{RECALL_PREFIX}{id}")
}

/// Key of the list of slot holders at the charge point `at`.
#[must_use]
pub fn charger(at: Point) -> String {
    format!("{CHARGER_PREFIX}{},{}", at.lat, at.lon)
}

/// Key of the record for the idempotency key `key`.
#[must_use]
pub fn idem(key: &str) -> String {
    format!("{IDEM_PREFIX}{key}")
}

/// Prefix of the index keys of the orders in `list` whose reference has this hash. The order's id follows.
#[must_use]
pub fn references(hash: &str, list: &str) -> String {
    format!("{ORDER_INDEX_PREFIX}reference:{hash}:{list}:")
}

/// Index key of the order `id`, which is due at `unix_sec`. These keys sort by that time.
#[must_use]
pub fn due(unix_sec: f64, id: &str) -> String {
    format!("{DUE_PREFIX}{:012.0}:{id}", unix_sec.floor())
}

/// The order's id in an index key, `None` for any other key.
#[must_use]
pub fn indexed_id(key: &str) -> Option<&str> {
    key.strip_prefix(ORDER_INDEX_PREFIX)?.rsplit(':').next()
}

/// Key of the alert of this kind about `subject`, while it lasts.
#[must_use]
pub fn open_alert(kind: &str, subject: &str) -> String {
    format!("{OPEN_ALERT_PREFIX}{kind}:{subject}")
}

/// Key of the ended alert `id`.
#[must_use]
pub fn ended_alert(id: &str) -> String {
    format!("{ENDED_ALERT_PREFIX}{id}")
}

/// Name of the lock taken while a delivery is being assigned or cancelled.
#[must_use]
pub fn delivery_lock(id: &str) -> String {
    delivery(id)
}

/// Name of the lock taken while a drone is being given a delivery.
#[must_use]
pub fn drone_lock(id: &str) -> String {
    drone(id)
}

/// The id in the key of a delivery record, `None` for any other key.
#[must_use]
pub fn delivery_id(key: &str) -> Option<&str> {
    key.strip_prefix(DELIVERY_PREFIX)
}

/// The id in the key of an open entry, `None` for any other key.
#[must_use]
pub fn open_id(key: &str) -> Option<&str> {
    key.strip_prefix(OPEN_PREFIX)
}

/// The id in the key of a drone record, `None` for any other key.
#[must_use]
pub fn drone_id(key: &str) -> Option<&str> {
    key.strip_prefix(DRONE_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::Point;

    #[test]
    fn key_formats_are_stable() {
        assert_eq!(super::delivery("x"), "delivery:x");
        assert_eq!(super::open("x"), "open:x");
        assert_eq!(super::drone("drone-1"), "drone:drone-1");
        assert_eq!(super::idem("k"), "idem:k");
        assert_eq!(super::charger(Point::new(41.935, 12.4275)), "charger:41.935,12.4275");
        assert_eq!(super::due(1_800_000_000.9, "x"), "index:due:001800000000:x");
        assert_eq!(super::indexed_id("index:reference:0f:default:x"), Some("x"));
        assert!(super::ORDER_INDEX_PROGRESS < super::ORDER_INDEX_PREFIX);
        assert_eq!(super::open_id("open:x"), Some("x"));
        assert_eq!(super::delivery_id("drone:x"), None);
        assert_eq!(super::drone_id("drone:drone-1"), Some("drone-1"));
    }
}
