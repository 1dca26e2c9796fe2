//! The wire format of watch events: Server-Sent Events (WHATWG HTML, §9.2).

use std::fmt::{Display, Write};

use kv_api::{LockChange, RawValue, Version, WatchChange, WatchGap};
use register::command::LockHolder;
use register::{Ballot, Key, State};

use crate::model::key_space::last_change;

/// The version by which watchers tell states apart. A renewal keeps a lock's own version, and is a change nevertheless.
pub(super) fn version_of(key: &Key, state: &State) -> Ballot {
    if key.is_data() { state.version } else { last_change(state) }
}

/// Adds a change to the text. The kind of key decides the form, so that no stream can carry a lock's token.
pub(crate) fn change(out: &mut String, key: &Key, state: &State, conflated: bool, position: &impl Display) {
    if !key.is_data() {
        let body = LockChange::new(key.name(), LockHolder::of(state).as_ref(), version_of(key, state), conflated);
        return event(out, "change", &body, position);
    }
    // Line breaks would end the event's line; in JSON they only stand between tokens.
    let mut text = state.value.as_deref().unwrap_or("null").to_owned();
    // Few values have any, and searching for one character is much faster than replacing.
    if text.contains('\n') || text.contains('\r') {
        text = text.replace(['\n', '\r'], " ");
    }
    let body = WatchChange {
        key: key.name().to_owned(),
        // Only JSON is ever stored.
        value: RawValue::from_string(text).unwrap_or_else(|_| RawValue::NULL.to_owned()),
        version: Version::from(state.version),
        deleted: state.is_tombstone(),
        conflated,
    };
    event(out, "change", &body, position);
}

/// Adds a notice that continuity is lost.
pub(crate) fn gap(out: &mut String, reason: &str, position: &impl Display) {
    let body = WatchGap { reason: reason.to_owned() };
    event(out, "gap", &body, position);
}

/// Adds a heartbeat with the watcher's position.
pub(crate) fn position(out: &mut String, position: &impl Display) {
    event(out, "position", &serde_json::Map::new(), position);
}

fn event(out: &mut String, kind: &str, body: &impl serde::Serialize, position: &impl Display) {
    let body = serde_json::to_string(body).unwrap_or_default();
    // Writing to a `String` cannot fail.
    let _ = write!(out, "id: {position}\nevent: {kind}\ndata: {body}\n\n");
}
