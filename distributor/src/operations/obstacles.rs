//! Finds out why a message would fail at once if it were sent again. A resend or replay of it is rejected instead.

use distributor_api::DestinationId;
use distributor_api::destination::DestinationStatus;
use error::{Error, Result};

use super::context::Context;
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::destinations::destination::Destination;
use crate::model::messages::gate::{Candidate, Exit};
use crate::model::tenants::caller::Caller;
use crate::store::deliveries::Ended;
use crate::store::destinations;

/// The checks of one request.
pub(super) struct Obstacles<'a> {
    caller: &'a Caller,
    channels: &'a dyn EndpointCheck,
    /// The latest one that was read.
    destination: Option<Destination>,
}

impl<'a> Obstacles<'a> {
    pub(super) fn new(caller: &'a Caller, channels: &'a dyn EndpointCheck) -> Self {
        Self { caller, channels, destination: None }
    }

    /// The obstacle for every message to a destination, and what to do about it.
    pub(super) fn of_destination(
        &mut self,
        cx: &mut Context<'_>,
        id: &DestinationId,
        name: &str,
    ) -> Result<Option<String>> {
        if self.destination.as_ref().is_none_or(|known| known.id != *id) {
            self.destination = destinations::find(cx.tx, id)?.filter(|found| self.caller.creator.sees(found.creator));
        }
        Ok(match &self.destination {
            None => Some(format!(
                "the destination {name:?} was deleted; register it again, and submit the payload to it as a new message"
            )),
            Some(found) if found.status == DestinationStatus::Inactive => {
                Some(format!("the destination {:?} is inactive; set its status to active, then send again", found.name))
            }
            Some(_) => None,
        })
    }

    pub(super) fn of_message(&mut self, cx: &mut Context<'_>, message: &mut Ended) -> Result<Option<String>> {
        if message.is_erased {
            return Ok(Some("the payload was erased, so it cannot be sent again".to_owned()));
        }
        if let Some(id) = &message.destination_id
            && let Some(obstacle) = self.of_destination(cx, id, &message.destination_name)?
        {
            return Ok(Some(obstacle));
        }
        let (configuration, creator, transform) = match (&message.target, &self.destination) {
            (Some(target), _) => (target, message.creator, None),
            (None, Some(to)) => (&to.configuration, to.creator, to.transform.as_deref()),
            (None, None) => return Err(Error::internal("the delivery has neither a destination nor a target")),
        };
        let terms = message.terms.take().map(|terms| cx.vault.open_json(terms)).transpose()?;
        let candidate = Candidate {
            presentation: message.presentation.as_deref(),
            has_file: message.has_file,
            ..Candidate::new(&message.data_type, &terms.unwrap_or_default())
        };
        let exit = Exit::Address {
            configuration: &cx.vault.open(configuration)?,
            creator,
            masked_fields: transform.map_or(&[], |transform| &transform.masked_fields),
            channels: self.channels,
        };
        Ok(candidate.admit(exit, cx.now).err().map(|why| why.explain("sent again")))
    }
}
