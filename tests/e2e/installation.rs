//! `dronedispatch up` with its commands, and a shop that receives its webhooks and the calls of its workflows.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use reqwest::{Client, Method};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use crate::process::{KillOnDrop, STOP_WITHIN, program, wait_until};
use crate::system::{client_builder, send};

/// The longest wait for anything. It only ends a test that has failed.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(150);

/// `dronedispatch up` on free ports.
pub(crate) struct Installation {
    child: KillOnDrop,
    data: PathBuf,
    settings: Vec<(String, String)>,
    /// Its output until it was up.
    banner: Vec<String>,
    /// Its later output.
    pub(crate) lines: mpsc::Receiver<String>,
    http: Client,
}

/// The output of a command.
#[derive(Debug)]
pub(crate) struct Printed {
    pub(crate) is_success: bool,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Installation {
    /// Starts it without synthetic orders. The error is what it has printed before it ended.
    pub(crate) fn try_start(data: &Path, flags: &[&str], settings: &[(&str, &str)]) -> Result<Self, String> {
        Self::spawn(data, &[&["--orders", "none"], flags].concat(), settings)
    }

    /// Like [`Self::start`], with the order generator.
    pub(crate) fn start_with_orders(data: &Path, flags: &[&str], settings: &[(&str, &str)]) -> Self {
        Self::spawn(data, flags, settings).unwrap_or_else(|printed| panic!("it has not started: {printed}"))
    }

    fn spawn(data: &Path, flags: &[&str], settings: &[(&str, &str)]) -> Result<Self, String> {
        let mut child = Command::new(program("dronedispatch"))
            .args(["up", "--port-base", "0", "--data-dir"])
            .arg(data)
            .args(flags)
            .envs(settings.iter().copied())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("dronedispatch starts");
        let (sender, lines) = mpsc::channel();
        forward(child.stdout.take().expect("piped"), sender.clone());
        forward(child.stderr.take().expect("piped"), sender);
        let mut installation = Self {
            child: KillOnDrop(child),
            data: data.to_owned(),
            settings: settings.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
            banner: Vec::new(),
            lines,
            http: client_builder().timeout(TIMEOUT).build().expect("a client"),
        };
        while let Ok(line) = installation.lines.recv_timeout(TIMEOUT) {
            if line.contains("Ctrl-C stops it") {
                return Ok(installation);
            }
            installation.banner.push(line);
        }
        Err(installation.banner.join("\n"))
    }

    pub(crate) fn start(data: &Path, flags: &[&str], settings: &[(&str, &str)]) -> Self {
        Self::try_start(data, flags, settings).unwrap_or_else(|printed| panic!("it has not started: {printed}"))
    }

    /// The scheme, host and port in the banner's line that begins with `label`.
    fn address(&self, label: &str) -> Option<String> {
        let mut lines = self.banner.iter().filter_map(|line| line.trim_start().strip_prefix(label));
        let url = lines.find_map(|rest| reqwest::Url::parse(rest.split_whitespace().next()?).ok())?;
        Some(url.origin().ascii_serialization())
    }

    /// Whether it has printed this until it was up.
    pub(crate) fn has_announced(&self, text: &str) -> bool {
        self.banner.iter().any(|line| line.contains(text))
    }

    pub(crate) fn kv(&self) -> String {
        let url = self.address("KV ").or_else(|| self.address("The KV is up at "));
        url.expect("the banner names the KV")
    }

    pub(crate) fn lb(&self) -> String {
        self.address("dashboard ").expect("the banner names lb")
    }

    /// The text of a file in its data folder.
    pub(crate) fn file(&self, name: &str) -> String {
        let text = std::fs::read_to_string(self.data.join(name)).expect("a file");
        text.trim().to_owned()
    }

    /// Runs `backup` or `restore` against it, with `input` in a pipe.
    pub(crate) async fn transfer(&self, words: &[&str], input: &str) -> Printed {
        let mut flags = vec![format!("--url={}", self.kv())];
        for (label, flag) in [("dashboard ", "lb"), ("distributor ", "distributor"), ("workflow ", "workflow")] {
            flags.extend(self.address(label).map(|url| format!("--{flag}-url={url}")));
        }
        let flags: Vec<_> = flags.iter().map(String::as_str).collect();
        self.run(&[words, &flags].concat(), input).await
    }

    /// Makes an API key.
    pub(crate) async fn new_key(&self, name: &str, role: &str) -> String {
        let lb = self.lb();
        let (words, mut key) = (["key", "create", name, "--role", role, "--url", &lb], String::new());
        wait_until(TIMEOUT, "a key is made", async || {
            let created = self.run(&words, "").await;
            created.stdout.trim().clone_into(&mut key);
            created.is_success
        })
        .await;
        key
    }

    /// Runs a command with its data folder and settings.
    pub(crate) async fn run(&self, words: &[&str], input: &str) -> Printed {
        let mut child = tokio::process::Command::new(program("dronedispatch"))
            .args(words)
            .env("DATA_DIR", &self.data)
            .envs(self.settings.iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("dronedispatch starts");
        let mut stdin = child.stdin.take().expect("piped");
        // A command that fails early reads nothing. Its exit code shows that.
        let feed = async move { drop(stdin.write_all(input.as_bytes()).await) };
        let ((), output) = tokio::join!(feed, child.wait_with_output());
        let output = output.expect("it ends");
        Printed {
            is_success: output.status.success(),
            stdout: String::from_utf8(output.stdout).expect("UTF-8"),
            stderr: String::from_utf8(output.stderr).expect("UTF-8"),
        }
    }

    /// Sends a request such as `GET /stats` to lb, or to kvfront if it is about a key. An empty key and a null body are left out.
    /// It is repeated after a server error, as a busy machine causes them.
    pub(crate) async fn request(&self, key: &str, line: &str, body: &Value) -> (u16, Value) {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let base = if path.starts_with("/kv") { self.kv() } else { self.lb() };
        let method: Method = method.parse().expect("a method");
        let mut request = self.http.request(method, format!("{base}{path}"));
        request = request.header("Idempotency-Key", format!("{:x}", rand::random::<u128>()));
        if !key.is_empty() {
            request = request.bearer_auth(key);
        }
        if !body.is_null() {
            request = request.json(body);
        }
        let mut last = (0, Value::Null);
        wait_until(TIMEOUT, &format!("{line} gets no server error"), async || {
            let response = send(request.try_clone().expect("its body is not a stream")).await;
            last = (response.status().as_u16(), response.json().await.unwrap_or_default());
            !(502..=504).contains(&last.0)
        })
        .await;
        last
    }

    /// Like [`Self::request`], for one that must succeed.
    pub(crate) async fn call(&self, key: &str, line: &str, body: &Value) -> Value {
        let (status, body) = self.request(key, line, body).await;
        assert!((200..300).contains(&status), "{line}: {status} {body}");
        body
    }

    /// Waits until the body of `GET path` has this `status` field.
    pub(crate) async fn reaches(&self, key: &str, path: &str, status: &str) {
        let line = format!("GET {path}");
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        wait_until(2 * TIMEOUT, &line, async || {
            let last = self.request(key, &line, &Value::Null).await.1;
            assert!(tokio::time::Instant::now() < deadline, "{line} is not {status}: {last}");
            last["status"] == status
        })
        .await;
    }

    /// Waits until the gateways and both services accept an administrator's key.
    pub(crate) async fn serves(&self, admin: &str) {
        for line in ["GET /stats", "GET /api/v1/destinations/list", "GET /api/v1/workflows"] {
            wait_until(TIMEOUT, line, async || self.request(admin, line, &Value::Null).await.0 == 200).await;
        }
    }

    /// Ends it with Ctrl-C.
    pub(crate) fn stop(mut self) {
        self.child.interrupt(TIMEOUT);
    }

    /// Like [`Self::stop`], and checks how long that takes. Returns the time.
    pub(crate) fn stop_promptly(mut self) -> Duration {
        self.child.interrupt(STOP_WITHIN)
    }
}

/// The lines are also shown if the test fails.
fn forward(output: impl Read + Send + 'static, sender: mpsc::Sender<String>) {
    std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            eprintln!("[up] {line}");
            let _ = sender.send(line);
        }
    });
}

