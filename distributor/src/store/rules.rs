//! The table `distribution_rules`.

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, params, select};
use distributor_api::Creator;
use distributor_api::rule::Rule;
use error::Error;
use serde::Deserialize;

use super::Result;
use super::creators::hidden_from;
use crate::model::events::generation::Generation;
use crate::model::routing::rule::{ParsedRule, RuleId};
use crate::model::stored::{new_id, null_as_default};
use crate::model::tenants::caller::Caller;

#[derive(Debug, Deserialize)]
pub(crate) struct StoredRule {
    pub(crate) id: RuleId,
    pub(crate) body: Json<Rule>,
    created_at: Timestamp,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
}

impl StoredRule {
    pub(super) fn parsed(self) -> ParsedRule {
        ParsedRule::new(self.id, self.body.0, self.created_at, self.event_generation)
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct RuleVersion {
    pub(crate) name: String,
    pub(crate) updated_at: Timestamp,
}

/// The names of all rules of `owner`, with the times of their last changes.
pub(crate) fn versions(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<RuleVersion>> {
    tx.query_as(select!(RuleVersion, "FROM distribution_rules WHERE owner = $1"), params![owner])
}

/// Inserts a rule, or replaces the one with its name and clears its warnings.
pub(crate) fn save(tx: &mut dyn Transaction, caller: &Caller, rule: &Rule, now: Timestamp) -> Result<()> {
    let id: RuleId = new_id();
    let query = select!(StoredRule, "FROM distribution_rules WHERE owner = $1 AND name = $2");
    let old: Option<StoredRule> = tx.query_opt(query, params![caller.tenant, rule.name])?;
    let same = old.filter(|old| old.body.conditions.events == rule.conditions.events);
    let generation = Generation::assign(same.map(|old| old.event_generation), caller.creator, caller.creator);
    tx.send(
        "INSERT INTO distribution_rules (id, owner, name, priority, is_enabled, body, created_at, updated_at, creator,
             event_generation, created_by)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $7, $8, $9, $10)
         ON CONFLICT (owner, name) DO UPDATE SET priority = excluded.priority, is_enabled = excluded.is_enabled,
             body = excluded.body, updated_at = excluded.updated_at, creator = excluded.creator, warnings = NULL, warned_at = NULL,
             event_generation = excluded.event_generation",
        params![
            id, caller.tenant, rule.name, rule.priority, rule.enabled, Json(rule), now, caller.creator, generation,
            caller.key.as_ref().map(Json)
        ],
    )
}

/// The enabled rules of `owner`, highest priority first.
pub(crate) fn enabled(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<ParsedRule>> {
    let query =
        select!(StoredRule, "FROM distribution_rules WHERE owner = $1 AND is_enabled = 1 ORDER BY priority DESC, name");
    Ok(tx.query_as(query, params![owner])?.into_iter().map(StoredRule::parsed).collect())
}

/// All rules of `owner`, by name.
pub(crate) fn all(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<StoredRule>> {
    let query = select!(StoredRule, "FROM distribution_rules WHERE owner = $1 ORDER BY name");
    tx.query_as(query, params![owner])
}

/// Locks a rule that the caller may see, until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, caller: &Caller, name: &str) -> error::Result<StoredRule> {
    let query =
        select!(StoredRule, "FROM distribution_rules WHERE owner = $1 AND name = $2 AND creator IS DISTINCT FROM $3");
    let found = tx.lock(query, params![caller.tenant, name, hidden_from(caller.creator)])?;
    found.ok_or_else(|| Error::not_found(format!("no rule {name:?}")))
}

pub(crate) fn lock_by_id(tx: &mut dyn Transaction, id: &RuleId) -> Result<Option<StoredRule>> {
    tx.lock(select!(StoredRule, "FROM distribution_rules WHERE id = $1"), params![id])
}

/// Sets the name by which [`save`] finds the row.
pub(crate) fn rename(tx: &mut dyn Transaction, id: &RuleId, name: &str) -> Result<()> {
    tx.send("UPDATE distribution_rules SET name = $2 WHERE id = $1", params![id, name])
}

/// Replaces only the body, for a change that affects no other column.
pub(crate) fn rewrite(tx: &mut dyn Transaction, id: &RuleId, rule: &Rule) -> Result<()> {
    tx.send("UPDATE distribution_rules SET body = $2 WHERE id = $1", params![id, Json(rule)])
}

pub(crate) fn delete(tx: &mut dyn Transaction, id: &RuleId) -> Result<()> {
    tx.send("DELETE FROM distribution_rules WHERE id = $1", params![id])
}
