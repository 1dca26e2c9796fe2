//! `/distribution/rules`

use axum::extract::State;
use distributor_api::audit::AuditAction;
use distributor_api::rule::{Rule, RuleList};
use service::auth::Right;
use service::http::route::{get, post, put};
use service::http::{Created, Json, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::{misspelt, warnings};
use crate::model::caller::Caller;
use crate::operations::configure::save_rule;
use crate::store::rules;

pub(super) fn routes() -> [AppRoute; 3] {
    const PATH: &str = "/distribution/rules";
    [
        get(PATH, Right::ReadOwn, list).doc("listRules", "List the rules, in the order in which they run"),
        post(PATH, Right::Operate, add)
            .doc("addRule", "Add a rule")
            .errors(&[409]),
        put(PATH, Right::Operate, change)
            .doc("changeRule", "Replace the rule with this name")
            .errors(&[404]),
    ]
}

async fn list(State(app): AppState, caller: Caller) -> Result<Json<RuleList>> {
    let rules = app.storage.read(move |cx| Ok(rules::list(cx.tx, &caller)?)).await?;
    Ok(Json(RuleList { rules }))
}

async fn add(app: AppState, caller: Caller, warnings: Warnings, Json(rule): Json<Rule>) -> Result<Created<Rule>> {
    save(app, caller, &warnings, rule, AuditAction::Add).await.map(Created)
}

async fn change(app: AppState, caller: Caller, warnings: Warnings, Json(rule): Json<Rule>) -> Result<Json<Rule>> {
    save(app, caller, &warnings, rule, AuditAction::Update).await.map(Json)
}

async fn save(app: AppState, caller: Caller, warnings: &Warnings, rule: Rule, action: AuditAction) -> Result<Rule> {
    misspelt::CONDITIONS.reject(warnings)?;
    misspelt::ENABLED.reject(warnings)?;
    let stored = rule.clone();
    app.0
        .write_subscribers(move |cx| save_rule(cx, &caller, &stored, action))
        .await?;
    warnings::of_rule(&rule, warnings);
    Ok(rule)
}
