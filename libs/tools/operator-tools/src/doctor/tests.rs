use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::location::Location;
use super::machine::Container;
use super::services::{ProbeResult, Probes, Ready};
use super::{Diagnosis, Finding, State};
use crate::ring::testing::{ring, waiting};

const ALL: [&str; 10] = [
    "kvstore_a",
    "kvstore_b",
    "kvstore_c",
    "kvfront",
    "gateway",
    "lb",
    "dispatcher",
    "drone",
    "distributor",
    "workflow",
];

fn all_ready_but(changed: &[(&'static str, ProbeResult)]) -> Vec<(&'static str, ProbeResult)> {
    let result = |name: &&'static str| {
        changed.iter().find(|(other, _)| other == name).map_or(ProbeResult::Ready, |(_, result)| result.clone())
    };
    ALL.iter().map(|name| (*name, result(name))).collect()
}

/// The response of a service with one failing check.
fn not_ready(check: &str, code: Option<&str>, error: &str) -> ProbeResult {
    let body = json!({"status": "not ready", "checks": {check: {"ok": false, "error": error, "code": code}}});
    ProbeResult::NotReady(serde_json::from_value::<Ready>(body).unwrap().unready())
}

fn of<'a>(findings: &'a [Finding], what: &str) -> &'a Finding {
    findings.iter().find(|finding| finding.what == what).unwrap()
}

fn container(service: &str, status: &str) -> Container {
    Container {
        service: service.to_owned(),
        name: format!("demo_{service}_1"),
        status: status.to_owned(),
        project: "demo".to_owned(),
        folder: String::new(),
        published: Vec::new(),
    }
}

#[test]
fn all_findings_are_ok_if_all_services_are_ready() {
    let findings = Probes::with(&all_ready_but(&[]), Vec::new(), None).findings();
    assert!(findings.len() == ALL.len() && findings.iter().all(|finding| finding.state == State::Ok), "{findings:?}");
}

#[test]
fn a_node_that_is_down_is_the_only_problem_reported() {
    let probes = Probes::with(&all_ready_but(&[("kvstore_b", ProbeResult::NotListening)]), Vec::new(), None);
    let findings = probes.findings();
    assert_eq!(of(&findings, "kvstore_b").state, State::Ill);
    assert!(of(&findings, "kvstore_b").advice.contains("start it"), "{findings:?}");
    assert_eq!(findings.iter().filter(|finding| finding.state != State::Ok).count(), 1);
}

#[test]
fn a_blocked_service_names_its_failing_dependency() {
    let changed = [
        ("kvstore_a", ProbeResult::NotListening),
        ("kvstore_b", ProbeResult::TimedOut),
        ("kvfront", not_ready("quorum", None, "1 of 3")),
        ("gateway", not_ready("kv", None, "503")),
        ("dispatcher", not_ready("rounds", None, "503")),
    ];
    let findings = Probes::with(&all_ready_but(&changed), Vec::new(), None).findings();
    let advice = |what: &str| of(&findings, what).advice.as_str();
    assert_eq!(advice("kvfront"), "it waits for kvstore_a and kvstore_b: fix that first");
    assert_eq!(advice("gateway"), "it waits for kvfront: fix that first");
    assert_eq!(advice("dispatcher"), "it waits for kvfront: fix that first");
    assert!(of(&findings, "kvfront").found.contains("quorum (1 of 3)"));
    assert!(of(&findings, "kvstore_b").found.contains("paused"));
}

#[test]
fn a_clock_that_was_set_back_is_blamed_instead_of_the_settings() {
    let error =
        "the node's clock was set back, and its versions are 3600 s ahead of it; that ends at 2027-01-15T09:00:00Z";
    let results = all_ready_but(&[("kvfront", not_ready("quorum", Some("clock_set_back"), error))]);
    let cluster = json!({"nodes": [{"name": "a", "up": false, "error": error, "code": "clock_set_back", "clock_ahead_ms": 3_600_000}]});
    let mut findings = Probes::with(&results, Vec::new(), Some(cluster)).findings();
    findings.retain(|finding| finding.state != State::Ok);
    assert_eq!(findings.len(), 2, "{findings:?}");
    for Finding { found, advice, .. } in findings {
        assert!(found.contains(error) && advice.contains("A clock was ahead"), "{found}: {advice}");
    }
}

