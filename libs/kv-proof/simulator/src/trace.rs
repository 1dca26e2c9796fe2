//! Records every event of a world as a line of text, to help find out why a seed fails.

use std::fmt::Write;

use register::state::State;
use register::{Ballot, Reply, display};

use crate::event::{Message, SimEvent};
use crate::ring::Under;
use crate::time::EPOCH_MS;
use crate::world::World;

impl World<'_> {
    /// Records an event that is about to happen.
    pub(crate) fn trace_event(&mut self, what: &SimEvent) {
        let text = match what {
            SimEvent::Arrive(message) => arrive(message),
            SimEvent::Response { to, round, rank, reply, .. } => {
                format!("  to f{} {}: round {round} rank {rank}: {}", to.front, to.machine, reply_text(reply))
            }
            SimEvent::Fail { to, round, rank, delivered } => {
                let what = if *delivered { "no answer" } else { "not delivered" };
                format!("  to f{} {}: round {round} rank {rank}: {what}", to.front, to.machine)
            }
            // Timers without a receiver would only fill the trace.
            SimEvent::Wake { to, .. } if self.arena.machines.get(to.machine).is_none() => return,
            SimEvent::Wake { to, timer } => format!("  to f{} {}: timer {timer}", to.front, to.machine),
            SimEvent::GiveUp { to } if self.arena.machines.get(to.machine).is_none() => return,
            SimEvent::Background { .. } => return,
            other => format!("{other:?}"),
        };
        // Writing to a string cannot fail.
        let _ = writeln!(self.arena.trace, "{:>12} {text}", self.now_us);
    }

    /// Adds a line to the trace, if tracing is on.
    pub(crate) fn trace_line(&mut self, what: std::fmt::Arguments<'_>) {
        if self.traced {
            let _ = writeln!(self.arena.trace, "{:>12} {what}", self.now_us);
        }
    }
}

fn arrive(message: &Message) -> String {
    let copy = if message.is_duplicate { " (again)" } else { "" };
    let words = display::request(&message.request, EPOCH_MS, state);
    format!(
        "n{} k{} from f{} {} round {}: {:?}{copy}",
        message.node,
        message.key,
        message.to.front,
        message.to.machine,
        message.round,
        Under { document: message.document, what: format_args!("{words}") }
    )
}

fn short(ballot: Ballot) -> String {
    display::ballot(ballot, EPOCH_MS)
}

fn state(state: &State) -> String {
    let lineage: Vec<String> = state.lineage.remembered().map(|(ballot, _)| short(ballot)).collect();
    format!(
        "{} v{} f{} [since {}: {}]",
        state.value.as_deref().unwrap_or("∅"),
        short(state.version),
        state.fence,
        short(state.lineage.since),
        lineage.join(" ")
    )
}

fn reply_text(reply: &Reply) -> String {
    match reply {
        Reply::Holds(held) | Reply::Promised(held) => {
            let word = if matches!(reply, Reply::Holds(_)) { "holds" } else { "promised" };
            format!(
                "{word} {} {}, promised {}, floor {}",
                short(held.accepted),
                held.state.as_ref().map(state).unwrap_or_default(),
                short(held.promised),
                short(held.floor)
            )
        }
        Reply::Refused { higher } => format!("refused by {}", short(*higher)),
        other => format!("{other:?}"),
    }
}
