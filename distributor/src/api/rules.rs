//! `/distribution/rules`

use std::sync::Arc;

use axum::extract::State;
use distributor_api::audit::AuditAction;
use distributor_api::change::RuleChange;
use distributor_api::ownership::{ListQuery, TenantQuery};
use distributor_api::rule::{Listed, Rule, RuleList};
use service::auth::Right;
use service::http::route::{delete, get, patch, post, put};
use service::http::{Created, Effect, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::read_only::WithReadOnly;
use super::{misspelt, warnings};
use crate::model::tenants::caller::Caller;
use crate::model::tenants::ownership::{Selection, readable_tenant};
use crate::operations::change::change_rule;
use crate::operations::configure::save_rule;
use crate::operations::delete::delete_rule;
use crate::operations::expected::warnings_of_rule;
use crate::store::catalog;

pub(super) fn routes() -> [AppRoute; 6] {
    const PATH: &str = "/distribution/rules";
    const NAMED: &str = "/distribution/rules/{name}";
    let of_one = |route: AppRoute| route.example("name", "failures-first").errors(&[404]);
    [
        get(PATH, Right::ReadOwn, list).doc("listRules", "List the rules, in the order in which they run"),
        post(PATH, Right::Operate, add).effect(Effect::Route).doc("addRule", "Add a rule").errors(&[409]),
        put(PATH, Right::Operate, replace)
            .effect(Effect::Route)
            .doc("changeRule", "Replace the rule with this name")
            .errors(&[404]),
        of_one(get(NAMED, Right::ReadOwn, show)).doc("getRule", "Get a rule"),
        of_one(patch(NAMED, Right::Operate, change).effect(Effect::Route))
            .doc("patchRule", "Change some fields of a rule")
            .errors(&[409]),
        of_one(delete(NAMED, Right::Operate, remove))
            .doc("deleteRule", "Delete a rule")
            .returns(200, "The rule as it was"),
    ]
}

async fn list(State(app): AppState, caller: Caller, Query(query): Query<ListQuery>) -> Result<Json<RuleList>> {
    let selection = Selection::new(&caller, query)?;
    let listed = app.storage.read(move |cx| catalog::rules(cx.tx, cx.vault, &caller, &selection, None));
    Ok(Json(listed.await?))
}

async fn show(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    Query(query): Query<TenantQuery>,
) -> Result<Json<Listed<Rule>>> {
    let owner = readable_tenant(&caller, query.tenant)?;
    let found = app.storage.read(move |cx| catalog::rule(cx.tx, cx.vault, &caller, &owner, &name));
    Ok(Json(found.await?))
}

async fn add(app: AppState, caller: Caller, warnings: Warnings, Json(rule): Json<Rule>) -> Result<Created<Rule>> {
    save(app, caller, &warnings, rule, AuditAction::Add).await.map(Created)
}

async fn replace(
    app: AppState,
    caller: Caller,
    warnings: Warnings,
    Json(WithReadOnly(rule)): Json<WithReadOnly<Rule>>,
) -> Result<Json<Rule>> {
    misspelt::reject_tenant(&warnings)?;
    save(app, caller, &warnings, rule, AuditAction::Update).await.map(Json)
}

async fn save(app: AppState, caller: Caller, warnings: &Warnings, rule: Rule, action: AuditAction) -> Result<Rule> {
    misspelt::CONDITIONS.reject(warnings)?;
    misspelt::ENABLED.reject(warnings)?;
    let data_types = app.tenants.data_type_names(&caller.tenant);
    let (owner, stored, compared) = (caller.tenant.clone(), rule.clone(), rule.clone());
    Arc::clone(&app).write_subscribers(move |cx| save_rule(cx, &caller, &stored, action)).await?;
    warnings::of_rule(&rule, &owner, &data_types, warnings);
    app.warn(warnings, move |cx| warnings_of_rule(cx, &owner, &compared)).await;
    Ok(rule)
}

async fn change(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    warnings: Warnings,
    Json(WithReadOnly(change)): Json<WithReadOnly<RuleChange>>,
) -> Result<Json<Listed<Rule>>> {
    misspelt::reject_tenant(&warnings)?;
    misspelt::CONDITIONS.reject(&warnings)?;
    misspelt::ENABLED.reject(&warnings)?;
    let data_types = app.tenants.data_type_names(&caller.tenant);
    let changed = Arc::clone(&app).write_subscribers(move |cx| {
        let rule = change_rule(cx, &caller, &name, change.clone())?;
        catalog::rule(cx.tx, cx.vault, &caller, &caller.tenant, &rule.name)
    });
    let changed = changed.await?;
    warnings::of_rule(&changed.item, &changed.tenant, &data_types, &warnings);
    let (owner, rule) = (changed.tenant.clone(), changed.item.clone());
    app.warn(&warnings, move |cx| warnings_of_rule(cx, &owner, &rule)).await;
    Ok(Json(changed))
}

async fn remove(
    State(app): AppState,
    caller: Caller,
    Path(name): Path<String>,
    warnings: Warnings,
) -> Result<Json<Listed<Rule>>> {
    misspelt::reject_tenant(&warnings)?;
    let deleted = app.write_subscribers(move |cx| {
        let shown = catalog::rule(cx.tx, cx.vault, &caller, &caller.tenant, &name)?;
        delete_rule(cx, &caller, &name).map(|()| shown)
    });
    deleted.await.map(Json)
}