#[test]
fn a_code_decides_whatever_the_error_says() {
    for (code, advice) in [
        ("clock_set_back", "A clock was ahead"),
        ("own_clock_set_back", "restart this kvfront"),
        ("own_clock_differs", "correct the wrong clock"),
    ] {
        let results =
            all_ready_but(&[("kvfront", not_ready("quorum", Some(code), "a commit has been running for 9 s"))]);
        let findings = Probes::with(&results, Vec::new(), None).findings();
        assert!(of(&findings, "kvfront").advice.contains(advice), "{findings:?}");
    }
    let cluster = json!({"nodes": [{"name": "a", "up": false, "error": "new words", "code": "clock_set_back"}]});
    let findings = Probes::with(&all_ready_but(&[]), Vec::new(), Some(cluster)).findings();
    assert!(of(&findings, "clock").advice.contains("A clock was ahead"));
}

#[test]
fn container_status_is_used_for_unpublished_ports() {
    let changed = [
        ("gateway", ProbeResult::NotListening),
        ("dispatcher", ProbeResult::NotListening),
        ("drone", ProbeResult::NotListening),
    ];
    let containers = vec![
        container("gateway", "Up 3 minutes (healthy)"),
        container("dispatcher", "Exited (137) 2 minutes ago"),
        container("drone", "Up 5 seconds (health: starting)"),
        container("rabbitmq", "Exited (0) 1 minute ago"),
    ];
    let findings = Probes::with(&all_ready_but(&changed), containers, None).findings();
    let state = |what: &str| of(&findings, what).state;
    assert_eq!(
        [state("gateway"), state("dispatcher"), state("drone"), state("rabbitmq")],
        [State::Ok, State::Ill, State::Ill, State::Hint]
    );
    assert!(of(&findings, "dispatcher").advice.starts_with("start it (`docker compose start dispatcher`)"));
}

#[test]
fn nothing_runs() {
    let findings = Probes::with(&[], Vec::new(), None).findings();
    assert!(findings.iter().all(|finding| finding.state != State::Ill), "{findings:?}");
    assert!(of(&findings, "system").advice.contains("docker compose up"));
    let occupied =
        Probes::with(&[("lb", ProbeResult::OtherProgram("another program".to_owned()))], Vec::new(), None).findings();
    let is_called_free = |what| of(&occupied, what).found.contains("free");
    assert_eq!(["kvfront", "lb", "system"].map(is_called_free), [true, false, false]);
    let advice = &of(&occupied, "lb").advice;
    assert!(
        advice.contains("LB_PORT=N") && advice.contains("--port-base N") && of(&occupied, "lb").state == State::Ill,
        "{advice}"
    );
}

#[test]
fn node_findings_come_from_the_cluster_status() {
    let node = |name: &str, up: bool, standing: &str, ahead: i64| json!({"name": name, "up": up, "standing": standing, "clock_ahead_ms": ahead, "error": if up { Value::Null } else { "refused".into() }});
    let cluster = |nodes: [Value; 3]| Some(json!({"hints_waiting": 16, "nodes": nodes}));
    let healthy = cluster([node("a", true, "voting", 3), node("b", true, "voting", -2), node("c", true, "voting", 0)]);
    let findings = Probes::with(&all_ready_but(&[]), Vec::new(), healthy).findings();
    assert_eq!(of(&findings, "cluster").found, "3 nodes up, 16 hints waiting");
    let unhealthy =
        cluster([node("a", false, "voting", 0), node("b", true, "filling", 0), node("c", true, "voting", 2_000)]);
    let findings = Probes::with(&all_ready_but(&[]), Vec::new(), unhealthy).findings();
    let found: Vec<_> = findings[10..].iter().map(|finding| (finding.state, finding.found.as_str())).collect();
    assert_eq!(
        found,
        [
            (State::Ok, "kvstore"),
            (State::Ill, "kvfront suspects a: refused"),
            (State::Hint, "b is filling"),
            (State::Ill, "c is 2000 ms ahead of kvfront")
        ]
    );
}

