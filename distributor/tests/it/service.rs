//! The program, which can be killed and started again.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use access::Secret;
use db::testing::Server;
use distributor_api::destination::DestinationWithSecret;
use kv_client::testing::FakeKv;
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service::testing::Process;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::eventually;

/// The secret of a closed distributor.
const SECRET: &str = "5f1c9a7e3b60d248e7a1c5f09b3d6284a0e7c1f53b9d4068c2a7e5f1309bd846";

pub(crate) struct Distributor {
    pub(crate) kv: Arc<FakeKv>,
    /// The URL of its database, unless that is SQLite.
    pub(crate) postgres: Option<String>,
    dir: Arc<TempDir>,
    flags: Vec<String>,
    url: String,
    running: Option<Process>,
    client: reqwest::Client,
}

impl Distributor {
    /// A distributor that may send to this machine.
    pub(crate) async fn start() -> Self {
        Self::start_with(&["--allow-nets=127.0.0.0/8,::1/128"]).await
    }

    pub(crate) async fn start_with(flags: &[&str]) -> Self {
        let postgres = std::env::var_os("TEST_POSTGRES")
            .map(|_| Server::shared().expect("PostgreSQL must be installed").new_database());
        Self::start_on(postgres, flags).await
    }

    /// For tests that need a certain database: PostgreSQL at this URL, or else SQLite.
    pub(crate) async fn start_on(postgres: Option<String>, flags: &[&str]) -> Self {
        let mut distributor = Self {
            postgres,
            kv: Arc::new(FakeKv::start().await),
            dir: Arc::new(tempfile::tempdir().unwrap()),
            flags: flags.iter().map(ToString::to_string).collect(),
            url: String::new(),
            running: None,
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
        };
        distributor.start_again().await;
        distributor
    }

    /// A distributor that asks for keys. See [`Self::act_as`].
    pub(crate) async fn start_closed(flags: &[&str]) -> Self {
        let secret = format!("--secret={SECRET}");
        Self::start_with(&[&["--secure=1", &secret], flags].concat()).await
    }

    /// Sends further requests with the derived key of this name, such as [`access::CUSTOMER`].
    pub(crate) fn act_as(&mut self, name: &str) {
        self.act_in(name, "default");
    }

    /// Like [`Self::act_as`], in another tenant.
    pub(crate) fn act_in(&mut self, name: &str, tenant: &str) {
        let key = Secret::new(SECRET).authorization(name, tenant);
        let headers = [(reqwest::header::AUTHORIZATION, key)].into_iter().collect();
        let client = reqwest::Client::builder().no_proxy().default_headers(headers);
        self.client = client.build().unwrap();
    }

    /// A file in its data folder.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Sets its clock ahead by so many hours, and waits until it has noticed. Only a debug build does.
    pub(crate) async fn set_clock_ahead(&self, hours: u64) {
        let ahead = jiff::Timestamp::now() + std::time::Duration::from_hours(hours);
        std::fs::write(self.file("next-clock"), (hours * 3_600_000).to_string()).unwrap();
        std::fs::rename(self.file("next-clock"), self.file("clock")).unwrap();
        if self.running.is_some() {
            test_support::until("its clock is ahead", async || {
                let change = json!({ "name": uuid::Uuid::now_v7().to_string() });
                let now = self.call(Method::PATCH, "/tenants/clock", change).await.1["updated_at"].take();
                now.as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_second() >= ahead.as_second()
            })
            .await;
        }
    }

    /// Runs a statement in its database, for states that the API cannot produce.
    pub(crate) fn execute(&self, sql: &str) {
        if let Some(url) = &self.postgres {
            Server::shared().unwrap().administer(url, &format!("SET search_path = distributor; {sql}"));
        } else {
            let database = rusqlite::Connection::open(self.dir.path().join("distributor.db")).unwrap();
            database.execute_batch(sql).unwrap();
        }
    }

