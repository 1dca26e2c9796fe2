//! The example workflows (`workflow/examples`), started as a reader of the manual starts them.

use std::process::{Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::installation::Installation;
use crate::process::{program, signal, wait_until};
use crate::system::{FAST_FLIGHTS, body, client, send, turn};

/// The longest wait for a workflow or a command.
const DONE_WITHIN: Duration = Duration::from_secs(120);

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../workflow/examples");

struct Shell {
    lb: String,
}

impl Shell {
    /// Runs `dronedispatch ARGS` until it ends. Leaves out the line that names the target.
    async fn run(&self, args: &[&str]) -> (Option<i32>, String) {
        let mut command = Command::new(program("dronedispatch"));
        command.args(args).args(["--url", &self.lb]).stdin(Stdio::null());
        let run = command.kill_on_drop(true).output();
        let Output { status, stdout, stderr } =
            tokio::time::timeout(DONE_WITHIN, run).await.expect("it ends").expect("it starts");
        let text = String::from_utf8_lossy(&stdout).into_owned() + &String::from_utf8_lossy(&stderr);
        (status.code(), text.replace(&format!("using the API at {:?}\n", self.lb), ""))
    }

    async fn start(&self, example: &str, input: &Value, flags: &[&str]) -> (Option<i32>, String) {
        let (file, input) = (format!("{EXAMPLES}/{example}"), input.to_string());
        let args = ["workflow", "start", &file, "--input", &input];
        self.run(&[&args[..], flags].concat()).await
    }

    /// Runs `dronedispatch workflow ARGS`, which must end with this exit code.
    async fn workflow(&self, code: i32, args: &[&str]) -> String {
        let (ended, output) = self.run(&[&["workflow"], args].concat()).await;
        assert_eq!(ended, Some(code), "{args:?}: {output}");
        output
    }
}

#[track_caller]
fn assert_shows(output: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| output.contains(part)), "{parts:?}: {output}");
}

fn point(lat: f64, lon: f64) -> Value {
    json!({ "lat": lat, "lon": lon })
}

