//! The program, which can be killed and started again.

use db::testing::Server;
use reqwest::Method;
use rusqlite::OptionalExtension;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service::testing::Process;
use tempfile::TempDir;
use test_support::eventually;
use tokio::process::Command;
use workflow_api::workflows::{Details, Started, StatusResponse, WorkflowList};
use workflow_api::{WorkflowId, WorkflowStatus};

use super::shop::Shop;

pub(crate) struct Workflows {
    /// The URL of its database, unless that is SQLite.
    postgres: Option<String>,
    dir: TempDir,
    flags: Vec<String>,
    running: Option<Process>,
    client: reqwest::Client,
}

impl Workflows {
    /// The service, which knows the shop under its name.
    pub(crate) async fn start(shop: &Shop) -> Self {
        Self::start_with(shop, &[]).await
    }

    pub(crate) async fn start_with(shop: &Shop, flags: &[&str]) -> Self {
        let postgres = std::env::var_os("TEST_POSTGRES")
            .map(|_| Server::shared().expect("PostgreSQL must be installed").new_database());
        Self::start_on(postgres, shop, flags).await
    }

    /// For tests that need a certain database: PostgreSQL at this URL, or else SQLite.
    pub(crate) async fn start_on(postgres: Option<String>, shop: &Shop, flags: &[&str]) -> Self {
        let mut flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
        flags.push(format!("--services=shop={}", shop.url()));
        let mut workflows = Self {
            postgres,
            dir: tempfile::tempdir().unwrap(),
            flags,
            running: None,
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
        };
        workflows.start_again().await;
        workflows
    }

    fn command(&self, more_flags: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_workflow"));
        command
            .env("TEST_CLOCK_OFFSET_FILE", self.dir.path().join("clock"))
            .args(["--listen=127.0.0.1:0", "--log=warn", "--db-file"])
            .arg(self.dir.path().join("workflow.db"))
            .args(self.postgres.iter().map(|url| format!("--database-url={url}")))
            .args(&self.flags)
            .args(more_flags);
        command
    }

    pub(crate) async fn start_again(&mut self) {
        self.start_again_with(&[]).await;
    }

    /// Starts it with its clock so many days ahead.
    pub(crate) async fn start_on_day(&mut self, day: u64) {
        std::fs::write(self.dir.path().join("clock"), (day * 86_400_000).to_string()).unwrap();
        self.start_again().await;
    }

    pub(crate) async fn start_again_with(&mut self, more_flags: &[&str]) {
        self.running = Some(Process::start(self.command(more_flags)).await);
    }