    /// The number of rows in a table.
    pub(crate) fn count(&self, table: &str) -> usize {
        if let Some(url) = &self.postgres {
            let query = format!("SELECT count(*) FROM distributor.{table}");
            return Server::shared().unwrap().administer(url, &query).trim().parse().unwrap();
        }
        let database = rusqlite::Connection::open(self.dir.path().join("distributor.db")).unwrap();
        let count = database.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get::<_, i64>(0));
        count.unwrap().try_into().unwrap()
    }

    /// Kills it, changes its database, and starts it again.
    pub(crate) async fn restart_after(&mut self, sql: &str) {
        self.kill().await;
        self.execute(sql);
        self.start_again().await;
    }

    /// Kills it, and starts it with its clock ahead by so many hours.
    pub(crate) async fn restart_hours_later(&mut self, hours: u64) {
        self.kill().await;
        self.set_clock_ahead(hours).await;
        self.start_again().await;
    }

    /// Kills it, and starts it with other flags.
    pub(crate) async fn restart_with(&mut self, flags: &[&str]) {
        self.kill().await;
        self.flags = flags.iter().map(ToString::to_string).collect();
        self.start_again().await;
    }

    /// Another distributor with the same settings.
    pub(crate) async fn another(&self) -> Self {
        let mut distributor = Self {
            kv: Arc::clone(&self.kv),
            postgres: self.postgres.clone(),
            dir: Arc::clone(&self.dir),
            flags: self.flags.clone(),
            url: String::new(),
            running: None,
            client: self.client.clone(),
        };
        distributor.start_again().await;
        distributor
    }

    fn command(&self, key_file: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_distributor"));
        command
            .env("TEST_CLOCK_OFFSET_FILE", self.file("clock"))
            .args(["--listen=127.0.0.1:0", "--log=warn"])
            .arg(format!("--kv-url={}", self.kv.url))
            .arg("--db-file")
            .arg(self.dir.path().join("distributor.db"))
            .arg("--secrets-key-file")
            .arg(self.dir.path().join(key_file))
            .args(self.postgres.iter().map(|url| format!("--database-url={url}")))
            .args(&self.flags);
        command
    }

    /// What it says when its key file has another key.
    pub(crate) async fn refused_with_a_new_key(&self) -> String {
        std::fs::write(self.file("other-key"), "A".repeat(43) + "=").unwrap();
        self.refused_with("other-key").await
    }

    /// What it says when it does not start with this key file.
    pub(crate) async fn refused_with(&self, key_file: &str) -> String {
        let ended = self.command(key_file).kill_on_drop(true).output().await.unwrap();
        assert!(!ended.status.success());
        String::from_utf8(ended.stderr).unwrap()
    }

    pub(crate) async fn start_again(&mut self) {
        let process = Process::start(self.command("key")).await;
        self.url.clone_from(&process.url);
        self.running = Some(process);
    }

    /// Replaces its database with a snapshot of another one, whose key it takes too.
    pub(crate) async fn restore_from(&mut self, source: &Self) {
        let snapshot = source.client.post(format!("{}/api/v1/distribution/backup/snapshot", source.url));
        let snapshot = snapshot.send().await.unwrap().text().await.unwrap();
        self.kill().await;
        // A restore would wait for the heartbeat of the killed worker.
        self.execute("DELETE FROM workers");
        std::fs::copy(source.file("key"), self.file("key")).unwrap();

        // `Process` would wait until it is ready, which it never is in this mode.
        let mut command = self.command("key");
        command.arg("--for-restore").stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap()).lines();
        let listening = log.next_line().await.unwrap().unwrap();
        listening.split_whitespace().last().unwrap().clone_into(&mut self.url);
        let mut rows = 0;
        for line in snapshot.lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            let (step, body) = match (line.get("head"), line.get("page")) {
                (Some(head), _) => ("begin", json!({ "backup": "b", "version": head["version"] })),
                (_, Some(page)) => ("rows", json!({ "backup": "b", "offset": rows, "page": page })),
                _ => ("finish", json!({ "backup": "b", "rows": line["end"]["rows"] })),
            };
            rows += line["page"]["rows"].as_array().map_or(0, Vec::len);
            let path = format!("/distribution/backup/restore/{step}");
            let (status, answer) = self.call(Method::POST, &path, body).await;
            assert_eq!(status, 200, "{step}: {answer}");
        }
        child.kill().await.unwrap();
        self.start_again().await;
    }

    /// Ends it in the middle of everything.
    pub(crate) async fn kill(&mut self) {
        self.running.take().unwrap().kill().await;
    }

    pub(crate) async fn call(&self, method: Method, path: &str, body: Value) -> (u16, Value) {
        let mut request = self.client.request(method, format!("{}/api/v1{path}", self.url));
        if !body.is_null() {
            request = request.json(&body);
        }
        let answer = request.send().await.unwrap();
        let status = answer.status().as_u16();
        (status, answer.json().await.unwrap())
    }

    /// A response that need not be JSON. `path` is absolute.
    pub(crate) async fn bytes(&self, method: Method, path: &str) -> (u16, Vec<u8>) {
        let response = self.client.request(method, format!("{}{path}", self.url));
        let response = response.send().await.unwrap();
        (response.status().as_u16(), response.bytes().await.unwrap().into())
    }

    /// Whether a text is in any of its files or, on PostgreSQL, in any row.
    pub(crate) fn stores(&self, text: &str) -> bool {
        if let Some(url) = &self.postgres {
            let all_rows = "SELECT schema_to_xml('distributor', true, false, '')";
            return Server::shared().unwrap().administer(url, all_rows).contains(text);
        }
        let files = std::fs::read_dir(self.dir.path()).unwrap();
        let contents = files.map(|file| std::fs::read(file.unwrap().path()).unwrap());
        contents.into_iter().any(|bytes| memchr::memmem::find(&bytes, text.as_bytes()).is_some())
    }

    /// `HOST:PORT`
    pub(crate) fn address(&self) -> &str {
        self.url.strip_prefix("http://").unwrap()
    }

    /// Begins to read a stream after the event with this id.
    pub(crate) async fn stream(&self, path: &str, last: Option<&str>) -> reqwest::Response {
        let request = self.client.get(format!("{}/api/v1{path}", self.url));
        let last = last.map(|id| ("last-event-id", id));
        let request = last.into_iter().fold(request, |request, (name, id)| request.header(name, id));
        let answer = request.send().await.unwrap();
        assert_eq!(answer.status(), 200);
        answer
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        let (status, answer) = self.call(Method::GET, path, Value::Null).await;
        assert_eq!(status, 200, "{answer}");
        answer
    }

    pub(crate) async fn get_as<T: DeserializeOwned>(&self, path: &str) -> T {
        serde_json::from_value(self.get(path).await).unwrap()
    }

    pub(crate) async fn register(&self, name: &str, endpoint: &str, events: &[&str]) -> DestinationWithSecret {
        let body = json!({
            "name": name,
            "protocol": "REST",
            "configuration": { "endpoint": endpoint, "events": events },
        });
        let (status, answer) = self.call(Method::POST, "/destinations/register", body).await;
        assert_eq!(status, 201, "{answer}");
        serde_json::from_value(answer).unwrap()
    }

    /// Submits a distribution. Returns its id.
    pub(crate) async fn submit(&self, to: &str, payload: Value, options: Value) -> String {
        let body =
            json!({ "data_type": "report", "payload": payload, "destinations": [{ "name": to }], "options": options });
        let (status, answer) = self.call(Method::POST, "/distribution/submit", body).await;
        assert_eq!(status, 202, "{answer}");
        answer["distribution_id"].as_str().unwrap().to_owned()
    }

    /// Submits to an address that is not registered. Returns the distribution's id.
    pub(crate) async fn submit_to(&self, protocol: &str, endpoint: &str, payload: Value) -> String {
        let to = json!({ "name": "once", "protocol": protocol, "endpoint": endpoint });
        let body = json!({ "data_type": "report", "payload": payload, "destinations": [to] });
        let (status, answer) = self.call(Method::POST, "/distribution/submit", body).await;
        assert_eq!(status, 202, "{answer}");
        answer["distribution_id"].as_str().unwrap().to_owned()
    }

    /// Cancels a message, which is refused during one of its attempts.
    pub(crate) async fn cancel_message(&self, message: &Value) {
        let path = format!("/messages/{}/cancel", message["webhook_id"].as_str().unwrap());
        let cancel =
            async || (self.call(Method::POST, &path, Value::Null).await.1["status"] == "cancelled").then_some(());
        eventually("it is cancelled", cancel).await;
    }

    /// Waits until a query finds this many messages. Returns them, oldest first.
    pub(crate) async fn messages(&self, query: &str, count: usize) -> Vec<Value> {
        eventually(&format!("{count} messages have {query}"), async || {
            let list = self.get(&format!("/messages?limit=1000&{query}")).await;
            let messages = list["messages"].as_array().unwrap();
            (messages.len() == count).then(|| messages.iter().rev().cloned().collect())
        })
        .await
    }

    /// Waits until the first delivery of a distribution has an error. Returns it.
    pub(crate) async fn error_of(&self, id: &str) -> String {
        let path = format!("/distribution/{id}/status");
        eventually(&format!("{id} has an error"), async || {
            let answer = self.get(&path).await;
            answer["destinations"][0]["error_message"].as_str().map(str::to_owned)
        })
        .await
    }

    /// Submits a number under a key of its own. Returns the number with its id, or nothing if there was no answer.
    pub(crate) fn try_to_submit(&self, n: usize) -> impl Future<Output = Option<(usize, String)>> + Send + 'static {
        let options = json!({ "idempotency_key": format!("key-{n}") });
        let body =
            json!({ "data_type": "report", "payload": n, "destinations": [{ "name": "shop" }], "options": options });
        let request = self.client.post(format!("{}/api/v1/distribution/submit", self.url)).json(&body);
        async move {
            let answer = request.send().await.ok()?;
            assert!(answer.status().is_success(), "{answer:?}");
            let accepted: Value = answer.json().await.ok()?;
            Some((n, accepted["distribution_id"].as_str().unwrap().to_owned()))
        }
    }

    /// Waits until a distribution has this status. Returns the whole answer.
    pub(crate) async fn status(&self, id: &str, status: &str) -> Value {
        let path = format!("/distribution/{id}/status");
        eventually(&format!("{id} is {status}"), async || {
            let answer = self.get(&path).await;
            (answer["status"] == status).then_some(answer)
        })
        .await
    }
}
