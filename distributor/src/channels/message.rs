//! What every channel gets, and what it returns.

use std::time::Duration;

use api_common::chain::Chain;
use clock::Timestamp;
use distributor_api::{Creator, DeliveryId, Priority};
use http::{HeaderMap, StatusCode};
use outbound::Reply;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::placement::Placement;
use crate::model::messages::presentation::Presentation;
use crate::model::reports::report_file::File;

/// How long a receiver may take.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// A message on its way to one receiver.
#[derive(Debug)]
pub(crate) struct Message {
    /// The same for every attempt, so that receivers can detect duplicates.
    pub(crate) id: DeliveryId,
    /// The type that receivers see.
    pub(crate) kind: String,
    /// When it happened.
    pub(crate) created_at: Timestamp,
    pub(crate) priority: Priority,
    /// Filled only for Kafka.
    pub(crate) placement: Placement,
    /// JSON
    pub(crate) body: String,
    pub(crate) configuration: Configuration,
    /// The secrets that sign the message.
    pub(crate) secrets: Vec<String>,
    /// Who chose the receiver's address.
    pub(crate) creator: Creator,
    /// What led to the message.
    pub(crate) chain: Chain,
    pub(crate) presented: Option<Box<Presented>>,
    pub(crate) requires_encryption: bool,
    /// The recipients of a mail who got it in earlier attempts.
    pub(crate) reached: Vec<String>,
}

/// What a message to a subscription, or a submitted file, has beside its body.
#[derive(Debug)]
pub(crate) struct Presented {
    pub(crate) presentation: Presentation,
    /// The submitted file, or the orders of a report as CSV.
    pub(crate) file: Option<File>,
}

impl Message {
    /// The type for a file name, with special characters replaced.
    pub(super) fn plain_kind(&self) -> String {
        let plain = |letter: char| {
            if letter.is_ascii_alphanumeric() || letter == '_' { letter } else { '-' }
        };
        self.kind.chars().map(plain).collect()
    }
}

/// The `data` of a message. None if a template, mapping or mask has given it another form.
pub(super) fn data_of<T: DeserializeOwned>(message: &Message) -> Option<T> {
    #[derive(Deserialize)]
    struct Body<T> {
        data: T,
    }
    serde_json::from_str::<Body<T>>(&message.body).ok().map(|body| body.data)
}

/// Builds a successful reply for a protocol other than HTTP.
pub(super) fn done(status: StatusCode, text: &str, took: Duration) -> Reply {
    Reply { status, headers: HeaderMap::new(), body: text.to_owned().into(), took }
}
