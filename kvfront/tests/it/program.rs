//! kvfront as a program of its own: its environment variables and its output.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::fake_node::{Behaviour, FakeNode};
use crate::support::{Client, DEADLINE, eventually};

/// The process is killed when the test ends, whether it passes or fails.
pub(crate) struct Program {
    process: Child,
    pub(crate) addr: SocketAddr,
    /// Its standard error.
    log: Arc<Mutex<String>>,
}

impl Program {
    /// Starts kvfront over these nodes, with a soft limit of `open_files` open files.
    pub(crate) fn start(nodes: &[SocketAddr], open_files: u32, flags: &[&str]) -> Self {
        let nodes: Vec<_> = nodes.iter().map(|node| format!("http://{node}")).collect();
        let mut process = Command::new("sh")
            .args(["-c", &format!("ulimit -S -n {open_files} && exec \"$0\" \"$@\"")])
            .arg(env!("CARGO_BIN_EXE_kvfront"))
            .args(["--listen", "127.0.0.1:0", "--backends", &nodes.join(",")])
            .args(flags)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        let addr = lines
            .find_map(|line| line.split_once("listening on http://")?.1.trim().parse().ok())
            .expect("it says where it listens");
        let log = Arc::new(Mutex::new(String::new()));
        let shared_log = Arc::clone(&log);
        std::thread::spawn(move || lines.for_each(|line| shared_log.lock().unwrap().push_str(&(line + "\n"))));
        Self { process, addr, log }
    }

    pub(crate) fn signal(&self, name: &str) {
        let command = format!("kill -{name} {}", self.process.id());
        assert!(Command::new("sh").args(["-c", &command]).status().unwrap().success());
    }

    pub(crate) fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn more_connections_are_served_than_files_may_be_open_at_first() {
    const OPEN_FILES: u32 = 64;
    let node = FakeNode::start().await;
    let program = Program::start(&[node.addr], OPEN_FILES, &["--rf", "1"]);
    let mut open = Vec::new();
    for _ in 0..3 * OPEN_FILES {
        let mut stream = TcpStream::connect(program.addr).await.unwrap();
        stream.write_all(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        let mut start = [0; 12];
        let responded = timeout(DEADLINE, stream.read_exact(&mut start)).await;
        responded.unwrap_or_else(|_| panic!("{} were answered", open.len())).unwrap();
        assert_eq!(&start, b"HTTP/1.1 200");
        open.push(stream);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_tokens_are_never_logged() {
    let (nodes, addrs) = FakeNode::three().await;
    let program = Program::start(&addrs, 1_024, &["--log", "trace"]);
    let client = Client::of(format!("http://{}", program.addr));
    client.until_ready().await;
    let (_, lock) = client.post("/lock/acquire/l?owner=me", Value::Null).await;
    let token = lock["token"].as_str().unwrap();
    let calls = ["renew", "release"].map(|call| format!("/lock/{call}/l?token={token}"));
    assert_eq!(client.post(&calls[0], Value::Null).await.1["ok"], true);
    nodes.iter().for_each(|node| node.set(Behaviour::Broken));
    for call in &calls {
        assert_eq!(client.post(call, Value::Null).await.0, 503);
    }
    let unlock = json!({"ops": [{"op": "unlock", "key": "l", "token": token}]});
    assert_eq!(client.post("/kv/batch", unlock).await.1["results"][0]["status"], 503);
    let log = eventually("the failures are logged", || async {
        let log = program.log();
        (log.matches("answered with an error").count() >= 2).then_some(log)
    })
    .await;
    assert!(!log.contains(token), "{log}");
}
