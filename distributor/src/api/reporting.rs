//! `/reporting/…`, except the stream.

use std::ops::Range;
use std::sync::Arc;

use axum::extract::State;
use clock::Timestamp;
use distributor_api::DeliveryId;
use distributor_api::audit::AuditAction;
use distributor_api::rule::Listed;
use distributor_api::submission::Acceptance;
use distributor_api::subscription::{AcceptedReport, ReportDelivery, ReportType, Subscription};
use error::Error;
use http::StatusCode;
use jiff::tz::TimeZone;
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{Accepted, Effect, Json, Path, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::misspelt::{self, JsonWithTerms};
use super::warnings;
use crate::model::messages::submission::check_terms;
use crate::model::reports::due::DAY;
use crate::model::reports::period::month_or_day;
use crate::model::reports::schedule::time_zone;
use crate::model::routing::subscription;
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::model::with_terms::ReportRequest;
use crate::operations::configure::save_subscription;
use crate::operations::submit::review_terms;
use crate::operations::{addresses, reports};
use crate::store::{catalog, deliveries, listings, subscriptions};

pub(super) fn routes() -> [AppRoute; 4] {
    [
        post("/reporting/subscribe", Right::ChangeOwn, subscribe)
            .effect(Effect::Route)
            .doc("subscribe", "Subscribe to reports, or change a subscription")
            .returns(201, "Subscribed")
            .returns(200, "Changed")
            .errors(&[409]),
        get("/reporting/subscriptions/{subscriber_id}", Right::ReadOwn, list)
            .doc("listSubscriptions", "List the subscriptions of a subscriber")
            .example("subscriber_id", "ops"),
        post("/reporting/deliver", Right::ChangeOwn, deliver)
            .effect(Effect::Send)
            .doc("deliverReport", "Generate and send a report now")
            .errors(&[404, 409]),
        get("/reporting/delivery/{id}/status", Right::ReadOwn, delivery_status)
            .doc("getReportDelivery", "Get the status of a report on one channel")
            .errors(&[404]),
    ]
}

async fn subscribe(
    State(app): AppState,
    caller: Caller,
    warnings: Warnings,
    Json(mut spec): Json<Subscription>,
) -> Result<(StatusCode, Json<Subscription>)> {
    misspelt::FILTERS.reject(&warnings)?;
    if spec.subscription_type.is_none() && spec.delivery_preferences.schedule.is_none() {
        misspelt::SCHEDULE.reject(&warnings)?;
    }
    if !spec.is_paused() {
        misspelt::STATUS.reject(&warnings)?;
    }
    let now = app.storage.clock.timestamp();
    subscription::check(&spec, None, now)?;
    // The creator has a column of its own, and only lists show it.
    let (requested, stored, channels) = (spec.creator.take(), spec.clone(), app.channels.clone());
    let data_types = app.tenants.data_type_names(&caller.tenant);
    let (reader, name) = (caller.clone(), spec.subscription_id.clone());
    let saved = Arc::clone(&app).write_subscribers(move |cx| {
        save_subscription(cx, &caller, &stored, requested, AuditAction::Subscribe, &channels)
    });
    let (creator, is_new) = saved.await?;
    warnings::of_subscription(&spec, creator, now, &data_types, &warnings);
    app.warn(&warnings, move |cx| addresses::warnings_of_subscription(cx, &reader, &name)).await;
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, Json(spec)))
}

async fn list(
    State(app): AppState,
    caller: Caller,
    Path(subscriber): Path<String>,
) -> Result<Json<Vec<Listed<Subscription>>>> {
    let listed = app.storage.read(move |cx| catalog::subscriptions_of(cx.tx, cx.vault, &caller, &subscriber));
    Ok(Json(listed.await?))
}

async fn deliver(
    State(app): AppState,
    caller: Caller,
    warnings: Warnings,
    JsonWithTerms(ReportRequest { body: request, terms }): JsonWithTerms<ReportRequest>,
) -> Result<Accepted<AcceptedReport>> {
    app.require_room()?;
    misspelt::check_metadata("", &terms.metadata, &warnings)?;
    check_terms(&terms, &[], &app.channels)?;
    let (now, chain, kind) = (app.storage.clock.timestamp(), caller.chain.clone(), request.report_type);
    let stored = app.storage.read(move |cx| subscriptions::get(cx.tx, cx.vault, &caller, &request.subscription_id));
    let stored = stored.await?;
    let period = match &request.report_period {
        Some(text) => named_period(text, &stored.spec, now, &warnings)?,
        None => now - DAY..now,
    };
    stored.check_addressable(&terms)?;
    check_on_demand(&stored.spec, kind)?;
    let (mut generated, _) = app.reports.generate(&stored, &[kind], &period).await?;
    let report = generated.pop().expect("each kind has a report");
    report.warnings.iter().for_each(|warning| warnings.add(warning));
    let key: String = new_id();
    let send = app.storage.bind(now, move |cx| {
        for warning in review_terms(cx, &stored.owner, &terms, std::slice::from_ref(&stored.spec.subscriber_id))? {
            warnings.add(warning);
        }
        let report_id = reports::send(cx, &stored, &report, &key, &chain, &terms)?;
        let delivery_ids = deliveries::ids(cx.tx, &report_id)?;
        Ok(AcceptedReport {
            delivery_id: delivery_ids.first().cloned(),
            delivery_ids,
            report_id,
            status: Acceptance::Accepted,
        })
    });
    app.storage.store.write(send).await.map(Accepted)
}

/// The period of a report on demand: a month or a day in the subscription's time zone.
fn named_period(text: &str, spec: &Subscription, now: Timestamp, warnings: &Warnings) -> Result<Range<Timestamp>> {
    // Older subscriptions without a schedule may have any text as their zone.
    let zone = time_zone(&spec.delivery_preferences.timezone).unwrap_or_else(|error| {
        warnings.add(format!("report_period is read in UTC, because of the subscription's {error}"));
        TimeZone::UTC
    });
    let period = month_or_day(text, &zone)?;
    if period.start > now {
        warnings.add(format!("report_period: {text:?} is in the future, so the report is empty"));
    }
    Ok(period)
}

fn check_on_demand(spec: &Subscription, kind: ReportType) -> error::Result<()> {
    if kind == ReportType::Generated || !spec.report_types.contains(&kind) {
        let issue = format!("{kind}; expected one of the subscription's report_types, other than GENERATED_REPORT");
        return Err(Error::invalid("report_type", issue));
    }
    Ok(())
}

async fn delivery_status(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DeliveryId>,
) -> Result<Json<ReportDelivery>> {
    let delivery = app.storage.read(move |cx| {
        let found = listings::report_delivery(cx.tx, &caller, &id)?;
        found.ok_or_else(|| Error::not_found(format!("no delivery {id:?} of a report")))
    });
    Ok(Json(delivery.await?))
}
