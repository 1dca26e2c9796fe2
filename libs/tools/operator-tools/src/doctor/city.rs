//! Checks that the stored city can be used.

use city_store::Status;
use http_client::Credentials;

use super::finding::Finding;
use super::location::Location;
use crate::gateway::Gateway;

const ADVICE: &str = "correct the key `zones_config`, or replace it with `dronedispatch city set FILE…`; \
                      deleting the key returns to the gateways' settings";

/// Requests the city's status from a gateway, or from lb if no gateway's port is published.
pub(super) async fn examine(
    location: Location<'_>,
    running: &[(&str, u16)],
    credentials: &Credentials,
) -> Option<Finding> {
    let url = location.url_or_lb("gateway", running)?;
    let request = async || {
        let server = Gateway::new(&url, credentials)?;
        server.get::<Status>("/zones/status").await
    };
    Some(match request().await {
        Ok(status) => finding(status),
        Err(error) => Finding::hint(
            "city",
            format!("the city was not checked: {error:#}"),
            "with SECURE=1, set API_KEY to a key with the roles viewer and metrics",
        ),
    })
}

fn finding(status: Status) -> Finding {
    if let Some(problem) = status.problem {
        return Finding::ill("city", problem, ADVICE);
    }
    let name = match &status.name {
        Some(name) => format!("{name:?}"),
        None if status.is_default => "the grid of the settings".to_owned(),
        None => "a city without a name".to_owned(),
    };
    let found = format!("{name}; chargers: {}, no-fly zones: {}", status.chargers, status.no_fly_zones);
    Finding::ok("city", found)
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use axum::{Json, Router};
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::super::finding::State;
    use super::*;

    #[tokio::test]
    async fn an_unusable_city_must_be_fixed_also_if_only_lb_is_published() {
        let problem = "zones_config cannot be used: missing field `rows`";
        let status = json!({"version": "1", "is_default": false, "chargers": 1, "no_fly_zones": 0, "problem": problem});
        let router = Router::new().route("/zones/status", get(move || std::future::ready(Json(status.clone()))));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let running = [("lb", listener.local_addr().unwrap().port())];
        tokio::spawn(async move { axum::serve(listener, router).await });
        let finding = examine(Location::Host("127.0.0.1"), &running, &Credentials::default()).await.unwrap();
        assert_eq!((finding.state, finding.found.as_str()), (State::Ill, problem));
    }
}
