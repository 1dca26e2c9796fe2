//! `/services`: what workflows may call.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::ServiceName;

/// Longest `token_env`, in characters.
pub const TOKEN_ENV_MAX: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Endpoint {
    #[schemars(example = &"http://payments:9100")]
    pub url: String,
    /// The environment variable of the workflow service that holds the bearer token.
    #[schemars(length(max = TOKEN_ENV_MAX), pattern("^[A-Z0-9_]*_TOKEN$"))]
    pub token_env: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Service {
    pub name: ServiceName,
    pub url: String,
    pub token_env: Option<String>,
}

impl Service {
    #[must_use]
    pub fn new(name: ServiceName, Endpoint { url, token_env }: Endpoint) -> Self {
        Self { name, url, token_env }
    }
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceList {
    pub services: Vec<Service>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RemovedService {
    pub removed: ServiceName,
}
