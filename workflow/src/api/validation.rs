//! `/workflows/validate`: checks a document, including the services and definitions that it refers to. It changes nothing.

use std::collections::BTreeSet;

use api_common::chain::Chain;
use api_common::{Finding, Mistakes, TenantId};
use error::ErrorKind;
use service::http::Json;
use workflow_api::checks::Report;
use workflow_document::definition::Source;
use workflow_document::{Located, Review};

use super::app::{App, AppState, JsonResult, Owner};
use super::document_body::DocumentBody;
use crate::engine::{definitions, dry_run};
use crate::model::start_request::StartRequest;

pub(super) async fn validate(
    app: AppState,
    Owner(owner): Owner,
    DocumentBody(body): DocumentBody,
) -> JsonResult<Report> {
    let Located { json, positions } = match body {
        Ok(located) if located.json.get("workflow_definition_id").is_some() => {
            return validate_start(&app, owner, located).await;
        }
        Ok(located) => located,
        Err(error) => return Ok(Json(Report::new(vec![error], Vec::new()))),
    };
    let mut review = Review::new(&json, Some(&positions), Source::Check);
    if let Some(input) = json.get("input") {
        review.check_input(input);
    }
    let references = review.references().to_vec();
    let referents: BTreeSet<_> = references.iter().map(|reference| reference.referent.clone()).collect();
    let missing = app.read(move |engine, tx| definitions::missing(engine, tx, &owner, referents.iter()));
    for (referent, issue) in missing.await? {
        let first = references.iter().find(|reference| reference.referent == referent);
        first.into_iter().for_each(|reference| review.warn(reference.finding(&issue)));
    }
    let times = review.definition().map(|definition| definition.time_warnings(app.clock.timestamp()));
    for warning in times.into_iter().flatten().collect::<Vec<_>>() {
        review.warn(warning);
    }
    Ok(Json(review.report()))
}

/// Checks a request that starts a stored definition.
async fn validate_start(app: &App, owner: TenantId, located: Located) -> JsonResult<Report> {
    let Located { json, positions } = located;
    let request = StartRequest::read(json, None, String::new(), Chain::default());
    let now = app.clock.timestamp();
    let outcome = app.read(move |engine, tx| {
        let request = request.as_ref().map_err(Clone::clone);
        match request.and_then(|request| dry_run::start(engine, tx, &owner, request, now)) {
            Err(error) if !matches!(error.kind(), ErrorKind::Invalid | ErrorKind::NotFound) => Err(error),
            outcome => Ok(outcome),
        }
    });
    let finding = |field: Option<&str>, message: &str| {
        let field = field.unwrap_or("workflow_definition_id");
        let (line, column) = positions.of(field).unzip();
        Finding { field: field.to_owned(), step: None, message: message.to_owned(), line, column }
    };
    let (errors, warnings) = match outcome.await? {
        Ok(run) => (Vec::new(), run.warnings.iter().map(|text| finding(None, text)).collect()),
        Err(error) => match error.cause_as::<Mistakes>() {
            Some(Mistakes(all)) => {
                let errors = all.iter().map(|one| finding(Some(&one.field), &one.message));
                (errors.collect(), Vec::new())
            }
            None => (vec![finding(error.field(), error.message())], Vec::new()),
        },
    };
    Ok(Json(Report::new(errors, warnings)))
}