#[tokio::test]
async fn the_examples_deliver_wait_for_approval_and_refund() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start(data.path(), &[], &FAST_FLIGHTS);
    let (shell, http) = (Shell { lb: up.lb() }, client());
    let (from, via, to) = (point(41.89, 12.49), point(41.90, 12.48), point(41.91, 12.47));
    let orders = async |status: &str| {
        let list = send(http.get(format!("{}/deliveries?status={status}", up.lb()))).await;
        body(list).await["items"].as_array().expect("a list").clone()
    };

    let input = json!({ "from": from, "via": via, "to": to, "weight": 1.5 });
    let (code, output) = shell.start("two-legs.json", &input, &[]).await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.ends_with("completed\n"), "{output}");
    let flown = orders("delivered").await;
    let legs: Vec<_> = flown.iter().map(|order| (&order["origin"], &order["destination"])).collect();
    assert_eq!(legs, [(&via, &to), (&from, &via)], "the newest comes first");
    assert!(
        flown[1]["delivered_at"].as_f64() <= flown[0]["timestamp"].as_f64(),
        "the second leg was ordered after the first had arrived: {flown:?}"
    );

    // A light parcel is ordered at once; for a heavy one, an approval is requested.
    let input = |weight: f64| json!({ "from": from, "to": to, "weight": weight });
    let (code, output) = shell.start("heavy-parcel.json", &input(1.0), &[]).await;
    assert_eq!(code, Some(0), "{output}");
    let (code, id) = shell.start("heavy-parcel.json", &input(6.0), &["--detach"]).await;
    assert_eq!(code, Some(0), "{id}");
    let id = id.trim();
    wait_until(DONE_WITHIN, "an approval is requested", async || {
        let (_, output) = shell.run(&["workflow", "status", id]).await;
        output.lines().any(|line| line.starts_with("approval") && line.contains("running"))
    })
    .await;
    let (code, output) = shell.run(&["workflow", "decide", id, "approval", "approve"]).await;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) = shell.run(&["workflow", "watch", id]).await;
    assert_eq!(code, Some(0), "{output}");

    // An order that cannot be flown fails, and the charge is taken back.
    let mut payments = Command::new(program("dronedispatch"))
        .args(["receive", "--service", "payments", "--port", "0", "--url", &up.lb()])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("it starts");
    let mut lines = BufReader::new(payments.stdout.take().expect("piped")).lines();
    let mut line = async || lines.next_line().await.expect("text").expect("another line");
    assert!(line().await.starts_with("receiving at"));
    let input = json!({ "customer": "c-1", "amount": 12, "from": from, "to": point(52.5, 13.4), "weight": 1 });
    let (code, output) = shell.start("paid-delivery.json", &input, &[]).await;
    assert_eq!(code, Some(1), "{output}");
    let (charge, refund) = (line().await, line().await);
    assert!(charge.starts_with("POST /charges") && charge.contains(r#""amount":12"#), "{charge}");
    assert!(refund.starts_with("DELETE /charges/1"), "{refund}");
    assert!(signal(payments.id().expect("it runs"), "INT"));
    assert!(payments.wait().await.expect("it ends").success());
    let services = body(send(http.get(format!("{}/api/v1/services", up.lb()))).await).await;
    assert!(!services.to_string().contains("payments"), "{services}");
    for path in ["metrics/performance", "metrics", "workflows/slow", "workflows?status=stuck"] {
        let response = send(http.get(format!("{}/api/v1/{path}", up.lb()))).await;
        assert_eq!(response.status(), 200, "{path}");
    }
    up.stop_promptly();
}

#[tokio::test]
async fn five_parcels_are_checked_stored_approved_and_delivered() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let (file, input) = (format!("{EXAMPLES}/five-parcels.yaml"), format!("@{EXAMPLES}/five-parcels.input.yaml"));
    let text = std::fs::read_to_string(&file).expect("the example");
    let typos = [("> input.limit", "> input.limt"), ("depends_on: [order]", "depend_on: [order]")];
    let mistyped = typos.iter().fold(text.clone(), |text, (right, wrong)| text.replace(right, wrong));
    let first_try = data.path().join("first-try.yaml");
    std::fs::write(&first_try, mistyped).expect("a file");
    let first_try = first_try.to_str().expect("UTF-8");
    let [first, second] = typos.map(|(right, _)| {
        let index = text.lines().position(|line| line.contains(right)).expect("a line");
        format!("{first_try}:{}:", index + 1)
    });
    let findings = [&*first, &second, "limit", "depends_on"];
    let offline = Shell { lb: "http://127.0.0.1:0".to_owned() };
    assert_shows(&offline.workflow(1, &["check", first_try]).await, &findings);
    offline.workflow(0, &["check", "--strict", &file, "--input", &input]).await;

    let up = Installation::start(&data.path().join("data"), &[], &FAST_FLIGHTS);
    let shell = Shell { lb: up.lb() };
    assert_shows(&shell.workflow(2, &["store", first_try]).await, &findings);
    assert_shows(&shell.workflow(0, &["store", "--draft", &file]).await, &["version 1 is draft"]);
    let start = ["start", "--definition", "five-parcels", "--input", &input, "--detach"];
    shell.workflow(2, &start).await;
    shell.workflow(0, &["definitions", "activate", "five-parcels", "1"]).await;
    assert_shows(&shell.workflow(0, &["definitions"]).await, &["five-parcels", "active"]);
    let plan = shell.workflow(0, &["start", &file, "--input", &input, "--dry-run"]).await;
    assert_shows(&plan, &["\"limit\":5", "nothing was started"]);
    assert_eq!(shell.workflow(0, &["list"]).await, "");
    let id = shell.workflow(0, &[&start[..], &["--data-subject", "c-1"]].concat()).await;
    let id = id.trim();

    let question = "Fly the printer of order A-1042? It weighs 6 kg.";
    wait_until(DONE_WITHIN, "an approval is requested", async || {
        shell.workflow(0, &["approvals"]).await.contains(question)
    })
    .await;
    let approvals = shell.workflow(0, &["approvals"]).await;
    let commands: Vec<_> = approvals.lines().filter(|line| line.ends_with(" approve")).collect();
    assert_eq!(commands.len(), 1, "{approvals}");
    let status = shell.workflow(0, &["status", id]).await;
    assert_shows(&status, &["parcels[2].approve", question, commands[0]]);
    let words: Vec<_> = commands[0].split_whitespace().skip_while(|word| *word != "decide").collect();
    shell.workflow(0, &words).await;
    assert_shows(&shell.workflow(0, &["watch", id]).await, &["5 of 5 completed"]);
    let delivered = send(client().get(format!("{}/deliveries?status=delivered", up.lb()))).await;
    assert_eq!(body(delivered).await["items"].as_array().map(Vec::len), Some(5));

    assert_shows(&shell.workflow(0, &["list", "--business-key", "A-1042"]).await, &[id]);
    assert_shows(&shell.workflow(0, &["items", id, "parcels"]).await, &[words[1]]);
    let order = shell.workflow(0, &["step", words[1], "order"]).await;
    assert_shows(&order, &["attempt 1: call", "gateway POST", "response 20"]);
    assert_shows(&shell.workflow(0, &["export", "c-1"]).await, &[id, "printer"]);
    shell.workflow(0, &["erase", "c-1"]).await;
    assert!(!shell.workflow(0, &["export", "c-1"]).await.contains("printer"));
    up.stop_promptly();
}

#[tokio::test]
async fn loops_through_the_distributor_and_through_orders_end() {
    let _turn = turn().await;
    let data = tempfile::tempdir().expect("a temporary folder");
    let up = Installation::start(data.path(), &[], &FAST_FLIGHTS);
    let (api, http) = (format!("{}/api/v1", up.lb()), client());
    let post = async |path: &str, json: Value| {
        let response = send(http.post(format!("{api}{path}")).json(&json)).await;
        assert!(response.status().is_success(), "{path}: {}", body(response).await);
    };
    let get = async |path: &str| body(send(http.get(format!("{api}{path}"))).await).await;
    let back = json!({ "endpoint": format!("{api}/events"), "events": ["ping", "delivery_pending"] });
    let destination = json!({ "name": "workflows", "protocol": "REST", "configuration": back });
    post("/destinations/register", destination).await;

    let ping = json!({ "data_type": "ping", "payload": {} });
    let order = json!({ "origin": point(41.89, 12.49), "destination": point(41.90, 12.48), "weight": 1 });
    for (event, service, action, parameters) in
        [("ping", "distributor", "distribution/submit", ping), ("delivery_pending", "gateway", "deliveries", order)]
    {
        let step = json!({ "id": "again", "service": service, "action": action, "parameters": parameters });
        let document = json!({ "id": event, "trigger": { "event": event }, "steps": [step] });
        post("/workflow-definitions", document).await;
        post("/workflows", json!({ "workflow_definition_id": event })).await;
        let failed = format!("/workflows?definition={event}&status=failed");
        wait_until(DONE_WITHIN, event, async || get(&failed).await["count"] != 0).await;
        let list = get(&failed).await;
        let id = list["items"][0]["workflow_id"].as_str().expect("an id");
        let status = get(&format!("/workflows/{id}/status")).await;
        let reason = status["reason"].as_str().expect("a reason");
        assert!(reason.contains("the chain is too long"), "{status}");
    }
    up.stop_promptly();
}
