//! Rules that drop, route, prioritise or transform published events.
//!
//! They apply to events of orders, and to submissions that name no destinations. The rule with the highest priority runs
//! first. Where several rules set the same thing, the first one counts.

use std::cell::LazyCell;

use expr::{Json, Template};
use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{ITEMS_MAX, check_name, is_short};
use requests::object::object;
use requests::stored::{json, text};
use serde::{Deserialize, Serialize};
use serde_json::json;
use service::http::Warnings;
use uuid::Uuid;

use crate::allowance::Allowance;
use crate::audit;
use crate::caller::Caller;
use crate::creator::Creator;
use crate::destination::TEXT_MAX;
use crate::diagnostics::{Diagnostics, StoredWarnings, Subject};
use crate::distribution::{PriorityName, Receiver};
use crate::event::{Event, Inputs, NAMES, PAYLOAD_MAX};
use crate::filter::{Filter, Filters};
use crate::patterns::{self, Events};
use crate::subscriber::{Subscriber, destinations};

/// Most rules of a tenant. All of them are looked at for each event.
const RULES_MAX: i64 = 100;
/// Longest template, in bytes of JSON.
const TEMPLATE_MAX: usize = 16 * 1024;
const COLUMNS: &str = "id, body, created_at, creator, warnings, warned_at";

/// The body of `POST /distribution/rules` and of `PUT`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Rule {
    name: String,
    #[serde(default)]
    description: String,
    /// Rules with higher numbers run first.
    #[serde(default)]
    priority: i32,
    #[serde(default = "yes")]
    enabled: bool,
    #[serde(default, deserialize_with = "object")]
    conditions: Filters,
    #[serde(deserialize_with = "object")]
    actions: Actions,
}

fn yes() -> bool {
    true
}

/// What a rule does.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Actions {
    /// Discards the event.
    #[serde(default)]
    drop: bool,
    /// Additional destinations, by name.
    #[serde(default)]
    destinations: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<PriorityName>,
    /// Takes the place of the payload. `${…}` stands for the value of an expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    template: Option<Json>,
}

/// A rule with its filter and template parsed.
#[derive(Debug)]
pub(crate) struct Ready {
    id: String,
    rule: Rule,
    filter: Filter,
    filter_allowance: Allowance,
    template: Option<Template>,
    template_allowance: Allowance,
    /// The rule does not apply to earlier events.
    created_at: i64,
}

/// The response of `GET /distribution/rules`.
#[derive(Debug, Serialize)]
pub(crate) struct RuleList {
    rules: Vec<ListedRule>,
}

#[derive(Debug, Serialize)]
struct ListedRule {
    #[serde(flatten)]
    rule: Rule,
    #[serde(flatten)]
    warnings: StoredWarnings,
}

/// What the rules have decided about an event.
#[derive(Debug, Default)]
pub(crate) struct Decision {
    pub(crate) is_dropped: bool,
    pub(crate) receivers: Vec<Receiver>,
    pub(crate) priority: Option<PriorityName>,
    /// JSON
    pub(crate) payload: Option<String>,
}

impl Rule {
    /// Warns of what has no effect, or more effect than is likely meant.
    pub(crate) fn warn(&self, warnings: &Warnings) {
        let (conditions, actions) = (&self.conditions, &self.actions);
        patterns::warn(
            "conditions.events",
            &conditions.events,
            Events::Published(Creator::Staff),
            warnings,
        );
        if actions.template.as_ref().is_some_and(has_double_braces) {
            warnings.add(
                "actions.template: {{...}} is sent as it is; a value is written as ${...}, such as ${data.weight}",
            );
        }
        if !actions.drop {
            return;
        }
        if !actions.destinations.is_empty() || actions.priority.is_some() || actions.template.is_some() {
            warnings.add("actions: with drop, the other actions have no effect");
        }
        if self.enabled && conditions.events.is_empty() && conditions.when.is_none() {
            warnings.add("conditions: there are none, so the rule drops every event");
        }
    }

