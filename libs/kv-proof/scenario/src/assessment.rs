//! Checks a trace against a challenge's goals and allowed moves.

use crate::script::{Goal, MOVES, Task, key_name};
use crate::text::text;
use crate::trace::{Assessment, Condition, Operation, Trace, VerdictKind};

/// These need no `allow`, so that every request can end.
const FREE_MOVES: [&str; 3] = ["deliver", "timeout", "deadline"];

/// The verb of a step's command: its first word, or the one after a client's name.
fn move_of(command: &str) -> &str {
    command.split(' ').find(|word| MOVES.contains(word)).unwrap_or("deliver")
}

fn limit(task: &Task, verb: &str) -> Option<usize> {
    let default = (!FREE_MOVES.contains(&verb)).then_some(0);
    task.allowed.get(verb).copied().unwrap_or(default)
}

/// The steps at which a `lock` after the setup found its lock held. It has changed nothing, so it does not count as a move.
fn failed_locks(trace: &Trace, start_step: usize) -> Vec<usize> {
    let locks = trace.operations.iter().filter(|operation| {
        let has_failed = operation.response.as_ref().is_some_and(|response| response.starts_with("failed"));
        has_failed && operation.called > start_step && move_of(&operation.request) == "lock"
    });
    locks.filter_map(|operation| operation.returned).collect()
}

/// Offers no move during the setup, and afterwards only those that are still allowed.
pub(crate) fn restrict_choices(task: &Task, trace: &mut Trace, start_step: usize) {
    let failed_locks = failed_locks(trace, start_step);
    let mut left: Vec<_> =
        MOVES.iter().filter_map(|verb| Some((*verb, isize::try_from(limit(task, verb)?).ok()?))).collect();
    for (number, step) in trace.steps.iter_mut().enumerate() {
        for (verb, count) in &mut left {
            *count -= isize::from(number > start_step && *verb == move_of(&step.command));
            *count += isize::from(*verb == "lock" && failed_locks.contains(&number));
        }
        let is_used_up = |choice: &str| left.iter().any(|(verb, count)| *count <= 0 && *verb == move_of(choice));
        step.choices.retain(|choice| number >= start_step && !is_used_up(choice));
        for wait in &mut step.waiting {
            wait.moves.retain(|choice| step.choices.contains(choice));
        }
    }
}

pub(crate) fn assess(task: &Task, trace: &Trace, start_step: usize) -> Option<Assessment> {
    let name = task.name.clone()?;
    let mut previous = None;
    let count = |verb: &str| {
        let moves = trace.steps[start_step + 1..].iter();
        let free = if verb == "lock" { failed_locks(trace, start_step).len() } else { 0 };
        moves.filter(|step| move_of(&step.command) == verb).count() - free
    };
    let is_used_up = |verb: &str| limit(task, verb).is_some_and(|limit| (1..=count(verb)).contains(&limit));
    let mut conditions: Vec<_> =
        task.goals.iter().map(|goal| check_goal(goal, trace, &is_used_up, &mut previous)).collect();
    for verb in MOVES {
        let used = count(verb);
        if let Some(limit) = limit(task, verb).filter(|limit| used > 0 || *limit > 0) {
            let text = text!(
                "Moves “{verb}”: {used} used, {limit} allowed.",
                "Mosse “{verb}”: usate {used}, consentite {limit}."
            );
            conditions.push(Condition { met: used <= limit, text });
        }
    }
    conditions.extend(trace.stopped.iter().map(|error| Condition {
        met: false,
        text: text!("Every line must run ({error}).", "Ogni riga deve essere eseguibile ({error})."),
    }));
    Some(Assessment {
        name,
        solved: conditions.iter().all(|condition| condition.met),
        conditions,
        allowed: MOVES.iter().copied().filter(|verb| limit(task, verb) != Some(0)).collect(),
        start_step,
        start_line: task.start_line,
    })
}

/// `previous` is the step of the response that met the goal before. The earliest such response leaves the most room for the next goal.
fn check_goal(
    goal: &Goal,
    trace: &Trace,
    is_used_up: &dyn Fn(&str) -> bool,
    previous: &mut Option<usize>,
) -> Condition {
    let (met, mut text, found) = match goal {
        Goal::Violation => (
            trace.verdict.kind == VerdictKind::Violation,
            text!("The responses must not be linearizable.", "Le risposte non devono essere linearizzabili."),
            None,
        ),
        Goal::Holds { node, key, value } => {
            let key = key_name(key);
            let mut records = trace.steps.last().into_iter().flat_map(|step| &step.nodes[node.0].records);
            let found =
                records.find(|record| record.key == key).and_then(|record| record.value.as_deref()).unwrap_or("none");
            (
                found == value.to_string(),
                text!("At the end, {node} must hold {key}={value}.", "Alla fine {node} deve avere {key}={value}."),
                Some(text!("It holds {key}={found}.", "Ha {key}={found}.")),
            )
        }
        Goal::Returns { follows, request, response, .. } => {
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
            let matching = responses.clone().filter(|(_, found)| found.split(',').next() == Some(response));
            *previous = matching.map(|(step, _)| step).min();
            let text = if *follows {
                text!(
                    "After that response, “{request}” must start, and return “{response}”.",
                    "Dopo quella risposta, “{request}” deve iniziare e restituire “{response}”."
                )
            } else {
                text!("“{request}” must return “{response}”.", "“{request}” deve restituire “{response}”.")
            };
            let mut last = responses.max().map(|(step, found)| {
                text!("It returned “{found}” at step {step}.", "Ha restituito “{found}” al passo {step}.")
            });
            // The page no longer offers the request, and the student must learn why.
            let verb = move_of(request);
            let mut candidates = trace.operations.iter().filter(is_candidate);
            if is_used_up(verb) && candidates.all(|operation| operation.returned.is_some()) {
                text!("No move “{verb}” is left; undo one.", "Non restano mosse “{verb}”; annullane una.")
                    .append_to(&mut last);
            }
            (previous.is_some(), text, last)
        }
    };
    if let Some(found) = found.filter(|_| !met) {
        text = text.join(" ", &found);
    }
    Condition { met, text }
}
