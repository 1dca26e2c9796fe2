//! The table `distribution_rules`.

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, columns, params, select, sql};
use distributor_api::Creator;
use distributor_api::rule::{Listed, Rule};
use serde::Deserialize;

use super::Result;
use super::creators::hidden_from;
use crate::model::caller::Caller;
use crate::model::diagnostics::StoredWarnings;
use crate::model::generation::Generation;
use crate::model::rule::{ParsedRule, RuleId};
use crate::model::stored::{new_id, null_as_default};

#[derive(Debug, Deserialize)]
struct RuleRow {
    id: RuleId,
    body: Json<Rule>,
    created_at: Timestamp,
    #[serde(with = "null_as_default")]
    creator: Creator,
    #[serde(with = "null_as_default")]
    event_generation: Generation,
}

impl RuleRow {
    fn parsed(self) -> ParsedRule {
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
    tx.query_as(
        select!(RuleVersion, "FROM distribution_rules WHERE owner = $1"),
        params![owner],
    )
}

/// Inserts a rule, or replaces the one with its name and clears its warnings.
pub(crate) fn save(tx: &mut dyn Transaction, caller: &Caller, rule: &Rule, now: Timestamp) -> Result<()> {
    let id: RuleId = new_id();
    let query = select!(RuleRow, "FROM distribution_rules WHERE owner = $1 AND name = $2");
    let old: Option<RuleRow> = tx.query_opt(query, params![caller.tenant, rule.name])?;
    let same = old.filter(|old| old.body.conditions.events == rule.conditions.events);
    let generation = Generation::assign(same.map(|old| old.event_generation), caller.creator, caller.creator);
    tx.send(
        "INSERT INTO distribution_rules (id, owner, name, priority, is_enabled, body, created_at, updated_at, creator,
             event_generation)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $7, $8, $9)
         ON CONFLICT (owner, name) DO UPDATE SET priority = excluded.priority, is_enabled = excluded.is_enabled,
             body = excluded.body, updated_at = excluded.updated_at, creator = excluded.creator, warnings = NULL, warned_at = NULL,
             event_generation = excluded.event_generation",
        params![id, caller.tenant, rule.name, rule.priority, rule.enabled, Json(rule), now, caller.creator, generation],
    )
}

/// The enabled rules of `owner`, highest priority first.
pub(crate) fn enabled(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<ParsedRule>> {
    let query = select!(
        RuleRow,
        "FROM distribution_rules WHERE owner = $1 AND is_enabled = 1 ORDER BY priority DESC, name"
    );
    Ok(tx
        .query_as(query, params![owner])?
        .into_iter()
        .map(RuleRow::parsed)
        .collect())
}

/// The rules that the caller may see, highest priority first.
pub(crate) fn list(tx: &mut dyn Transaction, caller: &Caller) -> Result<Vec<Listed<Rule>>> {
    let query = sql!(
        "SELECT {}, {} FROM distribution_rules WHERE owner = $1 AND creator IS DISTINCT FROM $2 ORDER BY priority DESC, name",
        columns::<RuleRow>(),
        columns::<StoredWarnings>()
    );
    let listed = |row: &db::Row| {
        let (row, warnings): (RuleRow, StoredWarnings) = (row.parse()?, row.parse()?);
        let (warnings, parsed) = (warnings.visible(caller.creator, row.creator), row.parsed());
        let defects = parsed.defects();
        Ok(warnings.list(parsed.rule, defects))
    };
    let rows = tx.query(query, params![caller.tenant, hidden_from(caller.creator)])?;
    rows.iter().map(listed).collect()
}
