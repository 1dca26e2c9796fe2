//! Lists the distributor's rows that have no creator. Customers of their tenant can see them.

use distributor_api::destination::{Unassigned, WithoutCreator};
use http_client::Credentials;

use super::finding::Finding;
use super::location::Location;
use crate::gateway::Gateway;

const PATH: &str = "/api/v1/distribution/without-creator";

/// Queries the distributor, or lb if the distributor's port is not published.
pub(super) async fn examine(
    location: Location<'_>,
    running: &[(&str, u16)],
    credentials: &Credentials,
) -> Vec<Finding> {
    let Some(url) = location.url_or_lb("distributor", running) else {
        return Vec::new();
    };
    let request = async || {
        let server = Gateway::new(&url, credentials)?;
        server.get::<WithoutCreator>(PATH).await
    };
    match request().await {
        Ok(rows) => findings(&rows),
        // An installation need not have a distributor behind lb.
        Err(_) if running.iter().all(|(name, _)| *name != "distributor") => Vec::new(),
        Err(error) => vec![Finding::hint(
            "creator",
            format!("webhooks without a creator were not checked: {error:#}"),
            "with SECURE=1, set API_KEY to a key with the roles viewer and metrics",
        )],
    }
}

fn findings(rows: &WithoutCreator) -> Vec<Finding> {
    const ASSIGN: &str = r#"with "creator":"staff" or "customer""#;
    const EXPOSED: &str = "customers can change it, and it gets the staff's events and networks";
    let hint = |kind: &str, row: &Unassigned, exposure: &str, advice: String| {
        let found = format!("{kind} {:?} of the tenant {:?} has no creator: {exposure}", row.name, row.tenant);
        Finding::hint("creator", found, advice)
    };
    let destinations = rows
        .destinations
        .iter()
        .map(|row| hint("destination", row, EXPOSED, format!("PUT /api/v1/destinations/{} {ASSIGN}", row.id)));
    let subscriptions = rows.subscriptions.iter().map(|row| {
        hint("subscription", row, EXPOSED, format!("send it to POST /api/v1/reporting/subscribe again, {ASSIGN}"))
    });
    let rules = rows.rules.iter().map(|row| {
        hint("rule", row, "customers can read it", "send it to PUT /api/v1/distribution/rules again".to_owned())
    });
    destinations.chain(subscriptions).chain(rules).collect()
}

#[cfg(test)]
mod tests {
    use axum::routing::get;
    use axum::{Json, Router};
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;

    async fn serve(router: Router) -> u16 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move { axum::serve(listener, router).await });
        port
    }

    #[tokio::test]
    async fn each_row_without_a_creator_is_a_hint() {
        let row = |name: &str| json!([{ "tenant": "default", "id": "7", "name": name }]);
        let rows = json!({ "destinations": row("shop"), "subscriptions": row("daily"), "rules": row("heavy") });
        let port = serve(Router::new().route(PATH, get(move || std::future::ready(Json(rows.clone()))))).await;
        let findings = examine(Location::Host("127.0.0.1"), &[("lb", port)], &Credentials::default()).await;
        let names: Vec<_> = findings.iter().filter_map(|finding| finding.found.split('"').nth(1)).collect();
        assert_eq!(names, ["shop", "daily", "heavy"]);
        assert!(findings[0].advice.starts_with("PUT /api/v1/destinations/7 "), "{findings:?}");
    }

    #[tokio::test]
    async fn a_failed_request_to_the_distributor_is_a_hint() {
        let port = serve(Router::new()).await;
        let findings = examine(Location::Host("127.0.0.1"), &[("distributor", port)], &Credentials::default()).await;
        assert!(findings[0].found.contains("404"), "{findings:?}");
        assert_eq!(examine(Location::Host("127.0.0.1"), &[("lb", port)], &Credentials::default()).await, []);
    }
}