/// A request that the shop has accepted.
#[derive(Debug, Clone)]
pub(crate) struct Received {
    pub(crate) path: String,
    pub(crate) body: Value,
    pub(crate) callback: Option<String>,
}

/// A receiver. `/hook` responds with 503 until the shop is opened, `/later` with 202, and all else with 200.
#[derive(Debug, Clone)]
pub(crate) struct Shop {
    pub(crate) url: String,
    is_open: Arc<AtomicBool>,
    received: Arc<Mutex<Vec<Received>>>,
}

impl Shop {
    pub(crate) async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let shop = Self {
            url: format!("http://{}", listener.local_addr().expect("an address")),
            is_open: Arc::default(),
            received: Arc::default(),
        };
        let router = axum::Router::new().fallback(Self::receive).with_state(shop.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        shop
    }

    async fn receive(
        State(shop): State<Self>,
        uri: Uri,
        headers: HeaderMap,
        body: String,
    ) -> (StatusCode, axum::Json<Value>) {
        let status = match uri.path() {
            "/hook" if !shop.is_open.load(Ordering::SeqCst) => StatusCode::SERVICE_UNAVAILABLE,
            "/later" => StatusCode::ACCEPTED,
            _ => StatusCode::OK,
        };
        if status.is_success() {
            let callback = headers.get("workflow-callback");
            shop.received.lock().expect("no panic").push(Received {
                path: uri.path().to_owned(),
                body: serde_json::from_str(&body).unwrap_or_default(),
                callback: callback.map(|url| url.to_str().expect("a URL").to_owned()),
            });
        }
        (status, axum::Json(json!({})))
    }

    pub(crate) fn open(&self) {
        self.is_open.store(true, Ordering::SeqCst);
    }

    /// Waits for a matching request.
    pub(crate) async fn receives(&self, what: &str, matches: impl Fn(&Received) -> bool) -> Received {
        let find = || self.received.lock().expect("no panic").iter().find(|request| matches(request)).cloned();
        wait_until(TIMEOUT, what, async || find().is_some()).await;
        find().expect("it was found before")
    }
}
