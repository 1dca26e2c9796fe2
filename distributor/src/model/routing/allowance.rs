//! How much work an expression may do while an event is routed.
//!
//! Routing runs in a write transaction, for up to hundreds of rules and subscriptions, so each of them gets far less than the
//! limit of an expression. The allowance depends on the event alone: what one expression uses is not taken from another.

use std::cell::Cell;

use expr::{Evaluated, Values};

use super::diagnostics::Diagnostics;
use crate::model::events::event::Inputs;

/// Units of [`Evaluated::work`] for any event: some hundred comparisons.
const UNITS_PER_EVENT: usize = 32 * 1024;
/// Further units for each byte of the payload: enough to convert all of it to text, or for some twenty passes over it.
const UNITS_PER_BYTE: usize = 64;
/// A template has many expressions, and copies what they yield.
const TEMPLATE_FACTOR: usize = 8;

/// The allowance of one condition or template. It lives as long as the transaction.
#[derive(Debug)]
pub(crate) struct Allowance {
    /// The expression's field, for warnings.
    field: &'static str,
    /// What a failure leads to, for warnings.
    consequence: &'static str,
    factor: usize,
    is_exceeded: Cell<bool>,
}

impl Allowance {
    pub(crate) fn of_condition() -> Self {
        Self { field: "when", consequence: "an event did not match", factor: 1, is_exceeded: Cell::new(false) }
    }

    pub(crate) fn of_filter() -> Self {
        Self { field: "filter", ..Self::of_condition() }
    }

    pub(crate) fn of_template() -> Self {
        Self {
            field: "template",
            consequence: "a payload stayed as it was",
            factor: TEMPLATE_FACTOR,
            is_exceeded: Cell::new(false),
        }
    }

    /// Calls `evaluate` with the units for this event, and returns its value. Once it has exceeded them, it is not called again.
    pub(crate) fn evaluate<T>(
        &self,
        inputs: &Inputs,
        diagnostics: &mut Diagnostics,
        evaluate: impl FnOnce(&Values, usize) -> Evaluated<T>,
    ) -> Option<T> {
        if self.is_exceeded.get() {
            return None;
        }
        let Self { field, consequence, .. } = self;
        let units = self.factor * (UNITS_PER_EVENT + UNITS_PER_BYTE * inputs.payload_len());
        let evaluated = evaluate(inputs.values(diagnostics), units);
        if evaluated.result.is_err() && evaluated.work >= units {
            self.is_exceeded.set(true);
            diagnostics.add_final(format!(
                "{field} needs more work than is allowed for one event, so {consequence}, and it was skipped for the \
                 events that were processed together with that one; simplify it"
            ));
            return None;
        }
        diagnostics.value_of(field, evaluated, consequence)
    }
}

#[cfg(test)]
mod tests {
    use expr::{Condition, Template};
    use serde_json::json;

    use super::*;

    fn holds(when: &str, allowance: &Allowance, payload: &str) -> (Option<bool>, Diagnostics) {
        let (condition, mut diagnostics) = (Condition::stored(when), Diagnostics::default());
        let inputs = Inputs::new(Some("invoice"), Some(clock::Timestamp::EPOCH), payload);
        let evaluate = |values: &Values, units| condition.evaluate_within(values, units);
        (allowance.evaluate(&inputs, &mut diagnostics, evaluate), diagnostics)
    }

    #[test]
    fn ordinary_expressions_fit_for_small_and_large_payloads() {
        let alternatives: Vec<String> = (0..50).map(|n| format!("data.city == 'city {n}'")).collect();
        let cities: Vec<String> = (0..200).map(|n| format!("city {n}")).collect();
        for count in [1, 100, 5_000] {
            let items = vec![json!({ "sku": "A-1042", "price": 12.5, "count": 2 }); count];
            let payload = json!({ "city": "city 49", "items": items }).to_string();
            for when in [
                &alternatives.join(" or "),
                &format!("data.city in {cities:?}"),
                "data.items|selectattr('price', 'gt', 10)|map(attribute='count')|sum > 1",
                "data.items|sort(attribute='price')|length > 0",
                "'a-1042' in data.items|map(attribute='sku')|map('lower')|list",
                "'A-1042' in data|string",
            ] {
                let (holds, diagnostics) = holds(when, &Allowance::of_condition(), &payload);
                assert_eq!(holds, Some(true), "{count} items, {when:.60}: {diagnostics:?}");
            }
            let template = Template::stored(&(&json!({ "all": "${data}", "text": "items: ${data.items}" })).into());
            let (inputs, mut diagnostics) = (Inputs::new(None, None, &payload), Diagnostics::default());
            let render = |values: &Values, units| template.render_within(values, units);
            let rendered = Allowance::of_template().evaluate(&inputs, &mut diagnostics, render);
            assert!(rendered.is_some(), "{count} items: {diagnostics:?}");
        }
    }

    #[test]
    fn only_exceeding_the_allowance_stops_later_evaluations() {
        let (when, allowance) = ("range(data)|list|length > 0", Allowance::of_condition());
        assert_eq!(holds(when, &allowance, "\"many\"").0, None);
        assert_eq!(holds(when, &allowance, "1").0, Some(true));
        let (result, diagnostics) = holds(when, &allowance, "20000");
        assert_eq!(result, None);
        assert!(diagnostics.warnings()[0].contains("more work than is allowed"));
        assert_eq!(holds(when, &allowance, "1").0, None);
    }
}
