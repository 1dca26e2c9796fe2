//! `ManageSubscription` and `GetDeliveryStatus`.

use api_common::Pagination;
use axum::response::Response;
use distributor_api::subscription::Channel;
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Map, Value};
use service::http::WARNING_HEADER;
use tonic::Status;

use super::proto::{
    Action, DeliveryStatus, DeliveryStatusRequest, ReportSubscription, SubscriptionQuery, SubscriptionRequest,
    SubscriptionResponse, SubscriptionUpdate,
};
use super::rest::{Rest, read, remove_fields, segment, unconvertible};

/// Subscriptions on a page of a list.
const PAGE: u32 = 1_000;

#[derive(Debug, Deserialize)]
struct SubscriptionList {
    subscriptions: Vec<ReportSubscription>,
    pagination: Pagination,
}

pub(super) async fn manage(rest: &Rest, request: SubscriptionRequest) -> Result<SubscriptionResponse, Status> {
    let missing = "action: it is missing; expected subscribe, get, list, update or delete";
    match request.action.ok_or_else(|| Status::invalid_argument(missing))? {
        Action::Subscribe(subscription) => {
            let body = without_empty_fields(&subscription)?;
            saved(rest.send(Method::POST, "/reporting/subscribe", Some(body)).await?).await
        }
        Action::Get(id) => {
            let response = rest.send(Method::GET, &path_of("get", &id)?, None).await?;
            let mut found = outcome_of(&response);
            found.subscriptions.push(read(response).await?);
            Ok(found)
        }
        Action::List(query) => list(rest, query).await,
        Action::Update(update) => change(rest, update).await,
        Action::Delete(id) => {
            let response = rest.send(Method::DELETE, &path_of("delete", &id)?, None).await?;
            Ok(outcome_of(&response))
        }
    }
}

pub(super) async fn delivery_status(rest: &Rest, request: DeliveryStatusRequest) -> Result<DeliveryStatus, Status> {
    let id = segment("delivery_id", &request.delivery_id)?;
    let path = format!("/reporting/delivery/{id}/status");
    read(rest.send(Method::GET, &path, None).await?).await
}

async fn list(rest: &Rest, query: SubscriptionQuery) -> Result<SubscriptionResponse, Status> {
    let (all_tenants, offset) = (query.all_tenants, query.offset);
    let path = format!("/reporting/subscriptions?all_tenants={all_tenants}&limit={PAGE}&offset={offset}");
    let response = rest.send(Method::GET, &path, None).await?;
    let mut outcome = outcome_of(&response);
    let page: SubscriptionList = read(response).await?;
    if page.pagination.has_more {
        outcome.next_offset = offset.saturating_add(page.subscriptions.len() as u64);
    }
    let is_wanted = |it: &ReportSubscription| query.subscriber_id.is_empty() || it.subscriber_id == query.subscriber_id;
    outcome.subscriptions = page.subscriptions.into_iter().filter(is_wanted).collect();
    Ok(outcome)
}

async fn change(rest: &Rest, update: SubscriptionUpdate) -> Result<SubscriptionResponse, Status> {
    let subscription = update.subscription.unwrap_or_default();
    let path = path_of("update.subscription.subscription_id", &subscription.subscription_id)?;
    let mask = update.update_mask.unwrap_or_default().paths;
    let patch = if mask.is_empty() {
        without_empty_fields(&subscription)?
    } else {
        masked(&replacement(subscription)?, &mask)?
    };
    saved(rest.send(Method::PATCH, &path, Some(patch)).await?).await
}

fn path_of(field: &str, id: &str) -> Result<String, Status> {
    Ok(format!("/reporting/subscription/{}", segment(field, id)?))
}

/// Protobuf does not tell an empty field from a missing one.
fn without_empty_fields(subscription: &ReportSubscription) -> Result<Value, Status> {
    let mut json = serde_json::to_value(subscription).map_err(unconvertible)?;
    remove_fields(&mut json, |field| match field {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(is_set) => !is_set,
        Value::Number(_) => false,
    });
    Ok(json)
}

/// The patch that would replace every field, and reset those that are empty.
fn replacement(mut subscription: ReportSubscription) -> Result<Value, Status> {
    fn empty_text_as_null(field: &mut Value) {
        match field {
            Value::String(text) if text.is_empty() => *field = Value::Null,
            Value::Object(fields) => fields.values_mut().for_each(empty_text_as_null),
            _ => {}
        }
    }
    subscription.filters.get_or_insert_default();
    let preferences = subscription.delivery_preferences.get_or_insert_default();
    for channel in Channel::ALL {
        preferences.notification_settings.entry(channel.to_string()).or_default();
    }
    // In a patch, null would leave these as they are.
    for (field, default) in [(&mut preferences.timezone, "UTC"), (&mut subscription.status, "active")] {
        if field.is_empty() {
            default.clone_into(field);
        }
    }
    let mut patch = serde_json::to_value(&subscription).map_err(unconvertible)?;
    empty_text_as_null(&mut patch);
    // It has no default, so an empty one is rejected.
    patch["subscriber_id"] = subscription.subscriber_id.into();
    Ok(patch)
}

/// The fields of a patch that a mask names.
fn masked(fields: &Value, mask: &[String]) -> Result<Value, Status> {
    let mut patch = Value::Object(Map::new());
    for path in mask {
        let Some(field) = path.split('.').try_fold(fields, |parent, name| parent.get(name)) else {
            return Err(Status::invalid_argument(format!(
                "update_mask: \"{path:.100}\"; expected a field that can be changed, such as status or filters.when"
            )));
        };
        *path.split('.').fold(&mut patch, |parent, name| &mut parent[name]) = field.clone();
    }
    Ok(patch)
}

/// A response without its subscriptions.
fn outcome_of(response: &Response) -> SubscriptionResponse {
    let warnings = response.headers().get_all(WARNING_HEADER).into_iter();
    SubscriptionResponse {
        created: response.status() == StatusCode::CREATED,
        warnings: warnings.flat_map(|text| text.to_str()).map(str::to_owned).collect(),
        ..SubscriptionResponse::default()
    }
}

async fn saved(response: Response) -> Result<SubscriptionResponse, Status> {
    let mut outcome = outcome_of(&response);
    let mut subscription: ReportSubscription = read(response).await?;
    // After a change, the body's warnings are those of the request. Unlike the headers, they are complete.
    outcome.warnings = std::mem::take(&mut subscription.warnings);
    outcome.subscriptions.push(subscription);
    Ok(outcome)
}
