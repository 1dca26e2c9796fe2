//! Schedules, the log of events and ticks, and the starts and steps that are published.

use std::collections::BTreeSet;

use clock::Timestamp;
use db::testing::Server;
use reqwest::Method;
use serde_json::{Value, json};
use test_support::eventually;
use workflow_api::WorkflowStatus::{Completed, Failed};
use workflow_api::definitions::DefinitionList;
use workflow_api::triggers::{TriggerEntry, TriggerList, TriggerOutcome};

use super::program::Workflows;
use super::shop::{Reply, Shop};

const EACH_SECOND: &str = "* * * * * *";

fn scheduled(version: u32, schedule: &Value) -> Value {
    let parameters = json!({ "tick": "${workflow.scheduled_at}", "zone": "${input.zone}", "version": version });
    json!({ "id": "patrol", "version": version, "schedule": schedule, "inputs": { "zone": { "type": "string", "default": "north" } },
        "steps": [{ "id": "fly", "for_each": "${[1]}", "service": "shop", "action": "fly", "parameters": parameters }] })
}

async fn entries(workflows: &Workflows, id: &str) -> Vec<TriggerEntry> {
    let path = format!("/workflow-definitions/{id}/triggers");
    workflows.get::<TriggerList>(&path).await.items
}

async fn entry(workflows: &Workflows, id: &str, outcome: TriggerOutcome) -> TriggerEntry {
    eventually(&format!("{id} has the outcome {outcome}"), async || {
        entries(workflows, id).await.into_iter().rfind(|entry| entry.outcome == outcome)
    })
    .await
}

