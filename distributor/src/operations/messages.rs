//! Opens a message, cancels it, and sends it again.

use distributor_api::DeliveryId;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::message::{Message, MessageDetails};
use error::{Error, Result};
use serde_json::value::RawValue;

use super::completion::refresh;
use super::context::Context;
use super::obstacles::Obstacles;
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::tenants::caller::Caller;
use crate::store::audit::Resource;
use crate::store::{deliveries, destinations, distributions, messages};

pub(crate) fn open(cx: &mut Context<'_>, caller: &Caller, id: &DeliveryId) -> Result<MessageDetails> {
    let message = messages::get(cx.tx, caller, id, cx.now)?;
    let content = distributions::content(cx.tx, &message.distribution_id)?;
    let payload = content.map(|content| cx.vault.open_payload(content.payload));
    let payload = payload.transpose()?.map(RawValue::from_string);
    Ok(MessageDetails {
        message,
        payload: payload.transpose().map_err(Error::internal)?,
        attempt_log: messages::attempts(cx.tx, cx.vault, id)?,
    })
}

/// Queues a message that has ended, under its old id. Returns its new state.
pub(crate) fn resend(
    cx: &mut Context<'_>,
    caller: &Caller,
    channels: &dyn EndpointCheck,
    id: &DeliveryId,
) -> Result<Message> {
    let message = messages::get(cx.tx, caller, id, cx.now)?;
    if let Some(waiting) = &message.waiting {
        return Err(Error::conflict(format!("the message has not ended: {}", waiting.detail)));
    }
    let mut route = deliveries::ended(cx.tx, id)?;
    if let Some(obstacle) = Obstacles::new(caller, channels).of_message(cx, &mut route)? {
        return Err(Error::conflict(obstacle));
    }
    let lane = match (&route.destination_id, &route.target) {
        (Some(destination), _) => destination.to_string(),
        (None, Some(target)) => deliveries::inline_lane(&caller.tenant, &cx.vault.open(target)?.lane()),
        (None, None) => return Err(Error::internal("the delivery has neither a destination nor a target")),
    };
    if !deliveries::resend(cx.tx, id, &lane, route.priority, cx.now)? {
        return Err(Error::conflict("the message is being sent again already"));
    }
    conclude(cx, caller, &message, AuditAction::Replay)
}

/// Cancels a message that waits, and no other of its distribution. Returns its new state.
pub(crate) fn cancel(cx: &mut Context<'_>, caller: &Caller, id: &DeliveryId) -> Result<Message> {
    let message = messages::get(cx.tx, caller, id, cx.now)?;
    if message.status.has_ended() {
        return Err(Error::conflict(format!("the message has ended; its status is {}", message.status)));
    }
    // The destination may have changed hands since the message was stored.
    if let Some(destination) = &message.destination_id
        && destinations::find(cx.tx, destination)?.is_some_and(|found| !caller.creator.sees(found.creator))
    {
        return Err(Error::conflict("the message's destination belongs to the staff, so only they can cancel it"));
    }
    if deliveries::cancel(cx.tx, &message.distribution_id, std::slice::from_ref(id), cx.now)? == 0 {
        return Err(Error::conflict(
            "the message is being sent and may arrive; cancel it when this attempt has failed",
        ));
    }
    conclude(cx, caller, &message, AuditAction::Cancel)
}

/// Logs what was done with a message, and updates its distribution. Returns its new state.
fn conclude(cx: &mut Context<'_>, caller: &Caller, message: &Message, action: AuditAction) -> Result<Message> {
    let id = &message.webhook_id;
    let details = AuditDetails::Resend { webhook_id: id.clone() };
    // A customer finds its own action in the log.
    let resource = match &message.destination_id {
        Some(destination) if caller.creator.is_customer() => Resource::DestinationOf(destination, caller.creator),
        _ => Resource::Distribution(&message.distribution_id),
    };
    cx.audit(&caller.tenant, action, resource, details)?;
    refresh(cx, &message.distribution_id)?;
    messages::get(cx.tx, caller, id, cx.now)
}
