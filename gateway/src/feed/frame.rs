//! Writes events as text: Server-Sent Events (WHATWG HTML, §9.2).

use bytes::Bytes;
use kv_api::RawValue;
use serde::{Deserialize, Serialize};
use service::auth::belongs_to;
use text::event_stream::Event;

use super::mirror::{Changes, Mirror};

/// A comment, which clients ignore.
pub(super) const KEEP_ALIVE: Bytes = Bytes::from_static(b": alive\n\n");

/// How long a browser waits before it reconnects, in milliseconds.
const RETRY_MS: u32 = 1_000;

#[derive(Serialize)]
struct ChangesEvent<'a, T> {
    at: f64,
    items: &'a [T],
}

#[derive(Serialize)]
struct SnapshotEvent<D, O, C> {
    at: f64,
    drones: D,
    deliveries: O,
    cluster: C,
}

/// Writes the events for `changes`; `None` when there are no changes. Only the last event has the frame's own
/// `id`. The others have the id of the frame `before`. So a client that is cut off between them gets the
/// whole frame again, which does no harm: applying a change twice has the same result.
pub(super) fn changes(changes: &Changes, at: f64, before: &str, id: &str) -> Option<Bytes> {
    let mut events = Vec::new();
    if !changes.drones.is_empty() {
        let items = &changes.drones;
        events.push(("drones", json(&ChangesEvent { at, items })));
    }
    if !changes.deliveries.is_empty() {
        let items = &changes.deliveries;
        events.push(("deliveries", json(&ChangesEvent { at, items })));
    }
    if let Some(cluster) = &changes.cluster {
        events.push(("cluster", json(cluster)));
    }
    let (last, others) = events.split_last()?;
    let mut out = Vec::new();
    for (kind, data) in others {
        event(&mut out, kind, data, before);
    }
    event(&mut out, last.0, &last.1, id);
    // The ring counts lengths, and the buffer may have twice that capacity.
    Some(Bytes::copy_from_slice(&out))
}

/// The event with all drones, deliveries and the cluster's state.
pub(super) fn snapshot(mirror: &Mirror, at: f64, id: &str) -> Bytes {
    let mut out = format!("retry: {RETRY_MS}\n").into_bytes();
    let body =
        SnapshotEvent { at, drones: mirror.drones(), deliveries: mirror.deliveries(), cluster: mirror.cluster() };
    event(&mut out, "snapshot", &json(&body), id);
    Bytes::from(out)
}

/// The orders in an event of either kind.
#[derive(Deserialize)]
struct Orders<'a> {
    at: f64,
    #[serde(borrow, alias = "deliveries")]
    items: Vec<&'a RawValue>,
}

/// A frame without the fleet, the cluster, and the orders of other tenants.
pub(super) fn of_tenant(frame: &[u8], tenant: &str) -> Bytes {
    let mut out = Vec::new();
    for text in String::from_utf8_lossy(frame).split_terminator("\n\n") {
        let fields = Event::parse(text);
        let (Some(kind), Some(data), Some(id)) = (fields.kind, fields.data, fields.id) else {
            return KEEP_ALIVE;
        };
        let orders = matches!(kind, "snapshot" | "deliveries").then(|| serde_json::from_str(data).ok());
        let Orders { at, mut items } = orders.flatten().unwrap_or(Orders { at: 0.0, items: Vec::new() });
        items.retain(|order| belongs_to(order.get(), tenant));
        if kind == "snapshot" {
            let snapshot = SnapshotEvent { at, drones: [(); 0], deliveries: items, cluster: () };
            event(&mut out, kind, &json(&snapshot), id);
        } else if items.is_empty() {
            // An id without data is not an event, but a client that reconnects resumes from it.
            out.extend_from_slice(format!("id: {id}\n\n").as_bytes());
        } else {
            event(&mut out, kind, &json(&ChangesEvent { at, items: &items }), id);
        }
    }
    Bytes::from(out)
}

/// JSON on one line: numbers, strings and stored records without line breaks.
fn json(body: &impl Serialize) -> Vec<u8> {
    // Writing these to memory cannot fail.
    serde_json::to_vec(body).unwrap_or_default()
}

/// The id comes last, so a client that has read it has the data too.
fn event(out: &mut Vec<u8>, kind: &str, data: &[u8], id: &str) {
    out.extend_from_slice(format!("event: {kind}\ndata: ").as_bytes());
    out.extend_from_slice(data);
    out.extend_from_slice(format!("\nid: {id}\n\n").as_bytes());
}