/// Each version, newest first, with its pattern if it is scheduled.
async fn patterns(workflows: &Workflows) -> Vec<Option<String>> {
    let list: DefinitionList = workflows.get("/workflow-definitions").await;
    list.definitions.into_iter().map(|row| Some(row.schedule?.cron)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn several_services_start_each_tick_once_across_versions() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let (shop, database) = (Shop::start().await, Some(server.new_database()));
    let mut services = Vec::new();
    for _ in 0..3 {
        services.push(Workflows::start_on(database.clone(), &shop, &[]).await);
    }
    let schedule = json!({ "cron": EACH_SECOND, "timezone": "Europe/Rome", "missed": "all" });
    for (version, service) in (1..).zip(&services) {
        service.define(scheduled(version, &schedule)).await;
        eventually("the version has started twice", async || {
            let requests = shop.requests("fly");
            let own = requests.iter().filter(|request| request.body["version"] == version);
            (own.count() >= 2).then_some(())
        })
        .await;
    }
    for version in 1..=3 {
        let path = format!("/workflow-definitions/patrol/{version}");
        assert_eq!(services[0].call(Method::PUT, &path, json!({ "status": "archived" })).await.0, 200);
    }
    // Archiving may record one due tick as missed.
    let mut started = entries(&services[1], "patrol").await;
    started.retain(|entry| entry.outcome == TriggerOutcome::Started);
    started.sort_by_key(|entry| entry.scheduled_at);
    let ticks: Vec<Timestamp> = started.iter().map(|entry| entry.scheduled_at.unwrap()).collect();
    assert!(ticks.windows(2).all(|pair| pair[1].since(pair[0]).as_millis() == 1_000), "{ticks:?}");
    for entry in &started {
        let status = services[2].wait(entry.workflow_id.as_ref().unwrap(), Completed).await;
        assert_eq!(status.workflow.scheduled_at, entry.scheduled_at);
    }
    let flown: BTreeSet<_> = shop.requests("fly").into_iter().map(|request| request.body["tick"].to_string()).collect();
    assert_eq!(flown, ticks.iter().map(|tick| json!(tick).to_string()).collect());
    assert_eq!(shop.done().len(), ticks.len());
    assert_eq!(shop.requests("fly")[0].body["zone"], "north");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schedule_follows_the_default_version_and_mistakes_are_rejected() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (schedule, field) in [
        (json!({ "cron": "0 6 * *" }), "schedule.cron"),
        (json!({ "cron": "0 0 30 2 *" }), "schedule.cron"),
        (json!({ "cron": "@daily", "timezone": "Rome" }), "schedule.timezone"),
        (json!({ "cron": "@daily", "time_zone": "Europe/Rome" }), "schedule.time_zone"),
        (json!({ "cron": "@daily", "overlap": "never" }), "schedule.overlap"),
        (json!({ "cron": "@daily", "input": { "zone": 5 } }), "schedule.input.zone"),
    ] {
        let (status, error) = workflows.call(Method::POST, "/workflow-definitions", scheduled(1, &schedule)).await;
        assert_eq!((status, error["details"]["field"].as_str()), (400, Some(field)), "{error}");
    }
    let [first, second] = ["0 0 0 1 1 * 2998", "0 0 0 1 1 * 2999"];
    workflows.define(scheduled(1, &json!({ "cron": first }))).await;
    let mut draft = scheduled(2, &json!({ "cron": second }));
    draft["status"] = json!("draft");
    workflows.define(draft).await;
    assert_eq!(patterns(&workflows).await, [None, Some(first.to_owned())]);
    for (method, version, status, expected) in [
        (Method::PUT, 2, "active", &[Some(second), None][..]),
        (Method::PUT, 2, "deprecated", &[None, Some(first)]),
        (Method::PUT, 1, "archived", &[None, None]),
        (Method::PUT, 1, "active", &[None, Some(first)]),
        (Method::DELETE, 1, "", &[None]),
        (Method::DELETE, 2, "", &[]),
    ] {
        let body = json!((method == Method::PUT).then(|| json!({ "status": status })));
        let path = format!("/workflow-definitions/patrol/{version}");
        assert_eq!(workflows.call(method, &path, body).await.0, 200);
        let found = patterns(&workflows).await;
        assert_eq!(found.iter().map(Option::as_deref).collect::<Vec<_>>(), expected);
        assert_eq!(workflows.has_open_jobs(), expected.iter().any(Option::is_some));
    }
    let gone = workflows.call(Method::GET, "/workflow-definitions/patrol/triggers", Value::Null);
    assert_eq!((gone.await.0, &*workflows.execute("SELECT owner FROM schedules")), (404, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_version_switches_the_schedule_off_and_on() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    for (version, enabled) in (1..).zip([false, true, false]) {
        let schedule = json!({ "cron": "0 0 0 1 1 * 2999", "enabled": enabled });
        workflows.define(scheduled(version, &schedule)).await;
        assert_eq!(patterns(&workflows).await.iter().any(Option::is_some), enabled);
        assert_eq!(workflows.has_open_jobs(), enabled);
    }
    let (path, status) = ("/workflow-definitions/patrol/3", |status| json!({ "status": status }));
    for (method, body, resumes) in [
        (Method::PUT, status("archived"), true),
        (Method::PUT, status("deprecated"), false),
        (Method::PUT, status("active"), false),
        (Method::DELETE, Value::Null, true),
    ] {
        let (_, response) = workflows.call(method, path, body).await;
        assert_eq!(response["warnings"].to_string().contains("its schedule runs"), resumes, "{response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_event_id_has_new_keys_only_if_a_client_sends_other_data() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    workflows.register_itself().await;
    let cases = [(false, 5, 1), (false, 5, 1), (false, 6, 2), (true, 7, 3), (true, 8, 3)];
    for (version, (is_from_step, data, charges)) in (1..).zip(cases) {
        let document = json!({ "id": "bill", "version": version, "data_subject": "q", "trigger": { "event": "due" },
            "steps": [{ "id": "charge", "service": "shop", "action": "charge" }] });
        workflows.define(document).await;
        let event = json!({ "event": "due", "id": "r1", "data": data });
        if is_from_step {
            let steps = json!([{ "id": "tell", "service": "workflow", "action": "events", "parameters": event }]);
            workflows.begin(steps, json!({})).await;
        } else {
            assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
        }
        let started = entry(&workflows, "bill", TriggerOutcome::Started).await;
        workflows.wait(&started.workflow_id.unwrap(), Completed).await;
        assert_eq!((shop.requests("charge").len(), shop.done().len()), (version, charges));
        let erase = workflows.call(Method::POST, "/workflows/erase", json!({ "data_subject": "q" }));
        assert_eq!(erase.await.1["erased"], 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ticks_that_start_nothing_leave_a_trace() {
    let shop = Shop::start().await;
    let mut workflows = Workflows::start(&shop).await;
    let schedule = json!({ "cron": EACH_SECOND, "overlap": "skip" });
    let document = json!({ "id": "ask", "schedule": schedule, "steps": [{ "id": "a", "type": "human_task" }] });
    workflows.define(document).await;
    let open = entry(&workflows, "ask", TriggerOutcome::Started).await.workflow_id.unwrap();
    let skipped = entry(&workflows, "ask", TriggerOutcome::Skipped).await;
    assert!(skipped.reason.unwrap().contains(open.as_str()) && !skipped.is_problem);

    workflows.kill().await;
    workflows.execute("UPDATE schedules SET next_at = next_at - 3600000");
    workflows.start_again().await;
    let missed = entry(&workflows, "ask", TriggerOutcome::Missed).await;
    assert!(missed.reason.unwrap().starts_with("the ticks from") && missed.is_problem);
    assert_eq!(workflows.list("").await.count, 1);

    // `KEEP_MAX_GB` applies only to SQLite.
    let full = Workflows::start_on(None, &shop, &["--keep-max-gb=0.000001"]).await;
    full.define(scheduled(1, &json!({ "cron": EACH_SECOND }))).await;
    let waiting = entry(&full, "patrol", TriggerOutcome::Error).await;
    assert!(waiting.reason.unwrap().contains("KEEP_MAX_GB"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_author_finds_why_an_event_started_nothing() {
    use TriggerOutcome::{ConditionFalse, Error, Started};
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let cases = [
        ("broken", "input.data.weight / 'x' > 5", Error, Some("trigger.condition")),
        ("fine", "input.data.weight > 5", Started, None),
        ("light", "input.data.weight < 5", ConditionFalse, None),
        ("misspelt", "input.data.wieght > 5", ConditionFalse, Some("wieght")),
    ];
    for (id, condition, ..) in cases {
        let (trigger, step) =
            (json!({ "event": "weighed", "condition": condition }), json!({ "id": "a", "type": "human_task" }));
        workflows.define(json!({ "id": id, "trigger": trigger, "steps": [step] })).await;
    }
    let send = async |event: Value| assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
    send(json!({ "id": "e1", "event": "weighed", "data": { "weight": 9 } })).await;
    for (index, (id, _, outcome, problem)) in cases.into_iter().enumerate() {
        let entry = entry(&workflows, id, outcome).await;
        assert_eq!((entry.event_id.as_deref(), entry.is_problem), (Some("e1"), problem.is_some()));
        assert_eq!(entry.workflow_id.is_some(), outcome != ConditionFalse);
        let row = workflows.get::<DefinitionList>("/workflow-definitions").await.definitions.remove(index);
        assert_eq!((&*row.trigger.unwrap().event, row.warnings.len()), ("weighed", problem.iter().len()));
        assert!(row.warnings.concat().contains(problem.unwrap_or_default()), "{:?}", row.warnings);
    }

    for id in ["broken", "fine", "light"] {
        let path = format!("/workflow-definitions/{id}/1");
        assert_eq!(workflows.call(Method::DELETE, &path, Value::Null).await.0, 200);
    }
    // Concurrent transactions do not see each other's entries, so the last one runs alone.
    for count in [104, 1] {
        for _ in 0..count {
            send(json!({ "event": "weighed", "data": { "wieght": 1 } })).await;
        }
        eventually("all are handled", async || {
            workflows.execute("SELECT id FROM jobs WHERE kind = 'start' LIMIT 1").is_empty().then_some(())
        })
        .await;
    }
    let kept = entries(&workflows, "misspelt").await;
    assert!(kept.last().unwrap().is_problem, "others do not push a problem out");
    assert_eq!(kept.len(), 101);
}

#[tokio::test(flavor = "multi_thread")]
async fn starts_and_steps_reach_the_distributor_after_an_outage_and_a_crash() {
    let (shop, distributor) = (Shop::start().await, Shop::start().await);
    distributor.open(false);
    let service = format!("--services=distributor={}", distributor.url());
    let mut workflows = Workflows::start_with(&shop, &[&service]).await;
    shop.reply("ship", [Reply::Status(400)]);
    let steps = json!([
        { "id": "pay", "service": "shop", "action": "pay", "compensate": { "action": "refund" } },
        { "id": "ask", "type": "human_task", "depends_on": ["pay"], "condition": "false" },
        { "id": "ship", "service": "shop", "action": "ship", "depends_on": ["pay"] },
        { "id": "never", "type": "wait", "for": 1, "depends_on": ["ship"] },
    ]);
    let id = workflows.begin(steps, Value::Null).await;
    workflows.wait(&id, Failed).await;
    workflows.kill().await;
    distributor.open(true);
    workflows.start_again().await;
    let mut events = eventually("everything has been sent", async || {
        let is_sent = workflows.execute("SELECT owner FROM progress_outbox").is_empty() && !workflows.has_open_jobs();
        let batches = distributor.requests("distribution/workflow-progress").into_iter();
        let events = batches.flat_map(|batch| batch.body["events"].as_array().unwrap().clone());
        is_sent.then(|| events.collect::<Vec<_>>())
    })
    .await;
    events.sort_by_key(|event| event["data"]["sequence"].as_i64());
    events.dedup();
    let name = |event: &Value| {
        assert!(event["data"]["id"] == id.as_str() && event["chain"].is_string(), "{event}");
        let (kind, step) = (event["type"].as_str().unwrap(), event["data"]["step"].as_str());
        format!("{} {}", kind.rsplit('_').next().unwrap(), step.unwrap_or("workflow"))
    };
    assert_eq!(
        events.iter().map(name).collect::<Vec<_>>().join(", "),
        "started workflow, started pay, completed pay, skipped ask, started ship, failed ship, compensated pay"
    );
}

async fn scan(workflows: &Workflows, data: Value) {
    let event = json!({ "event": "scanned", "data": data });
    assert_eq!(workflows.call(Method::POST, "/events", event).await.0, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_trigger_that_failed_respects_the_declared_inputs() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let inputs = json!({ "data": "object", "limit": { "type": "number", "default": 5 } });
    let trigger = json!({ "event": "scanned", "condition": "input.data.kg - 'x' > 0" });
    let steps = json!([{ "id": "fly", "service": "shop", "action": "fly", "parameters": ["${input.limit}"] }]);
    let document = json!({ "id": "scan", "inputs": inputs, "trigger": trigger, "steps": steps });
    workflows.define(document).await;
    for (count, data, expected) in [(1, json!(7), 409), (2, json!({ "kg": 1 }), 200)] {
        scan(&workflows, data).await;
        let newest = eventually("the failed start is stored", async || {
            let mut items = workflows.list("").await.items;
            (items.len() == count).then(|| items.remove(0).workflow_id)
        })
        .await;
        let (status, response) = workflows.post(&format!("/workflows/{newest}/retry")).await;
        assert_eq!(status, expected, "{response}");
        workflows.wait(&newest, if status == 200 { Completed } else { Failed }).await;
    }
    assert_eq!(shop.requests("fly")[0].body, json!([5]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_item_does_not_get_the_event_that_triggered_its_parent() {
    let shop = Shop::start().await;
    let workflows = Workflows::start(&shop).await;
    let trigger = json!({ "event": "scanned", "condition": "input.data == 1" });
    let steps = json!([{ "id": "next", "for_each": ["a"], "type": "event_wait", "event": "scanned" }]);
    workflows.define(json!({ "id": "scan", "trigger": trigger, "steps": steps })).await;
    scan(&workflows, json!(1)).await;
    let started = entry(&workflows, "scan", TriggerOutcome::Started).await;
    scan(&workflows, json!(2)).await;
    let status = workflows.wait(&started.workflow_id.unwrap(), Completed).await;
    assert_eq!(status.steps["next"].result.to_value(), json!([2]));
}
