//! Describes an execution in words, one line per event.

use std::fmt::Write;

use register::message::Held;
use register::{Ballot, Reply, State, display};

use crate::engine::{EPOCH_MS, Engine, Input, StepInput};
use crate::message::{Body, Message, NO_SENDER};
use crate::process::{ENDED, Timer};
use crate::world::{Successors, Transition, World};

const REJECTED: &str = "rejected, for the node has a newer document";

/// Describes the path that starts at the first world.
pub(crate) fn describe(engine: &mut Engine<'_>, first: &World, path: &[Transition]) -> Vec<String> {
    let mut world = *first;
    let mut lines = Vec::new();
    for transition in path {
        let mut line = description(engine, &world, *transition);
        if let Some((slot, input)) = step_of(engine, &world, *transition) {
            let done = reaction(engine, &world, slot, input);
            let _ = write!(line, "{done}");
        }
        let mut next = Successors::default();
        // The last transition is the violation, so no world comes after it.
        let reached = engine.next(&world, &mut next);
        match next.worlds.iter().find(|(other, _)| other == transition) {
            Some((_, after)) => {
                if engine.newest(after.mover) > engine.newest(world.mover) {
                    line.push_str("; the change is completed");
                }
                world = *after;
            }
            None => debug_assert!(reached.is_err(), "what happened once happens again"),
        }
        lines.push(line);
    }
    lines
}

fn description(engine: &mut Engine<'_>, world: &World, transition: Transition) -> String {
    match transition {
        Transition::Call(slot) => {
            let planned = &engine.plan.operations[usize::from(slot)];
            let running = planned.after.iter().filter(|other| world.processes[**other] != ENDED);
            let deadlines = running
                .fold(String::new(), |text, other| format!("{text}{} reaches its deadline; ", name(engine, *other)));
            let called = name(engine, slot.into());
            format!("{deadlines}{called} is called at c{}{}", planned.coordinator + 1, under(engine, planned.document))
        }
        Transition::Begin(slot, Some(node)) => {
            format!("{} begins with what n{node} holds", name(engine, slot.into()))
        }
        Transition::Begin(slot, None) => format!("{} begins", name(engine, slot.into())),
        Transition::Adopts(node, document) => format!("n{node} takes document {document}"),
        Transition::Inspects(node) => {
            format!("the mover looks at n{node}{}", under(engine, engine.newest(world.mover)))
        }
        Transition::Moves(slot, document) => {
            format!("{} goes on{}", name(engine, slot.into()), under(engine, document))
        }
        Transition::Deliver(message) => delivery(engine, world, message, ""),
        Transition::DeliverAndKeep(message) => delivery(engine, world, message, " (a copy of it is still on its way)"),
        Transition::DeliverCopy(message) => {
            delivery(engine, world, message, " (a copy of it; itself is still on its way)")
        }
        Transition::DeliverLosingResponse(message) => delivery(engine, world, message, " (the answer is lost)"),
        Transition::NotDelivered(message) => {
            let message = engine.messages.get(message).clone();
            format!("n{} is down for {} of {}", message.node, body(&message), name(engine, message.from))
        }
        Transition::Fires(slot, timer) => {
            let description = match timer {
                Timer::Deadline => "reaches its deadline",
                Timer::Spare => "has waited for the homes long enough",
                Timer::Phase => "has waited for this round long enough",
                Timer::Pause => "has paused",
            };
            format!("{} {description}", name(engine, slot.into()))
        }
        Transition::ClockJumps(coordinator) => format!("the clock of c{} jumps ahead", coordinator + 1),
    }
}

fn delivery(engine: &mut Engine<'_>, world: &World, number: u32, remark: &str) -> String {
    let message = engine.messages.get(number).clone();
    let from = name(engine, message.from);
    match &message.body {
        Body::Reply(_) | Body::Rejected => format!("{from} hears from n{}: {}", message.node, body(&message)),
        Body::Request(request) => {
            let response = match engine.receiver(world, number) {
                Ok(node) if engine.rejects(node, &message) => REJECTED.to_owned(),
                Ok(node) => reply(&engine.nodes.get(node).decide(request).reply),
                Err(rule) => rule.to_string(),
            };
            let under = under(engine, message.document);
            format!("n{} takes {} of {from}{under}{remark}: {response}", message.node, body(&message))
        }
    }
}