    /// Checks the fields. `registered` are the destinations of its owner.
    fn check(&self, registered: &[Subscriber]) -> Result<(), Refusal> {
        check_name("name", &self.name)?;
        if !is_short(&self.description, TEXT_MAX) {
            let issue = format!("it has more than {TEXT_MAX} characters");
            return Err(Refusal::invalid("description", issue));
        }
        let actions = &self.actions;
        let does_something = actions.drop
            || !actions.destinations.is_empty()
            || actions.priority.is_some()
            || actions.template.is_some();
        if !does_something {
            let issue = "it does nothing; expected drop, destinations, priority or template";
            return Err(Refusal::invalid("actions", issue));
        }
        if actions.destinations.len() > ITEMS_MAX {
            let issue = format!(
                "{} destinations; at most {ITEMS_MAX} are allowed",
                actions.destinations.len()
            );
            return Err(Refusal::invalid("actions.destinations", issue));
        }
        if actions
            .template
            .as_ref()
            .is_some_and(|template| text(template).len() > TEMPLATE_MAX)
        {
            let issue = format!("it has more than {TEMPLATE_MAX} bytes");
            return Err(Refusal::invalid("actions.template", issue));
        }
        for (index, name) in actions.destinations.iter().enumerate() {
            Receiver::named(registered, name)
                .map_err(|issue| Refusal::invalid(format!("actions.destinations[{index}]"), issue))?;
        }
        self.conditions.check("conditions")?;
        if let Some(template) = &actions.template {
            Template::from_json(template, &NAMES)
                .map_err(|error| Refusal::invalid("actions.template", error.to_string()))?;
        }
        Ok(())
    }

    /// Inserts a new rule, or replaces the one with the same name.
    pub(crate) fn store(
        &self,
        is_new: bool,
        tx: &mut dyn Transaction,
        caller: &Caller,
        now: i64,
    ) -> Result<(), Refusal> {
        let owner = caller.tenant.as_str();
        self.check(&destinations(tx, owner)?)?;
        let known = tx.query(
            "SELECT name, updated_at FROM distribution_rules WHERE owner = $1",
            &[owner.into()],
        )?;
        let count = known.len() as i64;
        let mut changed_at = None;
        for row in &known {
            if row.get::<String>(0)? == self.name {
                changed_at = Some(row.get::<i64>(1)?);
            }
        }
        match (is_new, changed_at.is_some()) {
            // This is a retry after a commit whose answer was lost.
            (true, true) if changed_at == Some(now) => return Ok(()),
            (true, true) => return Err(Refusal::Conflict(format!("there is a rule {:?} already", self.name))),
            (false, false) => return Err(Refusal::NotFound(format!("no rule {:?}", self.name))),
            (true, false) if count >= RULES_MAX => {
                let issue = format!("there are {count} rules already; at most {RULES_MAX} are allowed");
                return Err(Refusal::Conflict(issue));
            }
            _ => {}
        }
        tx.execute(
            "INSERT INTO distribution_rules (id, owner, name, priority, is_enabled, body, created_at, updated_at, creator)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $7, $8)
             ON CONFLICT (owner, name) DO UPDATE SET priority = excluded.priority, is_enabled = excluded.is_enabled,
                 body = excluded.body, updated_at = excluded.updated_at, creator = excluded.creator,
                 warnings = NULL, warned_at = NULL",
            &[
                Uuid::now_v7().to_string().into(),
                owner.into(),
                (&self.name).into(),
                i64::from(self.priority).into(),
                self.enabled.into(),
                text(self).into(),
                now.into(),
                caller.creator.into(),
            ],
        )?;
        let action = if is_new { "add" } else { "update" };
        Ok(audit::note(tx, owner, action, ("rule", &self.name), &json!({}), now)?)
    }
}

/// Whether a template has a placeholder of other template languages. In JSON, `{{` occurs only inside a string.
fn has_double_braces(template: &Json) -> bool {
    // `${{` starts an expression with an object.
    text(template).replace("${", "$").contains("{{")
}

impl Ready {
    /// Reads the first of [`COLUMNS`]. An expression beyond the limits loads, and fails when it is evaluated.
    fn read(row: &Row) -> Result<Self, DbError> {
        let rule: Rule = json(&row.get::<String>(1)?)?;
        Ok(Self {
            id: row.get(0)?,
            filter: rule.conditions.filter(),
            filter_allowance: Allowance::of_condition(),
            template: rule.actions.template.as_ref().map(Template::stored),
            template_allowance: Allowance::of_template(),
            rule,
            created_at: row.get(2)?,
        })
    }