#[test]
fn a_dead_node_may_be_replaced_only_while_the_others_vote() {
    for (standing, is_advised) in [("voting", true), ("filling", false), ("returned", false)] {
        let other = json!({"name": "b", "up": true, "standing": standing, "error": "it waits for a"});
        let cluster = json!({"nodes": [{"name": "a", "up": false}, other]});
        let findings = format!("{:?}", Probes::with(&all_ready_but(&[]), Vec::new(), Some(cluster)).findings());
        assert_eq!(findings.contains("ring replace"), is_advised, "{findings}");
        assert_eq!(findings.contains("it waits for a"), !is_advised, "{findings}");
    }
}

#[test]
fn only_a_clock_that_causes_rejections_is_blamed() {
    let message = "this node's clock is 0.8 s ahead of that of its coordinators";
    let results = all_ready_but(&[("kvstore_a", not_ready("clock", Some("clock_ahead"), message))]);
    for (ahead_ms, rejections, is_blamed) in
        [(-800, 0, false), (0, 0, false), (0, 3, false), (800, 3, true), (-800, 3, true)]
    {
        let node = json!({"name": "a", "up": true, "clock_ahead_ms": ahead_ms, "clock_refusals": rejections});
        let findings = Probes::with(&results, Vec::new(), Some(json!({"nodes": [node]}))).findings();
        assert_eq!(format!("{findings:?}").contains("clock"), is_blamed, "{findings:?}");
    }
}

#[test]
fn a_rollback_is_reported_after_its_refill() {
    let node = json!({"name": "a", "up": true, "standing": "voting", "rollback_sec_ago": 7});
    let findings = Probes::with(&all_ready_but(&[]), Vec::new(), Some(json!({"nodes": [node]}))).findings();
    assert!(format!("{findings:?}").contains("a was found voting after a rollback, 7 s ago"), "{findings:?}");
}

/// The findings other than `Ok`, if the ring is as given and the nodes `down` do not run.
fn ring_problems(change: &kv_api::RingStatus, down: &[&'static str]) -> Vec<(State, String)> {
    let node =
        |node: &kv_api::RingNode| json!({"name": node.name, "up": !down.contains(&&*node.name), "error": "refused"});
    let cluster = json!({"nodes": change.nodes.iter().map(node).collect::<Vec<_>>(), "change": change});
    let absent: Vec<_> = down.iter().map(|name| (*name, ProbeResult::NotListening)).collect();
    let findings = Probes::with(&all_ready_but(&absent), Vec::new(), Some(cluster)).findings();
    let problems = findings.into_iter().filter(|finding| finding.state != State::Ok);
    problems.map(|finding| (finding.state, finding.found)).collect()
}

#[test]
fn a_ring_change_is_ill_only_while_it_is_stalled() {
    let changing = ring(2, "kvstore_a kvstore_b kvstore_c +d");
    let progress = "d joins; copying 40 %: 400 keys copied, 600 left";
    assert_eq!(ring_problems(&changing, &[]), [(State::Hint, format!("{progress}, about 30 s"))]);
    assert_eq!(
        ring_problems(&waiting(changing, "d does not respond"), &["d"]),
        [
            (State::Hint, "kvfront suspects d: refused".to_owned()),
            (State::Ill, format!("{progress}; waiting: d does not respond"))
        ]
    );
}

#[test]
fn a_leaving_or_removed_node_is_not_reported_as_missing() {
    let replacing = ring_problems(&ring(2, "-kvstore_a kvstore_b kvstore_c +d"), &["kvstore_a"]);
    assert!(replacing.iter().all(|(state, _)| *state == State::Hint), "{replacing:?}");
    let replaced = ring(4, "kvstore_b kvstore_c d");
    assert_eq!(ring_problems(&replaced, &["kvstore_a"]), []);
    let member = ring_problems(&replaced, &["kvstore_a", "kvstore_b"]);
    assert_eq!(member[0], (State::Ill, "port 9002: nothing is listening".to_owned()));
}

async fn serve(router: Router) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move { axum::serve(listener, router).await });
    port
}

