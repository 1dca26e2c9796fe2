//! The service returns after days.

use reqwest::Method;
use serde_json::{Value, json};
use test_support::until;
use workflow_api::WorkflowStatus::Completed;

use super::program::Workflows;
use super::shop::{Reply, Shop};

fn poll(action: &str, within: &str) -> Value {
    json!({ "id": "poll", "service": "shop", "action": action, "until": "result.done == true", "every": "1h", "within": within })
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn a_get_poll_gets_a_last_attempt_and_nothing_else_does() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let pay = json!({ "id": "pay", "service": "shop", "action": "pay", "depends_on": ["poll"] });
    let each = |steps| json!([{ "id": "all", "for_each": "${input.list}", "steps": steps }]);
    let (within, timeout) = (Some("was not met in time"), Some("longer than its timeout"));
    let wait_between = json!([
        { "id": "first", "service": "shop", "action": "GET i" },
        { "id": "wait", "type": "wait", "for": "1d", "depends_on": ["first"] },
        { "id": "poll", "service": "shop", "action": "GET i", "until": "result.done == true", "depends_on": ["wait"] },
    ]);
    let mut cases = Vec::new();
    for (path, steps, limit, is_done, failure) in [
        ("a", json!([poll("GET a", "1d")]), "30d", true, None),
        ("b", json!([poll("GET b", "1d")]), "2d", true, None),
        ("c", each(json!([poll("GET c", "20d")])), "2d", true, None),
        ("d", json!([poll("GET d", "1d")]), "30d", false, within),
        ("e", json!([poll("GET e", "20d")]), "2d", false, timeout),
        ("f", json!([poll("POST f", "1d")]), "30d", true, within),
        ("g", json!([poll("GET g", "1d"), pay]), "2d", true, timeout),
        ("h", each(json!([poll("GET h", "1d"), pay])), "2d", true, timeout),
        ("i", wait_between, "2d", true, None),
    ] {
        shop.reply(path, [false, is_done].map(|done| Reply::Done(json!({ "done": done }))));
        let body = json!({ "name": path, "steps": steps, "timeout": limit, "input": { "list": [1] } });
        cases.push((workflows.start_workflow(body).await.workflow_id, failure));
    }
    let attempts = |workflows: &Workflows| {
        workflows.execute("SELECT CAST(count(*) AS TEXT) FROM step_attempts").parse::<usize>().unwrap()
    };
    until("each has polled", async || attempts(&workflows) == cases.len()).await;
    workflows.kill().await;
    shop.open(false);
    workflows.start_on_day(9).await;
    until("the shop is found to be down too", async || attempts(&workflows) > cases.len()).await;
    shop.open(true);
    for (id, failure) in cases {
        match failure {
            Some(why) => workflows.wait_for_failure(&id, why).await,
            None => drop(workflows.wait(&id, Completed).await),
        }
    }
    assert_eq!((shop.requests("f").len(), shop.requests("pay").len()), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn a_request_for_approval_is_sent_late_under_its_id() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    shop.open(false);
    let distributor = json!({ "url": shop.url() });
    assert_eq!(workflows.call(Method::PUT, "/services/distributor", distributor).await.0, 200);
    workflows.begin(json!([{ "id": "ask", "type": "human_task" }]), json!({})).await;
    let sent = || shop.requests("distribution/submit");
    until("it is tried", async || !sent().is_empty()).await;
    workflows.kill().await;
    shop.open(true);
    workflows.start_on_day(9).await;
    until("it is accepted", async || shop.done().contains(&sent()[0].key)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn an_event_is_kept_while_a_step_may_need_it() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let steps = json!([
        { "id": "first", "type": "event_wait", "event": "packed" },
        { "id": "then", "type": "event_wait", "event": "paid", "depends_on": ["first"] },
    ]);
    let send = async |workflows: &Workflows, name| {
        assert_eq!(workflows.call(Method::POST, "/events", json!({ "event": name })).await.0, 202);
    };
    let is_gone = |workflows: &Workflows, name| {
        workflows.execute(&format!("SELECT id FROM events WHERE name = '{name}'")).is_empty()
    };
    send(&workflows, "earlier").await;
    workflows.execute("UPDATE events SET created_at = created_at - 60000");
    let id = workflows.begin(steps, json!({})).await;
    send(&workflows, "paid").await;
    workflows.kill().await;
    workflows.start_on_day(9).await;
    until("a sweep has run", async || is_gone(&workflows, "earlier")).await;
    send(&workflows, "packed").await;
    workflows.wait(&id, Completed).await;
    workflows.kill().await;
    workflows.start_on_day(10).await;
    until("it is no longer kept", async || is_gone(&workflows, "paid")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn no_call_approval_or_event_overtakes_a_timeout() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let pay = json!({ "id": "pay", "service": "shop", "action": "pay", "retry": { "delay": "1h", "max_delay": "1h" } });
    let ask = json!({ "id": "ask", "type": "human_task", "timeout": "20d" });
    let paid = json!({ "id": "paid", "type": "event_wait", "event": "paid", "timeout": "20d" });
    shop.reply("pay", [Reply::Status(500), Reply::Status(500)]);
    for path in ["a", "b"] {
        shop.reply(path, [Reply::Done(json!({ "done": false })), Reply::Held(json!({ "done": true }))]);
    }
    let mut ids = Vec::new();
    for steps in [
        json!([ask, poll("GET a", "20d")]),
        json!([paid, poll("GET b", "20d")]),
        json!([pay]),
        json!([{ "id": "all", "for_each": "${input.list}", "steps": [pay] }]),
    ] {
        let body = json!({ "name": "late", "steps": steps, "timeout": "2d", "input": { "list": [1] } });
        ids.push(workflows.start_workflow(body).await.workflow_id);
    }
    until("each has called", async || workflows.execute("SELECT CAST(count(*) AS TEXT) FROM step_attempts") == "4")
        .await;
    workflows.kill().await;
    workflows.start_on_day(9).await;
    let decide = format!("/workflows/{}/steps/ask/decide", ids[0]);
    let decided = workflows.call(Method::POST, &decide, json!({ "decision": "approve" })).await;
    let sent = workflows.call(Method::POST, "/events", json!({ "event": "paid" })).await;
    assert_eq!((decided.0, sent.0), (409, 202));
    shop.release();
    for id in ids {
        workflows.wait_for_failure(&id, "longer than its timeout").await;
    }
    assert_eq!(shop.requests("pay").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn overdue_timers_fire_in_their_order() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let mut cases = Vec::new();
    for (wait, path) in [("3h", "unpaid"), ("1h", "ship")].repeat(10) {
        let steps = json!([
            { "id": "paid", "type": "event_wait", "event": "paid", "timeout": "2h" },
            { "id": "wait", "for_each": [1, 2], "steps": [{ "id": "item", "type": "wait", "for": wait }] },
            { "id": "ship", "service": "shop", "action": path, "depends_on": ["paid", "wait"], "join": "any" },
        ]);
        let body = json!({ "name": "race", "steps": steps, "timeout": "30d" });
        cases.push((workflows.start_workflow(body).await.workflow_id, path));
    }
    workflows.kill().await;
    workflows.start_on_day(1).await;
    for (id, path) in cases {
        match path {
            "unpaid" => workflows.wait_for_failure(&id, "did not come in time").await,
            _ => drop(workflows.wait(&id, Completed).await),
        }
    }
    assert_eq!((shop.requests("unpaid").len(), shop.requests("ship").len()), (0, 10));
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn a_step_named_like_a_kind_of_job_is_retried() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let steps = ["order", "report", "deadline", "tell"].map(|name| {
        shop.reply(name, [Reply::Status(500)]);
        json!({ "id": name, "service": "shop", "action": name, "retry": { "delay": "1h", "max_delay": "1h" } })
    });
    let body = json!({ "name": "names", "steps": steps, "timeout": "2d" });
    let id = workflows.start_workflow(body).await.workflow_id;
    until("each has called", async || workflows.execute("SELECT CAST(count(*) AS TEXT) FROM step_attempts") == "4")
        .await;
    workflows.kill().await;
    workflows.start_on_day(1).await;
    workflows.wait(&id, Completed).await;
}
