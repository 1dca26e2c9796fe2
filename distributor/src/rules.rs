//! Rules that drop, route, prioritise or transform published events.
//!
//! They apply to events of orders, and to submissions that name no destinations. The rule with the highest priority runs
//! first. Where several rules set the same thing, the first one counts.

use expr::Values;
use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{ITEMS_MAX, check_name, is_short};
use requests::object::object;
use requests::stored::{json, text};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::audit;
use crate::caller::Caller;
use crate::destination::TEXT_MAX;
use crate::distribution::{PriorityName, Receiver};
use crate::event::{Event, NAMES, PAYLOAD_MAX};
use crate::filter::{Filter, Filters};
use crate::subscriber::{Subscriber, destinations};

/// Most rules of a tenant. All of them are looked at for each event.
const RULES_MAX: i64 = 100;
/// Longest template, in bytes of JSON.
const TEMPLATE_MAX: usize = 16 * 1024;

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
    template: Option<Value>,
}

/// A rule with its filter and template parsed.
#[derive(Debug)]
pub(crate) struct Ready {
    rule: Rule,
    filter: Filter,
    template: Option<expr::Template>,
    /// The rule does not apply to earlier events.
    created_at: i64,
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
    fn ready(self, created_at: i64) -> Result<Ready, Refusal> {
        let filter = self.conditions.filter("conditions")?;
        let read = |template: &Value| {
            let refuse = |error: expr::NoExpression| Refusal::invalid("actions.template", error.to_string());
            expr::Template::new(template, &NAMES).map_err(refuse)
        };
        let template = self.actions.template.as_ref().map(read).transpose()?;
        Ok(Ready {
            rule: self,
            filter,
            template,
            created_at,
        })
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
        self.clone().ready(0).map(drop)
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
                 body = excluded.body, updated_at = excluded.updated_at, creator = excluded.creator",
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

impl Ready {
    /// Adds what this rule decides about an event, given also as the values that expressions read.
    fn apply(&self, event: &Event<'_>, values: &Values, registered: &[Subscriber], decision: &mut Decision) {
        let is_named = self.filter.is_open() || self.filter.names(event.kind);
        if !is_named || self.created_at > event.at || !self.filter.holds(values) {
            return;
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
                Err(issue) => tracing::warn!(rule = self.rule.name, issue, "a destination of a rule gets nothing"),
            }
        }
        decision.priority = decision.priority.or(actions.priority);
        if decision.payload.is_none() {
            let filled = self.template.as_ref().map(|template| template.fill(values));
            let filled = filled
                .transpose()
                .map(|payload| payload.map(|payload| payload.to_string()));
            match filled {
                Ok(Some(payload)) if payload.len() > PAYLOAD_MAX => {
                    tracing::warn!(
                        rule = self.rule.name,
                        "the template of a rule was not used: its result is too long"
                    );
                }
                Ok(payload) => decision.payload = payload,
                Err(error) => tracing::warn!(rule = self.rule.name, %error, "the template of a rule was not used"),
            }
        }
    }
}

/// Lets all rules decide about an event.
pub(crate) fn decide(rules: &[Ready], event: &Event<'_>, registered: &[Subscriber]) -> Decision {
    let mut decision = Decision::default();
    if !rules.is_empty() {
        let values = event.values();
        for rule in rules {
            rule.apply(event, &values, registered, &mut decision);
        }
    }
    decision
}

/// The rules that the caller may see, highest priority first.
pub(crate) fn all(tx: &mut dyn Transaction, caller: &Caller) -> Result<Vec<Rule>, DbError> {
    let visible = format!("AND {}", caller.creator.visible("distribution_rules"));
    Ok(read(tx, &caller.tenant, &visible)?
        .into_iter()
        .map(|(rule, _)| rule)
        .collect())
}

/// The enabled rules of `owner`, highest priority first.
pub(crate) fn in_use(tx: &mut dyn Transaction, owner: &str) -> Result<Vec<Ready>, DbError> {
    let rules = read(tx, owner, "AND is_enabled = 1")?;
    Ok(rules
        .into_iter()
        .map(|(rule, created_at)| rule.ready(created_at))
        .collect::<Result<_, _>>()?)
}

/// Rules, and when they were added.
fn read(tx: &mut dyn Transaction, owner: &str, condition: &str) -> Result<Vec<(Rule, i64)>, DbError> {
    let rows = tx.query(
        &format!(
            "SELECT body, created_at FROM distribution_rules WHERE owner = $1 {condition} ORDER BY priority DESC, name"
        ),
        &[owner.into()],
    )?;
    rows.iter()
        .map(|row: &Row| Ok((json(&row.get::<String>(0)?)?, row.get(1)?)))
        .collect()
}
