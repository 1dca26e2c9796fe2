//! A write is acknowledged only after it is on two disks. The test verifies this from outside, in the system calls of the real programs.
//!
//! kvstores and kvfront run under strace, on the disk of the build folder. For every acknowledged change, the traces must show that at
//! least two kvstores received it, wrote it to the write-ahead log of their database, completed an fdatasync of that log after the last
//! byte of the transaction, and only then sent their response. All of that must come before kvfront's own response.
//!
//! This proves that the programs request the syncs and wait for them. Whether the disk keeps what it has acknowledged is up to the disk.
//!
//! `failing`: syncs that fail. `disk`: the content of a disk after that.

mod disk;
mod failing;
mod trace;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use self::trace::{Call, parse};
use crate::cluster::{Cluster, Layout};
use crate::process::{program, wait_until};
use crate::system::{body, client, send, turn};

/// Starts a program under strace.
const START_TRACED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/synced/start-traced");
/// How long strace may take to finish its trace after the program has ended.
const WRITTEN_WITHIN: Duration = Duration::from_secs(10);
/// Number of keys written one after the other: by a put, by a CAS that creates them, and by a CAS that changes them.
const KEYS: usize = 15;
/// Keys per batch. A batch is spread over several envelopes and transactions.
const BATCH: usize = 16;
/// Number of batches.
const BATCHES: usize = 3;
/// Number of nodes that must have an acknowledged change on disk.
const COPIES: usize = 2;
/// The header of each page in the log: the page number, the size of the database if the page ends a transaction (otherwise 0), and
/// checksums. <https://www.sqlite.org/fileformat2.html#walformat>
const FRAME_HEADER_BYTES: usize = 24;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn a_write_is_synced_on_two_nodes_before_it_is_acknowledged() {
    require_strace();
    let _turn = turn().await;
    let mut cluster = Traced::start().await;
    let writes = cluster.write().await;
    let (mut nodes, front) = cluster.traces().await;
    assert_eq!(writes.len(), 3 * KEYS + BATCHES * BATCH);
    for write in &writes {
        if let Err(violation) = verify(write, &nodes, &front) {
            panic!("{write:?}: {violation}\nThe traces are in {}", cluster.keep().display());
        }
    }
    // Without the syncs in the traces, the check must fail. Otherwise its success would prove nothing.
    for calls in &mut nodes {
        calls.retain(|call| !call.syncs());
    }
    assert!(writes.iter().all(|write| verify(write, &nodes, &front).is_err()));
}

/// An acknowledged change.
#[derive(Debug)]
struct Written {
    /// The value. It occurs in no other change.
    value: String,
    /// The version that kvfront returned. It occurs in no other response.
    version: String,
}

/// Three kvstores and a kvfront, each with its own strace.
struct Traced(Cluster);

impl Traced {
    async fn start() -> Self {
        // Not in /tmp, which may be in memory.
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary folder");
        let mut layout = Layout::unnamed(dir);
        for (number, launch) in layout.stores.iter_mut().chain(&mut layout.fronts).enumerate() {
            let (traced, trace) = (program(&launch.program), trace_file(layout.dir.path(), number));
            launch.set(&[("PROGRAM", traced.to_str().expect("UTF-8")), ("TRACE_FILE", trace.to_str().expect("UTF-8"))]);
            START_TRACED.clone_into(&mut launch.program);
        }
        let cluster = layout.start().await;
        cluster.ready().await;
        Self(cluster)
    }

    /// Sends single changes one after the other, and concurrent batches.
    async fn write(&self) -> Vec<Written> {
        let http = client();
        let mut writes = Vec::new();
        for key in 0..KEYS {
            let value = format!("put-{key:04}");
            let put = http.put(self.0.url(&format!("/kv/put-{key}"))).json(&json!({ "value": value }));
            writes.push(acknowledged(value, &body(send(put).await).await));
            let cas = async |value: String, version: Value| {
                let cas = json!({ "key": format!("cas-{key}"), "version": version, "new": value });
                let response = body(send(http.post(self.0.url("/kv/cas")).json(&cas)).await).await;
                acknowledged(value, &response)
            };
            let created = cas(format!("made-{key:04}"), Value::Null).await;
            let changed = cas(format!("changed-{key:04}"), json!(created.version)).await;
            writes.extend([created, changed]);
        }
        for batch in 0..BATCHES {
            let value = |key: usize| format!("batch-{batch}-{key:04}");
            let put = |key| json!({ "op": "put", "key": format!("batch-{key}"), "value": value(key) });
            let ops: Vec<_> = (0..BATCH).map(put).collect();
            let response = send(http.post(self.0.url("/kv/batch")).json(&json!({ "ops": ops }))).await;
            let response = body(response).await;
            let results = response["results"].as_array().expect("results");
            writes.extend(results.iter().enumerate().map(|(key, result)| acknowledged(value(key), result)));
        }
        writes
    }

