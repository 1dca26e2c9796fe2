//! Rejects growth before it is sent, if nodes with a full disk or full memory leave no quorum for it.
//!
//! The nodes enforce the same rule. But a write that has been sent ends only at its deadline, with an unknown outcome, and completing one
//! that a minority has accepted uses up the reserves of the others.

use kv_api::{consul, reserved};
use register::Key;
use register::command::{Answer, Command};
use register::paxos::proposer::{Consistency, Outcome};

use super::{Coordinator, retry_of};
use crate::coordinator::driver::Scope;
use crate::model::deadline::Deadline;

impl Coordinator {
    /// Whether the command writes a value, and too few of the key's nodes have space for a longer one.
    pub(super) fn may_lack_space(&self, key: &Key, command: &Command) -> bool {
        let is_full = |node| self.transport.view(node).is_full();
        let is_exempt = |bytes| reserved::is_reserved_record(key.name(), bytes);
        let is_lock =
            matches!(command, Command::WriteIf { new: Some(json), .. } if consul::is_lock_record(key.name(), json));
        let is_stopped_drone = |json| reserved::is_stopped_drone(key.name(), json);
        key.is_data()
            && !is_lock
            && !value_bytes(command).is_none_or(is_exempt)
            && (0..self.transport.len()).any(is_full)
            && !value(command).is_some_and(is_stopped_drone)
            && self.needs_one_of(key, is_full)
    }

    /// Whether the key has no quorum without these nodes.
    fn needs_one_of(&self, key: &Key, is_full: impl Fn(usize) -> bool) -> bool {
        let preference = self.ring.preference(key);
        preference.voters().iter().copied().any(&is_full)
            && !preference.is_quorum(|node| !is_full(node) && self.transport.view(node).may_count())
    }

    /// Reads the key, and gives the reason for rejecting the command unless a quorum has room for replacing that value.
    pub(super) async fn reject_growth(&self, key: &Key, command: &Command, deadline: Deadline) -> Option<String> {
        let retry = retry_of(None, &self.clocks);
        let read = self.running(key.clone(), Command::Get, retry, Consistency::Quorum, None, Scope::AnyDocument);
        let old_bytes = match self.drive(read.ending_by(deadline)).await.outcome {
            Outcome::Answered { answer: Answer::Value { value, .. }, .. } => Some(value.len()),
            Outcome::Answered { .. } => None,
            // The nodes decide, unless even the read has lacked room.
            _ => return self.transport.why_no_room(self.ring.preference(key)),
        };
        let new_bytes = value_bytes(command)?;
        let lacks_room = |node| self.transport.view(node).lacks_room(old_bytes, new_bytes);
        if !self.needs_one_of(key, lacks_room) {
            return None;
        }
        self.transport.describe_shortage(self.ring.preference(key).voters().iter().copied(), lacks_room)
    }
}

/// The length of the value that a command writes to a data key.
pub(super) fn value_bytes(command: &Command) -> Option<usize> {
    match command {
        Command::Increment { .. } => Some(kv_api::MAX_COUNTER_BYTES),
        _ => value(command).map(str::len),
    }
}

/// The JSON that a command writes to a data key, if it is known in advance.
fn value(command: &Command) -> Option<&str> {
    match command {
        Command::Put { value, .. } | Command::Cas { new: value, .. } => Some(value),
        Command::WriteIf { new, .. } => new.as_deref(),
        Command::Increment { .. }
        | Command::Get
        | Command::Inspect
        | Command::Delete { .. }
        | Command::Acquire { .. }
        | Command::Release { .. }
        | Command::Renew { .. } => None,
    }
}