/// The finding for the service `gateway`, whose port is the port base.
async fn gateway_finding(port: u16) -> Finding {
    let findings = Probes::run(Location::Host("127.0.0.1"), port, &Default::default()).await.unwrap().findings();
    of(&findings, "gateway").clone()
}

#[tokio::test]
async fn probes_classify_ready_unready_and_other_programs() {
    let ready = json!({"status": "ready", "checks": {"kv": {"ok": true, "last_success_sec_ago": 0.1, "error": null}}});
    let healthy = serve(Router::new().route("/ready", get(|| async move { Json(ready) }))).await;
    assert_eq!(gateway_finding(healthy).await.state, State::Ok);
    let not = json!({"status": "not ready", "checks": {"kv": {"ok": false, "last_success_sec_ago": null, "error": "503"}, "index": {"ok": true}}});
    let unhealthy =
        serve(Router::new().route("/ready", get(|| async move { (StatusCode::SERVICE_UNAVAILABLE, Json(not)) }))).await;
    let found = gateway_finding(unhealthy).await;
    assert!(found.state == State::Ill && found.found.ends_with("not ready: kv (503)"), "{found:?}");
    let other = serve(Router::new().route("/", get(|| async { "hello" }))).await;
    assert!(gateway_finding(other).await.found.contains("another program"));
}

#[tokio::test]
async fn any_ready_gateway_reveals_a_broker_failure() {
    let blocked = bus::PublishError::Blocked { topic: "orders".to_owned() };
    let unavailable = bus::PublishError::Unavailable("refused".to_owned());
    let reworded = bus::PublishError::Unavailable("new words".to_owned());
    for (error, code, expected) in [
        (None, None, None),
        (Some(unavailable), Some("failed"), Some(State::Hint)),
        (Some(blocked), Some("failed"), Some(State::Hint)),
        (Some(reworded), Some("broker_blocked"), Some(State::Ill)),
    ] {
        let error = error.map(|error| error.to_string());
        let ready = json!({"status": "ready", "checks": {"hints": {"ok": true, "error": error, "code": code}}});
        let affected = serve(Router::new().route("/ready", get(Json(ready)))).await;
        let cluster = json!({"lb": {"says": {"backends": {format!("127.0.0.1:{affected}"): {}}}}});
        let other =
            Router::new().route("/ready", get(Json(json!({"status": "ready"})))).route("/cluster", get(Json(cluster)));
        for first in [affected, serve(other).await] {
            let running = [("gateway", first)];
            let finding = super::broker::examine(Location::Host("127.0.0.1"), &running, &[], &Default::default()).await;
            assert_eq!(finding.map(|finding| finding.state), expected);
        }
    }
}

#[test]
fn the_text_output_shows_the_advice() {
    let findings =
        vec![Finding::ok("docker", "28.5.1"), Finding::ill("lb", "port 8080: nothing is listening", "start it")];
    let text = Diagnosis { state: State::Ill, findings }.text();
    assert_eq!(
        text,
        "ok    docker        28.5.1\nILL   lb            port 8080: nothing is listening\n                    → start it\nsomething needs fixing\n"
    );
}

#[test]
fn a_disk_that_hangs_is_not_taken_for_a_lost_one() {
    let message = "a commit has been running for 3.2s";
    let results = all_ready_but(&[("kvstore_a", not_ready("storage", Some("disk_hanging"), message))]);
    let findings = Probes::with(&results, Vec::new(), None).findings();
    let node = of(&findings, "kvstore_a");
    assert!(node.found.contains("its disk hangs") && !node.advice.contains("lost"), "{node:?}");
}