    /// Stops everything. Returns the traces of the kvstores, and that of kvfront.
    async fn traces(&mut self) -> (Vec<Vec<Call>>, Vec<Call>) {
        let mut traces = Vec::new();
        // kvfront is stopped first, so that it does not notice missing nodes.
        let processes: Vec<_> = self.0.stores.iter_mut().chain(&mut self.0.fronts).collect();
        for (number, process) in processes.into_iter().enumerate().rev() {
            tokio::task::block_in_place(|| process.stop());
            let file = trace_file(self.0.dir.path(), number);
            let mut text = String::new();
            wait_until(WRITTEN_WITHIN, "the trace is complete", async || {
                text = std::fs::read_to_string(&file).expect("a trace");
                is_complete(&text)
            })
            .await;
            traces.push(parse(&text));
        }
        let front = traces.remove(0);
        (traces, front)
    }

    /// Keeps the folder with all files, and returns its path.
    fn keep(mut self) -> PathBuf {
        self.0.dir.disable_cleanup(true);
        self.0.dir.path().to_owned()
    }
}

fn trace_file(dir: &Path, number: usize) -> PathBuf {
    dir.join(format!("{number}.trace"))
}

/// Whether the trace contains the end of the process, whose id is that of its first thread.
fn is_complete(trace: &str) -> bool {
    let Some((main, _)) = trace.split_once(' ') else {
        return false;
    };
    let is_end = |line: &str| line.starts_with(&format!("{main} ")) && line.ends_with("+++");
    trace.ends_with('\n') && trace.lines().any(is_end)
}

fn acknowledged(value: String, response: &Value) -> Written {
    assert_eq!(response["ok"], true, "{value}: {response}");
    let version = response["version"].as_str().expect("a version").to_owned();
    Written { value, version }
}

/// The times of a sync and a response by the machine's clock, in Unix microseconds.
#[derive(Debug, PartialEq, Eq)]
struct Synced {
    at_us: u64,
    responded_at_us: u64,
}

/// Checks that enough nodes had the change on disk, and had responded, before kvfront responded.
fn verify(write: &Written, nodes: &[Vec<Call>], front: &[Call]) -> Result<(), String> {
    let response = front.iter().find(|call| call.sends() && call.has(&write.version));
    let acknowledged_at_us = response.ok_or("kvfront has not sent its version")?.begun.1;
    let mut copies = 0;
    for (node, calls) in nodes.iter().enumerate() {
        let synced = synced(&write.value, calls).map_err(|violation| format!("kvstore {node} {violation}"))?;
        let in_time =
            |synced: &Synced| synced.at_us <= acknowledged_at_us && synced.responded_at_us <= acknowledged_at_us;
        copies += usize::from(synced.is_some_and(|synced| in_time(&synced)));
    }
    if copies >= COPIES {
        Ok(())
    } else {
        Err(format!("on {copies} disks when kvfront responded, at {acknowledged_at_us} us; {COPIES} are required"))
    }
}

/// When a node first synced a change and responded to it; `None` if it never wrote that change on request.
///
/// A response to a message whose change was written but not synced is an error.
fn synced(value: &str, calls: &[Call]) -> Result<Option<Synced>, String> {
    let mut first = None;
    for arrival in calls.iter().filter(|call| call.receives() && call.has(value)) {
        let is_response = |call: &&Call| call.sends() && call.file == arrival.file && arrival.is_before(call);
        let Some(response) = calls.iter().find(is_response) else {
            continue;
        };
        let written = |call: &&Call| call.writes_log() && call.has(value) && arrival.is_before(call);
        let Some(write) = calls.iter().find(written).filter(|write| write.begun < response.begun) else {
            continue;
        };
        let at_us = synced_after(write, response, calls)?;
        first = first.or(Some(Synced { at_us, responded_at_us: response.begun.1 }));
    }
    Ok(first)
}

/// When the transaction of this log write was synced. That must be before the response.
fn synced_after(write: &Call, response: &Call, calls: &[Call]) -> Result<u64, String> {
    let line = response.begun.0 + 1;
    let after = |call: &&Call| call.thread == write.thread && write.is_before(call);
    let mut next = calls.iter().filter(after);
    let Some(sync) = next.find(|call| call.syncs() && call.is_on_log() && call.is_before(response)) else {
        return Err(format!("responded to a write that was not synced (line {line} of its trace)"));
    };
    if sync.result != Some(0) {
        return Err(format!("responded although its sync failed: {sync:?}"));
    }
    // The last page written before the sync must be the one that ends the transaction.
    let is_header = |call: &&Call| call.writes_log() && call.data.len() == FRAME_HEADER_BYTES;
    let header = calls.iter().rfind(|call| is_header(call) && call.is_before(sync));
    match header.and_then(|header| header.data.get(4..8)) {
        Some([0, 0, 0, 0]) | None => Err(format!("synced half a transaction (line {line} of its trace)")),
        Some(_) => Ok(sync.ended.1),
    }
}

