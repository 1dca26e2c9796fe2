//! Checks a trace against a challenge's goals and allowed moves.

use crate::script::{Goal, MOVES, Task, key_name};
use crate::text::text;
use crate::trace::{Assessment, Condition, Operation, Step, Trace, VerdictKind};

/// These need no `allow`, so that every request can end.
const FREE_MOVES: [&str; 3] = ["deliver", "timeout", "deadline"];

/// The verb of a step's command: its first word, or the one after a client's name.
fn move_of(command: &str) -> &str {
    command
        .split(' ')
        .find(|word| MOVES.contains(word))
        .unwrap_or("deliver")
}

fn limit(task: &Task, verb: &str) -> Option<usize> {
    let default = (!FREE_MOVES.contains(&verb)).then_some(0);
    task.allowed.get(verb).copied().unwrap_or(default)
}

/// Offers no move during the setup, and afterwards only those that are still allowed.
pub(crate) fn restrict_choices(task: &Task, steps: &mut [Step], start_step: usize) {
    let mut left: Vec<_> = MOVES
        .iter()
        .filter_map(|verb| Some((*verb, limit(task, verb)?)))
        .collect();
    for (number, step) in steps.iter_mut().enumerate() {
        let used = left.iter_mut().find(|(verb, _)| *verb == move_of(&step.command));
        if let Some((_, count)) = used.filter(|_| number > start_step) {
            *count = count.saturating_sub(1);
        }
        step.choices
            .retain(|choice| number >= start_step && !left.contains(&(move_of(choice), 0)));
        for wait in &mut step.waiting {
            wait.moves.retain(|choice| step.choices.contains(choice));
        }
    }
}

pub(crate) fn assess(task: &Task, trace: &Trace, start_step: usize) -> Option<Assessment> {
    let name = task.name.clone()?;
    let mut previous = None;
    let mut conditions: Vec<_> = task
        .goals
        .iter()
        .map(|goal| check_goal(goal, trace, &mut previous))
        .collect();
    for verb in MOVES {
        let used = trace.steps[start_step + 1..]
            .iter()
            .filter(|step| move_of(&step.command) == *verb)
            .count();
        if let Some(limit) = limit(task, verb).filter(|limit| used > 0 || *limit > 0) {
            let text = text!(
                "Moves “{verb}”: {used} used, {limit} allowed.",
                "Mosse “{verb}”: usate {used}, consentite {limit}."
            );
            conditions.push(Condition {
                met: used <= limit,
                text,
            });
        }
    }
    conditions.extend(trace.stopped.iter().map(|error| Condition {
        met: false,
        text: text!(
            "Every line must run ({error}).",
            "Ogni riga deve essere eseguibile ({error})."
        ),
    }));
    Some(Assessment {
        name,
        solved: conditions.iter().all(|condition| condition.met),
        conditions,
        allowed: MOVES
            .iter()
            .copied()
            .filter(|verb| limit(task, verb) != Some(0))
            .collect(),
        start_step,
        start_line: task.start_line,
    })
}

/// `previous` is the step of the response that met the goal before. The earliest such response leaves the most room for the next goal.
fn check_goal(goal: &Goal, trace: &Trace, previous: &mut Option<usize>) -> Condition {
    let (met, mut text, found) = match goal {
        Goal::Violation => (
            trace.verdict.kind == VerdictKind::Violation,
            text!(
                "The responses must not be linearizable.",
                "Le risposte non devono essere linearizzabili."
            ),
            None,
        ),
        Goal::Holds { node, key, value } => {
            let key = key_name(key);
            let mut records = trace
                .steps
                .last()
                .into_iter()
                .flat_map(|step| &step.nodes[node.0].records);
            let found = records
                .find(|record| record.key == key)
                .and_then(|record| record.value.as_deref())
                .unwrap_or("none");
            (
                found == value.to_string(),
                text!(
                    "At the end, {node} must hold {key}={value}.",
                    "Alla fine {node} deve avere {key}={value}."
                ),
                Some(text!("It holds {key}={found}.", "Ha {key}={found}.")),
            )
        }
        Goal::Returns {
            follows,
            request,
            response,
        } => {
            let after = if *follows { *previous } else { Some(0) };
            let is_candidate = |operation: &&Operation| {
                let with_client = format!("{} {}", operation.client, operation.request);
                [&operation.request, &with_client].contains(&request)
                    && after.is_some_and(|step| operation.called > step)
            };
            let responses = trace
                .operations
                .iter()
                .filter(is_candidate)
                .filter_map(|operation| operation.returned.zip(operation.response.as_deref()));
            let matching = responses
                .clone()
                .filter(|(_, found)| found.split(',').next() == Some(response));
            *previous = matching.map(|(step, _)| step).min();
            let text = if *follows {
                text!(
                    "After that response, “{request}” must start, and return “{response}”.",
                    "Dopo quella risposta, “{request}” deve iniziare e restituire “{response}”."
                )
            } else {
                text!(
                    "“{request}” must return “{response}”.",
                    "“{request}” deve restituire “{response}”."
                )
            };
            let last = responses.max().map(|(step, found)| {
                text!(
                    "It returned “{found}” at step {step}.",
                    "Ha restituito “{found}” al passo {step}."
                )
            });
            (previous.is_some(), text, last)
        }
    };
    if let Some(found) = found.filter(|_| !met) {
        text = text.join(" ", &found);
    }
    Condition { met, text }
}
