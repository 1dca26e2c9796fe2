//! The secrets that sign webhooks and callbacks, and the mask that stands for any secret in a response.

use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::WebhookSecret;

/// Stands for a secret in responses. In a request it keeps the stored one.
pub const MASK: &str = "********";
/// The length of a signing key, as Standard Webhooks specifies it.
pub const KEY_BYTES: RangeInclusive<usize> = 24..=64;
/// How long the old secrets still sign, unless a rotation says otherwise.
pub const OLD_SECRET_VALID_SEC_DEFAULT: u32 = 24 * 3_600;
/// The longest time for which old secrets can still sign.
pub const OLD_SECRET_VALID_SEC_MAX: u32 = 30 * 24 * 3_600;

/// How to replace a signing secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Rotation {
    /// The new secret. The default is a random one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<WebhookSecret>")]
    pub secret: Option<String>,
    /// How long the old secrets still sign. 0 ends them at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = OLD_SECRET_VALID_SEC_MAX), extend("default" = OLD_SECRET_VALID_SEC_DEFAULT))]
    pub old_secret_valid_sec: Option<u32>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct CallbackSecret {
    /// Signs the callbacks of the tenant's submissions and batches, in the same way as a destination's secret signs its webhooks.
    #[schemars(pattern("^whsec_"))]
    pub secret: String,
}
