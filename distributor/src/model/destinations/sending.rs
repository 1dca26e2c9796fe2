//! What an attempt needs of its destination. Each message reads it, so it has none of the other columns.

use std::collections::BTreeMap;

use clock::Timestamp;
use db::Json;
use distributor_api::Creator;
use distributor_api::destination::{DestinationStatus, Protocol};
use error::Result;
use serde::Deserialize;

use super::configuration::Configuration;
use super::transform::Transform;
use crate::model::secrets::keyring::Keyring;
use crate::model::secrets::vault::{Sealed, SealedText, Vault};
use crate::model::stored::null_as_default;

#[derive(Debug, Deserialize)]
pub(crate) struct Sending {
    pub(crate) status: DestinationStatus,
    pub(crate) configuration: Sealed<Configuration>,
    pub(crate) field_mapping: Json<BTreeMap<String, String>>,
    pub(crate) transform: Option<Json<Transform>>,
    #[serde(with = "null_as_default")]
    pub(crate) creator: Creator,
    protocol: Protocol,
    secret: SealedText,
    old_secret: Option<SealedText>,
    old_secret_until: Timestamp,
}

impl Sending {
    /// The secrets that sign at this time, the newest first. Only webhooks are signed.
    pub(crate) fn secrets(&self, vault: &Vault, now: Timestamp) -> Result<Vec<String>> {
        if self.protocol != Protocol::Rest {
            return Ok(Vec::new());
        }
        let keyring = Keyring {
            secret: self.secret.clone(),
            old_secret: self.old_secret.clone(),
            old_secret_until: self.old_secret_until,
        };
        keyring.secrets(vault, now)
    }
}
