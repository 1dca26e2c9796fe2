//! Rules that drop, route, prioritise or transform published events.
//!
//! They apply to events of orders, and to submissions that name no destinations. The rule with the highest priority runs
//! first. Where several rules set the same thing, the first one counts.

use api_common::checks::{ITEMS_MAX, check_name};
use api_common::id;
use clock::Timestamp;
use distributor_api::Priority;
use distributor_api::rule::Rule;
use error::{Error, Result};
use expr::Template;

use super::allowance::Allowance;
use super::diagnostics::Diagnostics;
use super::filter::Filter;
use super::rule_input::RuleInput;
use crate::model::destinations::configuration::check_length;
use crate::model::destinations::destination::Subscriber;
use crate::model::destinations::transform::check_template;
use crate::model::events::event::{Event, Inputs, PAYLOAD_MAX};
use crate::model::events::generation::Generation;
use crate::model::messages::distribution::Receiver;
use crate::model::messages::submission::check_label;

/// Most rules of a tenant. All of them are looked at for each event.
pub(crate) const RULES_MAX: usize = 100;

id! {
    /// The id of a rule's row. Users know a rule by its name instead.
    pub(crate) struct RuleId;
}

/// Validates a rule. `registered` are the destinations of its owner.
pub(crate) fn check(rule: &Rule, registered: &[Subscriber]) -> Result<()> {
    check_name("name", &rule.name)?;
    rule.tenant_id.iter().try_for_each(|label| check_label("tenant_id", label))?;
    check_length("description", &rule.description)?;
    let (actions, count) = (&rule.actions, rule.actions.destinations.len());
    if !actions.drop && count == 0 && actions.priority.is_none() && actions.template.is_none() {
        let issue = "no action is given; expected drop, destinations, priority or template";
        return Err(Error::invalid("actions", issue));
    }
    if count > ITEMS_MAX {
        let issue = format!("{count} destinations; at most {ITEMS_MAX} are allowed");
        return Err(Error::invalid("actions.destinations", issue));
    }
    for (index, name) in actions.destinations.iter().enumerate() {
        Receiver::named(registered, name)
            .map_err(|error| error.map_field(|_| format!("actions.destinations[{index}]")))?;
    }
    Filter::check("conditions", &rule.conditions)?;
    if let Some(template) = &actions.template {
        check_template("actions.template", template)?;
    }
    Ok(())
}

/// Where an event goes, and what the rules have changed about it.
#[derive(Debug, Default)]
pub(crate) struct Routing {
    pub(crate) is_dropped: bool,
    pub(crate) receivers: Vec<Receiver>,
    pub(crate) priority: Option<Priority>,
    /// JSON from a rule's template.
    pub(crate) payload: Option<String>,
    pub(crate) rule_input: Option<RuleInput>,
    /// The subscribers whose subscriptions get it.
    pub(crate) subscribers: Vec<String>,
    /// Whether one of those gets it in its stream.
    pub(crate) is_streamed: bool,
}

/// A stored rule with its filter and template parsed.
#[derive(Debug)]
pub(crate) struct ParsedRule {
    pub(crate) id: RuleId,
    pub(crate) rule: Rule,
    filter: Filter,
    filter_allowance: Allowance,
    template: Option<Template>,
    template_allowance: Allowance,
    /// The rule does not apply to earlier events.
    created_at: Timestamp,
    generation: Generation,
}

impl ParsedRule {
    /// An expression beyond the limits loads, and fails when it is evaluated.
    pub(crate) fn new(id: RuleId, rule: Rule, created_at: Timestamp, generation: Generation) -> Self {
        Self {
            id,
            filter: Filter::new(&rule.conditions),
            filter_allowance: Allowance::of_condition(),
            template: rule.actions.template.as_ref().map(Template::stored),
            template_allowance: Allowance::of_template(),
            rule,
            created_at,
            generation,
        }
    }

    /// Whether the event's type, time and `tenant_id` are those that the rule is for. Both belong to `owner`.
    pub(crate) fn covers(&self, event: &Event<'_>, owner: &str) -> bool {
        self.created_at <= event.at
            && self.rule.tenant_id.as_ref().is_none_or(|only| only == event.tenant_id.unwrap_or(owner))
            && self.generation.admits(event.admitted_as, &self.rule.conditions.events)
            && self.filter.allows(event.kind)
    }

    /// Adds what this rule decides about an event that it covers.
    pub(crate) fn apply(
        &self,
        event: &Event<'_>,
        inputs: &Inputs,
        registered: &[Subscriber],
        routing: &mut Routing,
    ) -> Diagnostics {
        let mut diagnostics = Diagnostics::default();
        if !self.filter.holds_within(&self.filter_allowance, inputs, &mut diagnostics) {
            return diagnostics;
        }
        let actions = &self.rule.actions;
        routing.is_dropped |= actions.drop;
        for name in &actions.destinations {
            let is_newer = |known: &Subscriber| known.name == *name && known.created_at > event.at;
            match Receiver::named(registered, name) {
                Ok(_) if registered.iter().any(is_newer) => {}
                Ok(receiver) => routing.receivers.push(receiver),
                Err(error) => {
                    let issue = error.issue();
                    diagnostics.add(format!("destinations: one was skipped: {issue}"));
                    tracing::warn!(rule = self.rule.name, issue, "skipping a destination of a rule");
                }
            }
        }
        routing.priority = routing.priority.or(actions.priority);
        if routing.payload.is_none() {
            routing.payload = self.render(inputs, &mut diagnostics);
            if let (Some(_), Some(template), Some(parsed)) = (&routing.payload, &actions.template, &self.template) {
                routing.rule_input = RuleInput::new(template, parsed, event.payload);
            }
        }
        diagnostics
    }

    /// The JSON that replaces the payload. None if there is no template, or it fails.
    fn render(&self, inputs: &Inputs, diagnostics: &mut Diagnostics) -> Option<String> {
        let template = self.template.as_ref()?;
        let rendered = self.template_allowance.evaluate(inputs, diagnostics, |values, units| {
            let rendered = template.render_within(values, units);
            if let Err(error) = &rendered.result {
                tracing::warn!(rule = self.rule.name, %error, "the template of a rule was not used");
            }
            rendered
        });
        let payload = rendered?.to_string();
        if payload.len() > PAYLOAD_MAX {
            tracing::warn!(rule = self.rule.name, "the template of a rule was not used: its result is too long");
            diagnostics
                .add(format!("template: a result had more than {PAYLOAD_MAX} bytes, so the payload stayed as it was"));
            return None;
        }
        Some(payload)
    }

    /// The faults that show without any event.
    pub(crate) fn defects(&self) -> Vec<String> {
        let of_template = self.template.as_ref().and_then(Template::defect);
        let of_template =
            of_template.map(|defect| format!("template is not usable, so payloads stay as they are: {defect}"));
        self.filter.defect().into_iter().chain(of_template).collect()
    }
}
