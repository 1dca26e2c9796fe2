//! Lets a service know where the receiver is.

use anyhow::{Context, bail};
use distributor_api::destination::{
    ConfigurationChange, DestinationChange, DestinationList, DestinationStatus, DestinationWithSecret, Protocol,
};
use http_client::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::gateway::Gateway;
use crate::screen;

/// The name under which it registers for webhooks.
const NAME: &str = "receive";

/// The request that ends a registration.
pub(super) struct Registration {
    lb: Gateway,
    method: Method,
    path: String,
    body: Value,
}

impl Registration {
    pub(super) async fn end(self) -> anyhow::Result<()> {
        let ended = self.lb.call(self.method, &self.path, &self.body).await;
        ended.context("it is still registered").map(drop)
    }
}

/// Registers for events, or registers the receiver of an earlier run again. Returns the secret of the signatures, too.
pub(super) async fn of_webhooks(
    lb: Gateway,
    endpoint: &str,
    events: &[String],
) -> anyhow::Result<(String, Registration)> {
    let api = "/api/v1/destinations";
    let body = json!(DestinationChange {
        name: Some(NAME.to_owned()),
        protocol: Some(Protocol::Rest),
        status: Some(DestinationStatus::Active),
        configuration: Some(ConfigurationChange {
            endpoint: Some(endpoint.to_owned()),
            events: Some(events.to_vec()),
            ..ConfigurationChange::default()
        }),
        ..DestinationChange::default()
    });
    let known = DestinationList::deserialize(lb.call(Method::GET, &format!("{api}/list"), &Value::Null).await?)?;
    let registered = match known.destinations.iter().find(|destination| destination.name == NAME) {
        None => show_warnings(lb.call(Method::POST, &format!("{api}/register"), &body).await?),
        Some(old) => {
            let old = format!("{api}/{}", old.destination_id);
            // The secret of the earlier run was not kept, so get a new one.
            let rotated = lb.call(Method::POST, &format!("{old}/rotate-secret"), &Value::Null).await?;
            show_warnings(lb.call(Method::PUT, &old, &body).await?);
            rotated
        }
    };
    let registered = DestinationWithSecret::deserialize(registered)?;
    let registration = Registration {
        lb,
        method: Method::PUT,
        path: format!("{api}/{}", registered.destination_id),
        body: json!(DestinationChange { status: Some(DestinationStatus::Deprecated), ..DestinationChange::default() }),
    };
    Ok((registered.secret, registration))
}

/// Prints the warnings of a response, such as that of an event name which matches nothing. Returns the response.
fn show_warnings(response: Value) -> Value {
    for warning in response["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        screen::complain(&format!("warning: {warning}"));
    }
    response
}

/// Registers as a service that workflows call.
pub(super) async fn of_service(lb: Gateway, endpoint: &str, name: &str) -> anyhow::Result<Registration> {
    let services = "/api/v1/services";
    let known = lb.call(Method::GET, services, &Value::Null).await?;
    let mut known = known["services"].as_array().into_iter().flatten();
    if let Some(url) = known.find(|service| service["name"] == name).map(|known| &known["url"])
        && url != endpoint
    {
        bail!("--service {name:?} is {url} already; choose another name, or remove it: DELETE {services}/{name}");
    }
    let path = format!("{services}/{name}");
    lb.call(Method::PUT, &path, &json!({ "url": endpoint })).await?;
    Ok(Registration { lb, method: Method::DELETE, path, body: Value::Null })
}
