//! `/distribution/export` and `/distribution/erase`

use axum::extract::State;
use distributor_api::privacy::{Erased, Export, Person};
use error::Error;
use schemars::{JsonSchema, Schema};
use service::auth::Right;
use service::http::route::post;
use service::http::{ApiError, Effect, Json, detached};

use super::app::{AppRoute, AppState, Result};
use crate::model::messages::submission::check_person;
use crate::model::tenants::caller::Caller;
use crate::operations::{Storage, privacy};

/// The person. An erasure has no pages, so it rejects `after`.
#[derive(JsonSchema)]
#[schemars(inline, with = "Person", transform = forbid_after)]
struct Erasure;

fn forbid_after(schema: &mut Schema) {
    let after = schema.pointer_mut("/properties/after").expect("`Person` has the field");
    *after = serde_json::json!({"type": "null"});
}

pub(super) fn routes() -> [AppRoute; 2] {
    [
        post("/distribution/export", Right::Admin, export)
            .effect(Effect::Read)
            .doc("exportPerson", "Export what is stored about a person"),
        post("/distribution/erase", Right::Admin, erase)
            .effect(Effect::Bulk)
            .request::<Erasure>()
            .doc("erasePerson", "Erase what is stored about a person"),
    ]
}

async fn export(State(app): AppState, caller: Caller, Json(person): Json<Person>) -> Result<Json<Export>> {
    check_person("data_subject", &person.data_subject)?;
    let page = app.storage.read(move |cx| privacy::export(cx, &caller.tenant, &person));
    Ok(Json(page.await?))
}

async fn erase(State(app): AppState, caller: Caller, Json(person): Json<Person>) -> Result<Json<Erased>> {
    if let Some(after) = &person.after {
        let issue = format!("{after:?}; expected none, because an erasure covers everything about the person");
        return Err(Error::invalid("after", issue).into());
    }
    check_person("data_subject", &person.data_subject)?;
    let erased = detached(erase_all(app.storage.clone(), caller, person)).await?;
    Ok(Json(Erased { erased }))
}

/// Erases in several transactions, and then removes the traces from the database's files.
async fn erase_all(storage: Storage, caller: Caller, person: Person) -> Result<usize> {
    let mut erased = 0;
    loop {
        let (owner, person) = (caller.tenant.clone(), person.clone());
        let count = match storage.write(move |cx| privacy::erase(cx, &owner, &person)).await {
            Err(error) if erased > 0 => return Err(partly_erased(erased, &error)),
            count => count?,
        };
        erased += count;
        if count < privacy::ERASED_MAX {
            break;
        }
    }
    let scrubbed = storage.store.db.scrub().await;
    scrubbed.map_err(|error| partly_erased(erased, &Error::from(error).into()))?;
    Ok(erased)
}

/// The error of an `erase` that failed after some of its transactions were committed.
fn partly_erased(erased: usize, cause: &ApiError) -> ApiError {
    let detail = format!(
        "{erased} distributions were erased, but data may remain; repeat the request. The cause: {}",
        cause.detail
    );
    ApiError::outcome_unknown(detail).retry_after_sec(1)
}
