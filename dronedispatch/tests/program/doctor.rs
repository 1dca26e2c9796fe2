//! `doctor` against scripted services and a scripted Docker.

use std::os::unix::fs::PermissionsExt as _;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use http_client::addressee::FOR_HEADER;
use serde_json::json;
use test_support::{ClosedPort, until_blocking};
use tokio::net::TcpListener;

use crate::{program, run, text};

/// A ready service with these metrics of a kvstore. Returns its port.
async fn service(metrics: String) -> u16 {
    let ready = json!({"status": "ready"}).to_string();
    let metrics = async move |headers: HeaderMap| match headers.get(FOR_HEADER) {
        Some(services) if services != "kvstore" => Err(StatusCode::MISDIRECTED_REQUEST),
        _ => Ok(metrics),
    };
    let router = Router::new().route("/ready", get(ready)).route("/metrics", get(metrics));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move { axum::serve(listener, router).await });
    port
}

/// A port base at which `doctor` finds nothing, whatever else runs on this machine.
fn closed_ports(from: u16) -> (u16, Vec<ClosedPort>) {
    const OFFSETS: [u16; 10] = [0, 80, 100, 200, 300, 400, 1_000, 1_001, 1_002, 1_003];
    let reserve = |base: u16| {
        let ports = OFFSETS.iter().map(|offset| ClosedPort::at(([127, 0, 0, 1], base + offset).into()).ok());
        Some((base, ports.collect::<Option<_>>()?))
    };
    (from..from + 80).find_map(reserve).unwrap()
}

/// The output in the folder of the project `here`, with these outputs of `docker ps` and `docker exec`.
fn doctor((variable, port): (&str, u16), ps: &str, exec: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let docker = folder.path().join("docker");
    let script = format!("#!/bin/sh\ncase $1 in ps) echo '{ps}';; exec) echo '{exec}';; *) exit 1;; esac\n");
    std::fs::write(&docker, script).unwrap();
    std::fs::set_permissions(&docker, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::write(folder.path().join("compose.yml"), "").unwrap();
    let mut command = program(&["doctor"]);
    command.current_dir(&folder).env("PATH", folder.path());
    let (base, _ports) = closed_ports(22_000);
    command.env("COMPOSE_PROJECT_NAME", "here").env("PORT_BASE", base.to_string());
    let output = run(command.env(variable, port.to_string())).0;
    assert_eq!(std::fs::read_dir(&folder).unwrap().count(), 2, "it leaves no file");
    output
}

fn project(name: &str, lb_port: u16) -> String {
    format!(
        "lb\t{name}-lb-1\tUp\t{name}\t\t127.0.0.1:{lb_port}->8080/tcp\n\
         gateway\t{name}-gateway-1\tUp\t{name}\t\t8000/tcp\n\
         rabbitmq\t{name}-rabbitmq-1\tUp\t{name}\t\t\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_the_containers_behind_the_examined_ports_count() {
    let lb = service(String::new()).await;
    let others = project("here", 1) + &project("other", 2);
    let output = doctor(("LB_PORT", lb), &others, "");
    assert!(output.contains("ILL   gateway") && !output.contains("-1: Up"), "{output}");
    let output = doctor(("LB_PORT", lb), &(others + &project("mine", lb)), "");
    assert!(output.contains("ok    gateway       mine-gateway-1: Up\n"), "{output}");
    assert_eq!(output.matches("rabbitmq-1").count(), 1, "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_alarm_of_the_brokers_container_needs_fixing() {
    let lb = service(String::new()).await;
    for (alarms, expected) in [
        ("Node rabbit@a reported no alarms, local or clusterwide", "ok    rabbitmq"),
        ("Memory alarm on node rabbit@a", "ILL   rabbitmq      Memory alarm"),
    ] {
        let output = doctor(("LB_PORT", lb), &project("mine", lb), alarms);
        assert!(output.contains(expected) && output.matches("  rabbitmq  ").count() == 1, "{output}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn slow_syncs_come_with_the_settings_that_help() {
    for (sum_sec, expected) in [(0.1, "ok    syncs         1.0 ms"), (2.0, "hint  syncs         20.0 ms")] {
        let metrics = format!("kvstore_commit_seconds_sum {sum_sec}\nkvstore_commit_seconds_count 100\n");
        let output = doctor(("KVSTORE_B_PORT", service(metrics).await), "", "");
        assert!(output.contains(expected), "{output}");
        assert_eq!(output.contains("DRONE_TICK_SEC"), expected.starts_with("hint"));
    }
    let closed = ClosedPort::new();
    let output = doctor(("LB_PORT", closed.addr.port()), "", "");
    assert!(output.contains("ms per sync at ."), "{output}");
}

#[tokio::test]
async fn a_healthy_kv_alone_needs_no_fixing() {
    // Reservations can be shared, so these bases are apart from those where other tests expect nothing.
    for (from, secure) in [(26_000, "0"), (26_020, "1")] {
        let (folder, (base, _ports)) = (tempfile::tempdir().unwrap(), closed_ports(from));
        let command = |args: &[&str]| {
            let mut command = program(args);
            command.current_dir(&folder).env("PATH", folder.path());
            command.env("PORT_BASE", base.to_string()).env("SECURE", secure);
            command
        };
        let mut up = tokio::process::Command::from(command(&["--kv-only"]));
        let log = folder.path().join("log");
        up.stdout(std::fs::File::create(&log).unwrap()).kill_on_drop(true);
        let mut kv = up.spawn().unwrap();
        until_blocking("the KV is up", || text(&log).contains("The KV is up"));
        until_blocking("doctor passes", || {
            let (output, _, code) = run(&mut command(&["doctor"]));
            code == Some(0) && output.contains("the KV runs alone")
        });
        kv.kill().await.unwrap();
    }
}