    /// The error, as one line, with which the program fails to start with these flags.
    pub(crate) async fn startup_error(&self, more_flags: &[&str]) -> String {
        let ended = self.command(more_flags).kill_on_drop(true).output().await.unwrap();
        assert!(!ended.status.success());
        let error = String::from_utf8(ended.stderr).unwrap();
        error.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Whether a text is in any of its files or, on PostgreSQL, in any row.
    pub(crate) fn stores(&self, text: &str) -> bool {
        if self.postgres.is_some() {
            return self.execute("SELECT schema_to_xml('workflow', true, false, '')").contains(text);
        }
        let mut files = std::fs::read_dir(self.dir.path()).unwrap();
        files.any(|file| String::from_utf8_lossy(&std::fs::read(file.unwrap().path()).unwrap()).contains(text))
    }

    pub(crate) async fn kill(&mut self) {
        self.running.take().unwrap().kill().await;
    }

    /// Registers the service under its own name, as the default settings do.
    pub(crate) async fn register_itself(&self) {
        let own = json!({ "url": self.url() });
        assert_eq!(self.call(Method::PUT, "/services/workflow", own).await.0, 200);
    }

    /// Stores a definition.
    pub(crate) async fn define(&self, document: Value) {
        let (status, response) = self.call(Method::POST, "/workflow-definitions", document).await;
        assert_eq!(status, 201, "{response}");
    }

    /// Sends and returns text, which keeps the digits of numbers.
    pub(crate) async fn call_with_text(&self, method: Method, path: &str, body: &str) -> String {
        let request = self.client.request(method, self.url() + path).body(body.to_owned());
        let response = request.send().await.unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{status}: {text}");
        text
    }

    /// Whether any job waits or runs.
    pub(crate) fn has_open_jobs(&self) -> bool {
        !self.execute("SELECT id FROM jobs WHERE state <> 'dead' LIMIT 1").is_empty()
    }

    /// Runs a statement in its database. Returns the text that it selects, if any.
    pub(crate) fn execute(&self, sql: &str) -> String {
        if let Some(url) = &self.postgres {
            let url = format!("{url}?options=-csearch_path%3Dworkflow");
            return Server::shared().unwrap().administer(&url, sql);
        }
        let db = rusqlite::Connection::open(self.dir.path().join("workflow.db")).unwrap();
        let selected = db.query_row(sql, [], |row| row.get(0)).optional();
        selected.unwrap().unwrap_or_default()
    }

    /// Its API, for others.
    pub(crate) fn url(&self) -> String {
        format!("{}/api/v1", self.running.as_ref().unwrap().url)
    }

    pub(crate) async fn call(&self, method: Method, path: &str, body: Value) -> (u16, Value) {
        self.call_with_key(method, path, body, None).await
    }

    pub(crate) async fn call_with_key(
        &self,
        method: Method,
        path: &str,
        body: Value,
        key: Option<&str>,
    ) -> (u16, Value) {
        let url = self.url() + path;
        let mut request = self.client.request(method, url);
        if !body.is_null() {
            request = request.json(&body);
        }
        let request = key.into_iter().fold(request, |request, key| request.header("idempotency-key", key));
        let response = request.send().await.unwrap();
        let status = response.status().as_u16();
        (status, response.json().await.unwrap())
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> T {
        let (status, response) = self.call(Method::GET, path, Value::Null).await;
        assert_eq!(status, 200, "{response}");
        serde_json::from_value(response).unwrap()
    }

    pub(crate) async fn list(&self, query: &str) -> WorkflowList {
        self.get(&format!("/workflows?{query}")).await
    }

    pub(crate) async fn details(&self, id: &str) -> Details {
        self.get(&format!("/workflows/{id}")).await
    }

    pub(crate) async fn post(&self, path: &str) -> (u16, Value) {
        self.call(Method::POST, path, json!({})).await
    }

    /// Sends a request that must start a workflow.
    pub(crate) async fn start_workflow(&self, body: Value) -> Started {
        let (status, response) = self.call(Method::POST, "/workflows", body).await;
        assert_eq!(status, 201, "{response}");
        serde_json::from_value(response).unwrap()
    }

    /// Starts a workflow with these steps.
    pub(crate) async fn begin(&self, steps: Value, input: Value) -> WorkflowId {
        let body = json!({ "name": "test", "steps": steps, "input": input });
        self.start_workflow(body).await.workflow_id
    }

    /// Waits until a workflow has this status.
    pub(crate) async fn wait(&self, id: &str, status: WorkflowStatus) -> StatusResponse {
        eventually(&format!("{id} is {status}"), async || {
            let response: StatusResponse = self.get(&format!("/workflows/{id}/status")).await;
            (response.workflow.status == status).then_some(response)
        })
        .await
    }

    /// Waits until a workflow has failed for a reason that contains `why`.
    pub(crate) async fn wait_for_failure(&self, id: &str, why: &str) {
        let reason = self.wait(id, WorkflowStatus::Failed).await.workflow.reason.unwrap();
        assert!(reason.contains(why), "{reason}");
    }

    /// Waits until a workflow needs a decision.
    pub(crate) async fn wait_until_decision_needed(&self, id: &WorkflowId) {
        eventually("a decision is needed", async || {
            let mut items = self.list("status=needs_decision").await.items.into_iter();
            items.find(|item| item.workflow_id == *id)
        })
        .await;
    }
}
