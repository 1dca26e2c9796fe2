//! Accepts a finished file as a report, once per idempotency key, and hands files out.

use distributor_api::DistributionId;
use distributor_api::subscription::ReportType;
use error::{Error, ErrorKind, Result};

use super::completion::refresh;
use super::context::Context;
use super::routing::Router;
use super::submit::{self, Submitted};
use crate::model::events::event::Event;
use crate::model::messages::distribution::NewDistribution;
use crate::model::messages::gate::{Candidate, Exit};
use crate::model::messages::presentation::{Presentation, Source};
use crate::model::messages::submission::Idempotency;
use crate::model::reports::report_file::{ANY_SUBSCRIPTION, Description, File};
use crate::model::stored::{new_id, payload_json};
use crate::model::tenants::caller::Caller;
use crate::model::with_terms::ReportFile;
use crate::store::{distributions, report_files, streams};

pub(crate) fn submit(
    cx: &mut Context<'_>,
    caller: &Caller,
    request: &ReportFile,
    file: &File,
    idempotency: &Idempotency,
) -> Result<Submitted> {
    let (id, owner, terms) = (new_id(), &caller.tenant, &request.terms);
    if let Some(earlier) = Submitted::find(cx, caller, idempotency, terms)? {
        return Ok(earlier);
    }
    let subscription = submit::addressed(cx, caller, request.subscription_id.as_deref(), terms)?;
    // A customer whose subscription is named may download the file.
    let creator = subscription.as_ref().map_or(caller.creator, |to| to.creator);
    let kind = request.report_type.unwrap_or(ReportType::Generated).name();
    let payload = payload_json(&Description::new(&id, request, file))?;
    let event = Event::new(kind, cx.now, &payload, creator, &caller.chain).submitted(&id, terms);
    let targets = request.destinations.as_deref().unwrap_or_default();
    let router = Router::load(cx, owner, subscription.is_none() && targets.is_empty())?;
    let mut routing = router.route_to(cx, &event, subscription.as_ref(), targets)?;
    for receiver in &mut routing.receivers {
        receiver.presentation.get_or_insert_with(Presentation::plain).source = Source::File;
    }
    let is_sent = routing.is_streamed || !routing.receivers.is_empty();
    let distribution = NewDistribution {
        max_retries: terms.max_retries,
        callback_url: terms.callback_url.as_ref().map(|url| cx.vault.seal_text(url)).transpose()?,
        // This makes its end announce a delivered report.
        subscription_id: is_sent.then(|| request.subscription_id.as_deref().unwrap_or(ANY_SUBSCRIPTION)),
        ..NewDistribution::new(owner, &event, cx.now)
    };
    let submitted = submit::accept(cx, distribution, &routing, Some(idempotency))?;
    report_files::insert(cx.tx, cx.vault, &submitted.id, file)?;
    if submitted.deliveries == 0 {
        refresh(cx, &submitted.id)?;
    }
    Ok(submitted)
}

/// The file of a distribution. If it has none and streams withhold its payload, that is the file.
pub(crate) fn download(cx: &mut Context<'_>, caller: &Caller, id: &DistributionId) -> Result<File> {
    let id = &match distributions::get(cx.tx, &caller.tenant, caller.creator, id) {
        // A customer does not see a submission of the staff, even if it names the customer's subscription.
        Err(error) if error.kind() == ErrorKind::NotFound && streams::shows(cx.tx, caller, id)? => id.clone(),
        found => found?.id,
    };
    let missing = || Error::not_found(format!("the distribution {id:?} has no file"));
    let content = distributions::content(cx.tx, id)?.ok_or_else(missing)?;
    let candidate = Candidate::new(&content.data_type, &distributions::terms(cx.tx, cx.vault, id)?);
    let admitted = candidate.admit(Exit::Download, cx.now);
    admitted.map_err(|why| Error::conflict(why.explain("downloaded")))?;
    match report_files::find(cx.tx, cx.vault, id)? {
        Some(file) => Ok(file),
        None if candidate.requires_encryption => Ok(File {
            name: format!("{id}.json"),
            content_type: "application/json".to_owned(),
            bytes: cx.vault.open_payload(content.payload)?.into_bytes(),
        }),
        None => Err(missing()),
    }
}