/// Fails unless strace is installed and may be used.
fn require_strace() {
    let probe = Command::new("strace").args(["-D", "-f", "-y", "-o", "/dev/null", "true"]).output();
    let probe = probe.expect("this test needs strace: install the package strace");
    assert!(probe.status.success(), "strace may not be used here: {probe:?}");
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARRIVES: &str = "8 100.000100 recvfrom(5<socket:[9]>, \"the-value\", 9, 0, NULL, NULL) = 9 <0.000001>\n";
    const HEADER: &str = "7 100.000200 pwrite64(3</a-wal>, \"\\x00\\x00\\x00\\x02\\x00\\x00\\x00\\x00----------------\", 24, 0) = 24 <0.000001>\n";
    const PAGE: &str = "7 100.000210 pwrite64(3</a-wal>, \"..the-value..\", 13, 24) = 13 <0.000001>\n";
    const LAST_HEADER: &str = "7 100.000220 pwrite64(3</a-wal>, \"\\x00\\x00\\x00\\x04\\x00\\x00\\x00\\x06----------------\", 24, 37) = 24 <0.000001>\n";
    const LAST_PAGE: &str = "7 100.000230 pwrite64(3</a-wal>, \"....\", 4, 61) = 4 <0.000001>\n";
    const SYNC: &str = "7 100.000300 fdatasync(3</a-wal>) = 0 <0.000050>\n";
    const SYNC_BEGINS: &str = "7 100.000300 fdatasync(3</a-wal> <unfinished ...>\n";
    const SYNC_ENDS: &str = "7 100.000450 <... fdatasync resumed>) = 0 <0.000150>\n";
    const RESPONDS: &str = "8 100.000400 writev(5<socket:[9]>, [{iov_base=\"OK\", iov_len=2}], 1) = 2 <0.000001>\n";

    fn node(lines: &[&str]) -> Result<Option<Synced>, String> {
        synced("the-value", &parse(&lines.concat()))
    }

    #[test]
    fn a_sync_before_the_response_is_accepted() {
        let good = node(&[ARRIVES, HEADER, PAGE, LAST_HEADER, LAST_PAGE, SYNC, RESPONDS]).unwrap();
        let expected = Synced { at_us: 100_000_350, responded_at_us: 100_000_400 };
        assert_eq!(good, Some(expected));
        assert_eq!(node(&[ARRIVES, RESPONDS, HEADER, PAGE]), Ok(None), "nothing was written for it");
    }

    #[test]
    fn a_missing_late_partial_or_failed_sync_is_detected() {
        let (frames, not_synced) = ([ARRIVES, HEADER, PAGE, LAST_HEADER, LAST_PAGE].concat(), "not synced");
        for (lines, violation) in [
            (vec![&*frames, RESPONDS], not_synced),
            (vec![&*frames, RESPONDS, SYNC], not_synced),
            (vec![&*frames, SYNC_BEGINS, RESPONDS, SYNC_ENDS], not_synced),
            (vec![ARRIVES, SYNC, HEADER, PAGE, LAST_HEADER, LAST_PAGE, RESPONDS], not_synced),
            (vec![ARRIVES, HEADER, PAGE, SYNC, RESPONDS], "half a transaction"),
            (vec![&*frames, "7 100.000300 fdatasync(3</a-wal>) = -1 EIO (I/O error) <0.000001>\n", RESPONDS], "failed"),
        ] {
            let found = node(&lines).unwrap_err();
            assert!(found.contains(violation), "{lines:?}: {found}");
        }
    }

    #[test]
    fn one_disk_is_not_enough() {
        let write = Written { value: "the-value".to_owned(), version: "the-version".to_owned() };
        let synced = parse(&[ARRIVES, HEADER, PAGE, LAST_HEADER, LAST_PAGE, SYNC, RESPONDS].concat());
        let front = |at: &str| {
            parse(&format!("9 {at} sendto(5<socket:[1]>, \"the-version\", 11, 0, NULL, 0) = 11 <0.000001>\n"))
        };
        let (late, early) = (front("100.000500"), front("100.000320"));
        assert_eq!(verify(&write, &[synced.clone(), synced.clone(), Vec::new()], &late), Ok(()));
        for (nodes, front) in [
            (vec![synced.clone(), Vec::new(), Vec::new()], &late),
            (vec![synced.clone(), synced.clone(), synced], &early),
        ] {
            assert!(verify(&write, &nodes, front).is_err_and(|violation| violation.contains("disks")));
        }
    }
}
