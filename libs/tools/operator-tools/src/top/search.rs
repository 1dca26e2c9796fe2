//! Finds orders by their reference, however old they are.

use std::time::Duration;

use domain::order::REFERENCE_MAX_BYTES;
use serde::Deserialize;

use super::collect::{Collector, Order, Snapshot};

/// How long the search text must rest before the gateway gets it.
pub(super) const TYPING_PAUSE: Duration = Duration::from_millis(250);
/// Most orders that are read for one reference.
const FOUND_MAX: usize = 200;

#[derive(Deserialize)]
struct Page {
    items: Vec<Order>,
    next: Option<String>,
    #[serde(default)]
    warnings: Vec<String>,
}

impl Collector {
    /// Like [`Self::collect`], with the orders that have this reference, unless it is empty.
    pub(super) async fn collect_with(&self, reference: &str) -> Snapshot {
        if reference.is_empty() {
            return self.collect().await;
        }
        let path = format!("/deliveries?limit={FOUND_MAX}&reference={}", kv_api::encode_key(reference));
        let (mut snapshot, page) = tokio::join!(self.collect(), self.lb.get::<Page>(&path));
        let found = snapshot.found.insert(Vec::new());
        match page {
            Ok(page) => {
                *found = page.items;
                snapshot.errors.extend(page.warnings);
                let more =
                    page.next.map(|_| format!("only the newest {FOUND_MAX} orders with this reference are read"));
                snapshot.errors.extend(more);
            }
            Err(error) => snapshot.errors.push(format!("the search failed: {error:#}")),
        }
        snapshot
    }
}

impl Snapshot {
    /// The newest orders, and then the older ones that a search has found.
    pub(super) fn known_orders(&self) -> impl Iterator<Item = &Order> {
        let is_older = |found: &&Order| !self.newest.iter().any(|newest| newest.order.id == found.order.id);
        self.newest.iter().chain(self.found.iter().flatten().filter(is_older))
    }
}

/// Value parser: a reference.
pub(super) fn reference(text: &str) -> Result<String, String> {
    if (1..=REFERENCE_MAX_BYTES).contains(&text.len()) {
        Ok(text.to_owned())
    } else {
        Err(format!("1 to {REFERENCE_MAX_BYTES} bytes are expected"))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use axum::extract::Query;
    use axum::routing::get;
    use axum::{Json, Router};
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;
    use crate::top::{Table, View};

    #[tokio::test]
    async fn an_old_order_is_listed_with_the_warning_of_the_search() {
        let list = async |Query(query): Query<HashMap<String, String>>| {
            Json(match query.get("reference") {
                Some(text) => {
                    json!({"items": [{"id": "old", "reference": text}], "complete": false, "warnings": ["some may be missing"]})
                }
                None => json!({"items": [{"id": "new", "reference": "other"}]}),
            })
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, Router::new().route("/deliveries", get(list))).await });

        let mut view = View::new(Table::Orders);
        view.search = "A&b +é#".to_owned();
        let collector = Collector::new(&url, &url, &Default::default()).unwrap();
        let snapshot = collector.collect_with(view.reference()).await;
        view.refresh(&snapshot);
        assert_eq!(view.rows.iter().map(|row| row.id()).collect::<Vec<_>>(), ["old"]);
        assert_eq!(snapshot.errors.last().unwrap(), "some may be missing");
    }
}