/// Names the document, unless there is only one.
fn under(engine: &Engine<'_>, document: u8) -> String {
    if engine.plan.ring.steps.is_empty() {
        return String::new();
    }
    format!(" under document {document}")
}

/// The process that takes a step in this transition, and the input of the step.
fn step_of(engine: &mut Engine<'_>, world: &World, transition: Transition) -> Option<(usize, Input)> {
    let from = |message: u32| engine.messages.get(message).from;
    match transition {
        Transition::Call(slot) => Some((slot.into(), Input::Call)),
        Transition::Begin(slot, node) => {
            let record = node.map(|node| world.nodes[usize::from(node)]);
            Some((slot.into(), Input::Begin(record)))
        }
        Transition::Moves(slot, document) => Some((slot.into(), Input::Move(document))),
        Transition::Deliver(message) if !engine.messages.get(message).is_request() => {
            Some((from(message), Input::Reply(message)))
        }
        Transition::Deliver(message) | Transition::DeliverAndKeep(message) if engine.plan.prompt_answers => {
            let (from, receiver) = (from(message), engine.receiver(world, message).ok()?);
            let response = engine.decide(receiver, message).response?;
            let is_awaited = engine.awaits(world.processes[from], response);
            is_awaited.then_some((from, Input::Reply(response)))
        }
        Transition::NotDelivered(message) => Some((from(message), Input::NotDelivered(message))),
        Transition::Fires(slot, timer) => Some((slot.into(), Input::Timer(timer))),
        _ => None,
    }
}

fn reaction(engine: &mut Engine<'_>, world: &World, slot: usize, input: Input) -> String {
    let at = engine.coordinator_of(slot);
    let step = engine.step(StepInput {
        slot,
        process: world.processes[slot],
        coordinator: world.coordinators[at],
        jumped: world.jumped(at),
        input,
    });
    let step = engine.taken(step);
    let mut text = String::new();
    let mut requests: Vec<(String, Vec<String>)> = Vec::new();
    for message in &step.sent {
        let message = engine.messages.get(*message);
        let to = format!("n{}", message.node);
        let description = body(message);
        match requests.iter_mut().find(|(other, _)| *other == description) {
            Some((_, nodes)) => nodes.push(to),
            None => requests.push((description, vec![to])),
        }
    }
    for (description, nodes) in requests {
        let _ = write!(text, "; sends {description} to {}", nodes.join(", "));
    }
    if let Some(result) = &step.response {
        let _ = write!(text, "; the client is told: {result}");
    } else if step.process == ENDED {
        text.push_str("; it has ended");
    }
    text
}

fn name(engine: &Engine<'_>, slot: usize) -> String {
    if slot == NO_SENDER {
        return "nobody".to_owned();
    }
    let operations = &engine.plan.operations;
    match operations.get(slot) {
        Some(planned) => format!("#{} ({})", slot + 1, planned.verb),
        None => format!("{:?}", engine.plan.chores[slot - operations.len()].chore),
    }
}

fn body(message: &Message) -> String {
    match &message.body {
        Body::Request(request) => display::request(request, EPOCH_MS, |state| value(state).to_owned()),
        Body::Reply(response) => reply(response),
        Body::Rejected => REJECTED.to_owned(),
    }
}

fn reply(reply: &Reply) -> String {
    match reply {
        Reply::Holds(held) => format!("holds {}", self::held(held)),
        Reply::Promised(held) => format!("promised, holds {}", self::held(held)),
        Reply::Accepted { reserved: true } => "accepted and reserved".to_owned(),
        Reply::Accepted { reserved: false } => "accepted".to_owned(),
        Reply::Refused { higher } => format!("refused for {}", short(*higher)),
        other => format!("{other:?}").to_lowercase(),
    }
}

fn held(held: &Held) -> String {
    let floor = if held.floor.is_zero() { String::new() } else { format!(" (floor {})", short(held.floor)) };
    match &held.state {
        Some(state) => format!("{} = {}{floor}", short(held.accepted), value(state)),
        None => format!("nothing{floor}"),
    }
}

fn value(state: &State) -> &str {
    state.value.as_deref().unwrap_or("∅")
}

fn short(ballot: Ballot) -> String {
    display::ballot(ballot, EPOCH_MS)
}
