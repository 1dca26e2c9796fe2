//! Runs the linearizability checker, and explains its result.

use linearizability::{Checker, Entry, NEVER, Time, Violation, ViolationKind};

use crate::history::History;
use crate::text::{Text, text};
use crate::trace::{Operation, Verdict, VerdictKind};

/// Operations that one search of the checker may try. Many unknown outcomes make the search exponential.
const CHECKER_BUDGET: u64 = 20_000;

pub(crate) fn verdict(history: &History) -> Verdict {
    let (entries, operations) = (history.entries(), &history.operations);
    if entries.iter().all(|entry| entry.returned == NEVER) {
        return Verdict {
            kind: VerdictKind::Undecided,
            operation: None,
            text: text!(
                "No verdict: no request has a result, so there is nothing to check.",
                "Nessun verdetto: nessuna richiesta ha un risultato, quindi non c’è nulla da verificare."
            ),
        };
    }
    match Checker::with_budget(CHECKER_BUDGET).check(&entries) {
        Ok(_) => Verdict { kind: VerdictKind::Linearizable, operation: None, text: linearizable(&entries, operations) },
        Err(violation) => wrong_response(&violation, operations).unwrap_or_else(|| Verdict {
            kind: VerdictKind::Undecided,
            operation: None,
            text: text!(
                "Undecided: the checker reached its limit. Use fewer requests with an unknown outcome.",
                "Indeciso: il verificatore ha raggiunto il suo limite. Usa meno richieste dall’esito ignoto."
            ),
        }),
    }
}

fn linearizable(entries: &[Entry], operations: &[Operation]) -> Text {
    let text = text!(
        "Linearizable: a single copy could have given all these responses.",
        "Linearizzabile: una singola copia avrebbe potuto dare tutte queste risposte."
    );
    match last_overlap(entries, operations) {
        Some(overlap) => text.join(" ", &overlap),
        None => text,
    }
}

/// Describes the last two completed requests that were in progress on one key at the same time. A request begins with its first attempt.
fn last_overlap(entries: &[Entry], operations: &[Operation]) -> Option<Text> {
    let completed = || entries.iter().rev().filter(|entry| entry.returned != NEVER);
    let first_attempt = |entry: &Entry| operations.iter().find(|attempt| attempt.called as Time == entry.called);
    completed().find_map(|second| {
        let first = completed()
            .find(|first| first.key == second.key && first.called < second.called && second.called < first.returned)?;
        let attempt = first_attempt(first)?;
        let is_retried = attempt.returned.is_none_or(|step| step as Time != first.returned);
        let (first, called, second) = (quoted(attempt), attempt.called, quoted(first_attempt(second)?));
        Some(if is_retried {
            text!(
                "{second} began before {first}, first sent at step {called}, had a result. A retry is part of the same request, so their timing alone does not fix their order.",
                "{second} è iniziata prima che {first}, inviata per la prima volta al passo {called}, avesse un risultato. Un nuovo tentativo fa parte della stessa richiesta, quindi i tempi da soli non ne fissano l’ordine."
            )
        } else {
            text!(
                "{second} began before {first} returned, so their timing alone does not fix their order.",
                "{second} è iniziata prima della risposta a {first}, quindi i tempi da soli non ne fissano l’ordine."
            )
        })
    })
}

fn wrong_response(violation: &Violation, operations: &[Operation]) -> Option<Verdict> {
    let stuck = violation.stuck.first().filter(|_| violation.kind == ViolationKind::NotLinearizable)?;
    let Entry { called, returned, .. } = violation.history[*stuck];
    let index = returned_at(operations, returned)?;
    let (request, response) = (quoted(&operations[index]), operations[index].response.as_ref()?);
    let mut text = text!(
        "Not linearizable: no order of the requests explains why {request}, first sent at step {called}, returns “{response}” at step {returned}.",
        "Non linearizzabile: nessun ordine delle richieste spiega perché {request}, inviata per la prima volta al passo {called}, restituisca “{response}” al passo {returned}."
    );
    let responses = violation.history.iter().map(|entry| entry.returned);
    if let Some(step) = responses.filter(|step| *step < returned).max() {
        let previous = &operations[returned_at(operations, step)?];
        let (request, response) = (quoted(previous), previous.response.as_ref()?);
        let context = text!(
            "{request} had already returned “{response}” at step {step}.",
            "{request} aveva già restituito “{response}” al passo {step}."
        );
        text = text.join(" ", &context);
    }
    Some(Verdict { kind: VerdictKind::Violation, operation: Some(index), text })
}

/// The index of the operation that got its response at this step.
fn returned_at(operations: &[Operation], step: Time) -> Option<usize> {
    operations.iter().position(|operation| operation.returned.is_some_and(|returned| returned as Time == step))
}

fn quoted(operation: &Operation) -> String {
    format!("“{} {}”", operation.client, operation.request)
}
