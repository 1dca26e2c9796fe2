//! Calls to the other services of this installation, when they require keys or certificates.
//!
//! A step acts for the tenant of its workflow, with a derived key. Only the addresses that `SERVICES` gives to our own names
//! get that key. Nobody can register a service through the API and receive it.

use std::time::{Duration, Instant};

use access::{Access, CUSTOMER, WORKFLOW_STEP};
use http::header::AUTHORIZATION;
use http_client::{Client, Error, Options};
use outbound::{Reply, Request, SendError};
use service::auth::DEFAULT_TENANT;

use crate::model::services::{DISTRIBUTOR, GATEWAY, WORKFLOW};

/// The names of our own services in `SERVICES`.
pub(super) const NAMES: [&str; 3] = [GATEWAY, DISTRIBUTOR, WORKFLOW];

/// A service that does not accept a connection within this time counts as unavailable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub(super) struct InternalClient {
    client: Client,
    access: Access,
}

impl InternalClient {
    /// `None` if our services require no credentials. They are then called like any other service.
    pub(super) fn new(access: &Access) -> Option<Self> {
        let client = Client::new(access.credentials(), Options::new(CONNECT_TIMEOUT, CONNECT_TIMEOUT));
        access.guard().map(|_| Self { client, access: access.clone() })
    }

    pub(super) async fn send(&self, service: &str, tenant: &str, mut request: Request<'_>) -> Result<Reply, SendError> {
        // At the gateway an operator can reach every tenant's orders, and ids in a workflow are untrusted. So act as a customer.
        let name = if service == GATEWAY && tenant != DEFAULT_TENANT { CUSTOMER } else { WORKFLOW_STEP };
        if let Some(key) = self.access.authorization(name, tenant) {
            request.headers.insert(AUTHORIZATION, key);
        }
        let failed = |error| match error {
            Error::Invalid(why) => SendError::Unusable(why),
            Error::Connect(why) => SendError::NoConnection(why.to_string()),
            error => SendError::NoAnswer(error.to_string()),
        };
        let (begun, call) = (Instant::now(), self.client.request(request.method, request.url));
        let response =
            call.headers(request.headers).body(request.body).timeout(request.timeout).send().await.map_err(failed)?;
        Ok(Reply {
            status: response.status(),
            headers: response.headers().clone(),
            body: response.beginning(request.reply_max_bytes).await.map_err(failed)?.into(),
            took: begun.elapsed(),
        })
    }
}
