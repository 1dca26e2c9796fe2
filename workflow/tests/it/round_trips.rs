//! The cost of a step on a PostgreSQL server that is far away.

use db::testing::Link;
use serde_json::json;
use workflow_api::WorkflowStatus;

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_step_takes_three_round_trips() {
    let (link, shop) = (Link::start(), Shop::start().await);
    let workflows = Workflows::start_on(Some(link.url.clone()), &shop, &[]).await;
    let step = |n: u32| {
        let before = Vec::from_iter(n.checked_sub(1).map(|n| format!("s{n}")));
        json!({ "id": format!("s{n}"), "service": "shop", "action": "work", "depends_on": before })
    };
    let id = workflows.begin((0..50).map(step).collect(), json!({})).await;
    workflows.wait(&id, WorkflowStatus::Completed).await;
    // Each connection first has to prepare the statements.
    let trips = link.take().results;
    assert!(trips.iter().filter(|trips| **trips <= 3).count() >= 10, "{trips:?}");
}
