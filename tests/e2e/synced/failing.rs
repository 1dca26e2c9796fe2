//! Syncs fail and then the power is cut. Every acknowledged write must still be there.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reqwest::Client;
use serde_json::json;

use super::disk::Disk;
use super::trace::parse;
use super::{START_TRACED, WRITTEN_WITHIN, is_complete, require_strace, trace_file};
use crate::process::{Process, program, wait_until};
use crate::system::{body, busy_turn, client, send};

/// Number of writing clients. Each has its own keys.
const WRITERS: usize = 6;
/// Number of keys that each client writes again and again. All others are new, so that some database pages are never rewritten.
const KEYS: u64 = 40;
/// Which syncs fail, and how much each client writes if the process lives that long. The first syncs belong to the start.
const ROUNDS: [Round; 5] = [
    Round::new(Files::All, 1, 5, 1),
    // Enough for several checkpoints, because only they sync the database file.
    Round::new(Files::Database, 1, 2, 900),
    Round::new(Files::Database, 2, 3, 900),
    Round::new(Files::All, 5, 2, 100),
    Round::new(Files::All, 30, 31, 150),
];
/// Most failures per thread. After each one, SQLite's log is rewritten, and the trace contains all of that.
const FAILURES_MAX: u32 = 3;

/// One run of the process, and what fails in it.
#[derive(Debug, Clone, Copy)]
struct Round {
    files: Files,
    /// In each thread this sync fails, and after it every `every`-th one.
    first: u32,
    every: u32,
    writes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Files {
    All,
    Database,
}

impl Round {
    const fn new(files: Files, first: u32, every: u32, writes: u64) -> Self {
        Self { files, first, every, writes }
    }

    fn inject(self) -> String {
        let Self { first, every, .. } = self;
        let last = first + every * (FAILURES_MAX - 1);
        format!("inject=fdatasync,fsync:error=EIO:when={first}..{last}+{every}")
    }
}

/// The state of one key, as far as its writer knows it.
#[derive(Debug, Clone, Copy, Default)]
struct KeyState {
    acknowledged: u64,
    /// Later writes than the acknowledged one may or may not be there.
    attempted: u64,
}

type Keys = BTreeMap<String, KeyState>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn acknowledged_writes_survive_failing_syncs_and_a_power_cut() {
    require_strace();
    let _turn = busy_turn().await;
    let dir = tempfile::tempdir().expect("a temporary folder");
    let data = dir.path().join("data");
    std::fs::create_dir(&data).expect("a folder");
    let mut known: Vec<Keys> = vec![Keys::new(); WRITERS];
    let mut failed = 0;
    for (number, round) in ROUNDS.into_iter().enumerate() {
        let mut disk = Disk::of(&data);
        let trace = trace_file(dir.path(), number);
        let mut settings = vec![("TRACE_FILE", text(&trace)), ("INJECT", round.inject())];
        if round.files == Files::Database {
            settings.push(("ONLY", text(&data.join("kv.db"))));
        }
        let mut store = start(&data, &settings);
        known = write_to(&store.url(), known, number, round.writes).await;
        tokio::task::block_in_place(|| store.kill());
        let mut calls = String::new();
        wait_until(WRITTEN_WITHIN, "the trace is complete", async || {
            calls = std::fs::read_to_string(&trace).unwrap_or_default();
            is_complete(&calls)
        })
        .await;
        failed += disk.replay(&parse(&calls));
        disk.cut_power();
        std::fs::remove_file(&trace).expect("a trace");

        let store = start(&data, &[]);
        let http = client();
        for (key, known) in known.iter_mut().flatten() {
            let found = value(&http, &store.url(), key).await;
            assert!(
                (known.acknowledged..=known.attempted).contains(&found),
                "{key} has {found} of {known:?} after {round:?}"
            );
            *known = KeyState { acknowledged: found, attempted: found };
        }
    }
    assert!(failed > ROUNDS.len(), "only {failed} syncs have failed");
}

/// Starts a kvstore with or without failures. With failures it may end as soon as it opens its database.
fn start(data: &Path, settings: &[(&str, String)]) -> Process {
    let (file, program) = (text(&data.join("kv.db")), text(&program("kvstore")));
    let mut all = vec![("DB_FILE", file.as_str()), ("PROGRAM", program.as_str())];
    all.extend([("CALLS", "fdatasync,fsync,pwrite64,ftruncate,unlink"), ("BYTES", "4194304")]);
    all.extend(settings.iter().map(|(name, value)| (*name, value.as_str())));
    let name = if settings.is_empty() { "kvstore" } else { START_TRACED };
    tokio::task::block_in_place(|| Process::server(name, &all))
}

/// Runs all writers. Returns what they know at the end.
async fn write_to(url: &str, known: Vec<Keys>, round: usize, writes: u64) -> Vec<Keys> {
    let is_done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = known
        .into_iter()
        .enumerate()
        .map(|(writer, keys)| tokio::spawn(write(url.to_owned(), keys, (writer, round), writes, Arc::clone(&is_done))))
        .collect();
    let mut known = Vec::new();
    for writer in writers {
        known.push(writer.await.expect("no writer panics"));
        is_done.store(true, Ordering::Relaxed);
    }
    known
}

/// Runs one writer until it or another one has written enough.
async fn write(
    url: String,
    mut keys: Keys,
    (writer, round): (usize, usize),
    writes: u64,
    is_done: Arc<AtomicBool>,
) -> Keys {
    let http = client();
    let mut written = 0;
    while written < writes && !is_done.load(Ordering::Relaxed) {
        let key = if written % 3 == 0 {
            format!("{writer}-{}", written % KEYS)
        } else {
            format!("{writer}-{round}-{written}-{}", "x".repeat(150))
        };
        let known = keys.entry(key.clone()).or_default();
        known.attempted += 1;
        // Long values bypass the commit log.
        let length = if written % 50 == 7 { 150_000 } else { 600 };
        let value = json!({ "n": known.attempted, "text": "x".repeat(length) });
        let put = http.put(format!("{url}/kv/{key}")).json(&json!({ "value": value }));
        match put.send().await.map(|response| response.status().as_u16()) {
            Ok(200) => known.acknowledged = known.attempted,
            Ok(503) => tokio::time::sleep(Duration::from_millis(5)).await,
            Ok(status) => panic!("{status} for {key}"),
            // The process has ended.
            Err(_) => break,
        }
        written += 1;
    }
    keys
}

/// The number stored under a key; 0 if there is none.
async fn value(http: &Client, url: &str, key: &str) -> u64 {
    let response = send(http.get(format!("{url}/kv/{key}"))).await;
    match response.status().as_u16() {
        404 => 0,
        200 => body(response).await["value"]["data"]["n"].as_u64().expect("a number"),
        status => panic!("{status} for {key}: {}", body(response).await),
    }
}

fn text(path: &Path) -> String {
    path.to_str().expect("UTF-8").to_owned()
}