#[test]
fn the_code_of_a_check_decides_the_advice_whatever_its_message() {
    let cluster = json!({"nodes": [{"name": "a", "up": true, "clock_refusals": 0}]});
    for (code, advice) in [
        ("disk_hanging", "keeps its drive busy"),
        ("clock_ahead", "check its network"),
        ("clock_set_back", "A clock was ahead"),
        ("failed", "look at its log"),
    ] {
        for error in ["other words", "a commit has been running for 3.2s"] {
            let results = all_ready_but(&[("kvstore_a", not_ready("any", Some(code), error))]);
            let findings = Probes::with(&results, Vec::new(), Some(cluster.clone())).findings();
            assert!(of(&findings, "kvstore_a").advice.contains(advice), "{findings:?}");
        }
    }
}

/// These services are ready, and kvfront reports nodes at these addresses, if any.
fn only(ready: &[&'static str], nodes: &[&str]) -> Probes {
    let results: Vec<_> = ready.iter().map(|name| (*name, ProbeResult::Ready)).collect();
    let node = |address| json!({"url": format!("http://{address}"), "up": true});
    let nodes: Vec<_> = nodes.iter().map(node).collect();
    Probes::with(&results, Vec::new(), (!nodes.is_empty()).then(|| json!({"nodes": nodes})))
}

fn ill(probes: &Probes) -> Vec<String> {
    let findings = probes.findings().into_iter();
    let ill = findings.filter(|finding| finding.state == State::Ill);
    ill.map(|finding| finding.what).collect()
}

const LOCAL_NODES: [&str; 3] = ["127.0.0.1:9001", "127.0.0.1:9002", "127.0.0.1:9003"];

#[test]
fn a_kv_alone_is_healthy_wherever_its_nodes_are() {
    for (ready, nodes) in [
        (&ALL[..4], &LOCAL_NODES[..]),
        (&["kvfront", "kvstore_a"], &LOCAL_NODES[..1]),
        (&["kvfront", "kvstore_a"], &["a:9001", "b:9001", "c:9001"]),
        (&["kvfront"], &["a:9001", "b:9001", "c:9001"]),
        (&["kvfront"], &["kvstore-0.kvstore:9000", "kvstore-1.kvstore:9000"]),
    ] {
        assert!(ill(&only(ready, nodes)).is_empty(), "{nodes:?}");
        assert!(ill(&only(ready, &[])).is_empty(), "{ready:?} without an API key");
    }
    let results = [("kvfront", ProbeResult::Ready), ("lb", ProbeResult::OtherProgram(String::new()))];
    assert!(ill(&Probes::with(&results, Vec::new(), None)).is_empty());
}

#[test]
fn a_kv_alone_needs_its_own_services() {
    assert_eq!(ill(&only(&ALL[1..4], &LOCAL_NODES)), ["kvstore_a"]);
    assert_eq!(ill(&only(&ALL[1..4], &[])), ["kvstore_a"]);
    assert_eq!(ill(&only(&ALL[..1], &[])), ["kvfront"]);
}

#[test]
fn any_trace_of_a_fleet_requires_a_gateway() {
    let misses_gateway = |probes: &Probes| ill(probes).contains(&"gateway".to_owned());
    for other in &ALL[5..] {
        assert!(misses_gateway(&only(&["kvfront", other], &[])), "{other}");
    }
    let mut stopped = only(&ALL[..4], &LOCAL_NODES);
    stopped.has_city = true;
    assert!(misses_gateway(&stopped));
    stopped.add_containers(&[container("kvfront", "Up")]);
    assert!(!misses_gateway(&stopped));
    stopped.add_containers(&[container("gateway", "Exited (0)")]);
    assert!(misses_gateway(&stopped));
}

#[test]
fn a_wait_for_a_restore_is_ill_only_in_a_full_system() {
    let waiting = ("workflow", ProbeResult::RestoreOnly);
    let mut alone = Probes::with(&[("kvfront", ProbeResult::Ready), waiting.clone()], Vec::new(), None);
    alone.has_city = true;
    assert!(ill(&alone).is_empty());
    assert_eq!(ill(&Probes::with(&all_ready_but(&[waiting]), Vec::new(), None)), ["workflow"]);
}