    /// Whether the event's type and time are those that the rule is for.
    fn covers(&self, event: &Event<'_>) -> bool {
        self.created_at <= event.at && (self.filter.is_open() || self.filter.names(event.kind))
    }

    /// Adds what this rule decides about an event that it covers.
    fn apply(
        &self,
        event: &Event<'_>,
        inputs: &Inputs,
        registered: &[Subscriber],
        decision: &mut Decision,
    ) -> Diagnostics {
        let mut diagnostics = Diagnostics::default();
        if !self
            .filter
            .holds_within(&self.filter_allowance, inputs, &mut diagnostics)
        {
            return diagnostics;
        }
        let actions = &self.rule.actions;
        decision.is_dropped |= actions.drop;
        for name in &actions.destinations {
            let is_newer = registered
                .iter()
                .any(|known| known.name == *name && known.created_at > event.at);
            match Receiver::named(registered, name) {
                Ok(_) if is_newer => {}
                Ok(receiver) => decision.receivers.push(receiver),
                Err(issue) => {
                    diagnostics.add(format!("destinations: one got nothing: {issue}"));
                    tracing::warn!(rule = self.rule.name, issue, "a destination of a rule gets nothing");
                }
            }
        }
        decision.priority = decision.priority.or(actions.priority);
        if decision.payload.is_none() {
            decision.payload = self.render(inputs, &mut diagnostics);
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
            tracing::warn!(
                rule = self.rule.name,
                "the template of a rule was not used: its result is too long"
            );
            diagnostics.add(format!(
                "template: a result had more than {PAYLOAD_MAX} bytes, so the payload stayed as it was"
            ));
            return None;
        }
        Some(payload)
    }

    /// The faults that show without any event.
    fn defects(&self) -> Vec<String> {
        let of_template = self.template.as_ref().and_then(Template::defect);
        let of_template =
            of_template.map(|defect| format!("template is not usable, so payloads stay as they are: {defect}"));
        self.filter.defect().into_iter().chain(of_template).collect()
    }
}

/// Lets all rules decide about an event, and stores their warnings.
pub(crate) fn decide(
    rules: &[Ready],
    event: &Event<'_>,
    registered: &[Subscriber],
    tx: &mut dyn Transaction,
    now: i64,
) -> Result<Decision, DbError> {
    let (mut decision, inputs) = (Decision::default(), LazyCell::new(|| event.inputs()));
    for rule in rules.iter().filter(|rule| rule.covers(event)) {
        let diagnostics = rule.apply(event, &inputs, registered, &mut decision);
        diagnostics.record(Subject::Rule(&rule.id), tx, now)?;
    }
    Ok(decision)
}

/// The rules that the caller may see, highest priority first.
pub(crate) fn all(tx: &mut dyn Transaction, caller: &Caller) -> Result<RuleList, DbError> {
    let listed = |row: &Row| {
        let ready = Ready::read(row)?;
        let warnings = StoredWarnings::read(row, 4)?.shown(caller.creator, Creator::read(row, 3)?, ready.defects());
        Ok(ListedRule {
            rule: ready.rule,
            warnings,
        })
    };
    let rows = select(tx, &caller.tenant, &caller.creator.visible("distribution_rules"))?;
    let rules = rows.iter().map(listed).collect::<Result<_, DbError>>()?;
    Ok(RuleList { rules })
}

/// The enabled rules of `owner`, highest priority first.
pub(crate) fn in_use(tx: &mut dyn Transaction, owner: &str) -> Result<Vec<Ready>, DbError> {
    select(tx, owner, "is_enabled = 1")?.iter().map(Ready::read).collect()
}

fn select(tx: &mut dyn Transaction, owner: &str, condition: &str) -> Result<Vec<Row>, DbError> {
    tx.query(
        &format!(
            "SELECT {COLUMNS} FROM distribution_rules WHERE owner = $1 AND {condition} ORDER BY priority DESC, name"
        ),
        &[owner.into()],
    )
}
