//! Finding workflows: by their keys, by every combination of filters, and among the slow ones.

use reqwest::Method;
use serde_json::{Value, json};
use workflow_api::statistics::SlowWorkflows;

use super::program::Workflows;
use super::shop::Shop;

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_the_request_or_the_document() {
    let workflows = Workflows::start(&Shop::start().await).await;
    let document =
        json!({ "id": "order", "business_key": "${input.order}", "steps": [{ "id": "a", "type": "human_task" }] });
    workflows.define(document.clone()).await;
    let starts = json!({ "workflows": [
        { "workflow_definition_id": "order", "input": { "order": 1042 } },
        { "workflow_definition_id": "order", "input": { "order": 1 }, "business_key": 1042 },
        { "workflow": document, "input": { "order": 1 }, "business_key": "1042" },
        { "workflow_definition_id": "order", "input": { "order": [1042] } },
        { "workflow_definition_id": "order", "business_key": "two\nlines" },
        { "workflow_definition_id": "order", "data_subjct": "c-7" },
    ] });
    let (_, response) = workflows.call(Method::POST, "/workflows/bulk/start", starts).await;
    let results = &response["results"];
    let warning = results[3]["warnings"][0].as_str().unwrap();
    assert!(warning.contains("business_key") && warning.contains("[1042]"), "{warning}");
    let rejected = [4, 5].map(|number| &results[number]["details"]["field"]);
    assert_eq!(rejected, ["business_key", "data_subjct"]);
    assert_eq!(workflows.list("business_key=1042").await.count, 3);
    assert_eq!(workflows.list("business_key=1").await.count, 0);
    for query in ["business_key=", "business_key=%00", "step=a"] {
        let path = format!("/workflows?{query}");
        assert_eq!(workflows.call(Method::GET, &path, Value::Null).await.0, 400, "{query}");
    }
}

/// The ids of all pages of slow workflows.
async fn slow(workflows: &Workflows, limit: usize) -> Vec<String> {
    let (mut found, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let page: SlowWorkflows = workflows.get(&format!("/workflows/slow?limit={limit}&after={after}")).await;
        found.extend(page.items.iter().map(|item| item.workflow_id.to_string()));
        next = page.next;
    }
    found
}

/// Inserts 240 workflows: every combination of four definitions, five keys and six statuses, twice. Every 7th is an item.
const FILL: &str = "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < 239)
    INSERT INTO workflows (id, owner, body_hash, definition_id, version, document_hash, status, needs_decision, is_waiting,
        started_at, progressed_at, ended_at, log_length, state, business_key, parent_id, parent_step, item)
    SELECT 'w' || (1000 + n), 'default', '', 'd' || (n / 6 % 4), '1', '',
        CASE n % 6 WHEN 0 THEN 'completed' WHEN 1 THEN 'failed' WHEN 2 THEN 'compensating' ELSE 'running' END,
        CASE n % 6 WHEN 2 THEN 1 ELSE 0 END, CASE n % 6 WHEN 3 THEN 1 ELSE 0 END,
        CASE WHEN n % 6 < 2 THEN 9000000000000 ELSE n / 48 + 1 END, CASE n % 6 WHEN 4 THEN 9000000000000 ELSE 1 END,
        CASE WHEN n % 6 < 2 THEN 9000000001000 END, 0, '', 'k' || (n / 24 % 5),
        CASE n % 7 WHEN 0 THEN 'p' END, CASE n % 7 WHEN 0 THEN 's' || (n % 2) END, CASE n % 7 WHEN 0 THEN n END
    FROM numbers";

#[tokio::test(flavor = "multi_thread")]
async fn every_combination_of_filters_finds_what_a_scan_finds() {
    let workflows = Workflows::start(&Shop::start().await).await;
    workflows.execute(FILL);
    let statuses: [(&str, &[u32]); 4] = [
        ("", &[0, 1, 2, 3, 4, 5]),
        ("status=running&", &[3, 4, 5]),
        ("status=needs_decision&", &[2]),
        ("status=stuck&", &[2, 5]),
    ];
    type Filter = (&'static str, fn(u32) -> bool);
    let filters: [Filter; 3] = [
        ("definition=d1&", |n| n / 6 % 4 == 1),
        ("business_key=k2&", |n| n / 24 % 5 == 2),
        ("parent=p&step=s0&", |n| n % 14 == 0),
    ];
    for ((status, kinds), chosen) in statuses.into_iter().flat_map(|status| (0..8).map(move |bits| (status, bits))) {
        let filters = || (0..3).filter(|bit| chosen >> bit & 1 == 1).map(|bit| filters[bit]);
        let query: String = filters().map(|(text, _)| text).chain([status]).collect();
        let is_shown =
            |n: u32| !n.is_multiple_of(7) || query.contains("parent") || (status.contains("stuck") && n % 6 == 5);
        let matches = |n: &u32| kinds.contains(&(n % 6)) && is_shown(*n) && filters().all(|(_, test)| test(*n));
        let expected: Vec<String> = (0..240).rev().filter(matches).map(|n| format!("w{}", 1000 + n)).collect();
        let (mut found, mut next) = (Vec::new(), Some(String::new()));
        while let Some(after) = next {
            let page = workflows.list(&format!("{query}limit=25&after={after}")).await;
            found.extend(page.items.iter().map(|item| item.workflow_id.to_string()));
            next = page.next.map(|id| id.to_string());
        }
        assert_eq!(found, expected, "{query}");
    }

    let found = slow(&workflows, 7).await;
    let mut open: Vec<u32> = (0..240).filter(|n| n % 6 >= 2 && n % 7 != 0).collect();
    open.sort_by_key(|n| n / 6 % 4);
    assert_eq!(found, open.iter().map(|n| format!("w{}", 1000 + n)).collect::<Vec<_>>());

    let report: Value = workflows.get("/metrics/performance").await;
    let ended = (0..240).filter(|n| n % 6 < 2 && n % 7 != 0 && n / 6 % 4 == 3).count();
    let last = &report["definitions"][3];
    assert_eq!(json!([last["ended"], last["p95_sec"]]), json!([ended, 1.0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_workflows_are_found_among_many_definitions() {
    let workflows = Workflows::start(&Shop::start().await).await;
    // Each of 1,300 definitions has a completed and an open workflow. Those of the first 150 and of every 25th are slow.
    workflows.execute(
        "WITH RECURSIVE numbers (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers WHERE n < 2599)
         INSERT INTO workflows (id, owner, body_hash, definition_id, version, document_hash, status, needs_decision, is_waiting,
             started_at, progressed_at, ended_at, log_length, state)
         SELECT 'w' || n, 'default', '', 'd' || (1000 + n / 2), '1', '', CASE n % 2 WHEN 0 THEN 'running' ELSE 'completed' END, 0, 0,
             CASE WHEN n % 2 = 0 AND (n < 300 OR n % 50 = 0) THEN 1 ELSE 9000000000000 END, 0,
             CASE n % 2 WHEN 1 THEN 9000000001000 END, 0, '' FROM numbers",
    );
    let expected = (0..2600).step_by(2).filter(|n| *n < 300 || n % 50 == 0);
    assert_eq!(slow(&workflows, 1000).await, expected.map(|n| format!("w{n}")).collect::<Vec<_>>());
}
