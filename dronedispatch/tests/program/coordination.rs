//! Elections, registrations, counters and prefixes, as a script uses them.

use std::fs::File;
use std::process::{Child, Command, Stdio};

use kv_client::testing::{Call, FakeKv, Fault};
use serde_json::{Value, json};
use test_support::until_blocking;

use crate::cluster::{Cluster, KEYS};
use crate::lock::send;
use crate::{program, run, text};

fn kv(url: &str, words: &[&str]) -> Command {
    program(&[&["kv", "--url", url], words].concat())
}

/// The output of a command that must end with this exit code.
fn output(url: &str, words: &[&str], code: i32) -> String {
    let (out, err, ended) = run(&mut kv(url, words));
    assert_eq!(ended, Some(code), "{words:?}: {out}{err}");
    out
}

/// A command in the background. Its standard input stays open until it is dropped, so `cat` runs that long.
struct Running {
    process: Child,
    folder: tempfile::TempDir,
}

impl Running {
    fn start(url: &str, words: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = |name| File::create(folder.path().join(name)).unwrap();
        let mut command = kv(url, words);
        command.stdin(Stdio::piped()).stdout(file("out")).stderr(file("err"));
        let process = command.spawn().unwrap();
        Self { process, folder }
    }

    /// Waits for this many lines of output.
    fn lines(&self, count: usize) -> Vec<String> {
        let out = || text(&self.folder.path().join("out"));
        until_blocking(&format!("{count} lines"), || out().matches('\n').count() >= count);
        out().lines().map(str::to_owned).collect()
    }

    fn until_said(&self, words: &str) {
        until_blocking(words, || text(&self.folder.path().join("err")).contains(words));
    }

    /// Closes its input, and returns its exit code.
    fn finish(&mut self) -> Option<i32> {
        self.process.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A candidate whose command prints its fence, and ends with its input.
fn candidate(url: &str, owner: &str) -> Running {
    let command = "echo $LOCK_FENCE; exec cat";
    Running::start(url, &["elect", "boss", "--owner", owner, "--ttl", "600", "--", "sh", "-c", command])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_passes_from_one_candidate_to_the_next() {
    let cluster = Cluster::start(&[]).await;
    let url = cluster.kvfront.as_str();
    assert_eq!(output(url, &["leader", "boss"], 1), "");
    let leaders = Running::start(url, &["leader", "boss", "--watch"]);
    leaders.lines(1);
    let mut ann = candidate(url, "ann");
    let first = ann.lines(1).remove(0);
    let mut bob = candidate(url, "bob");
    bob.until_said(r#""ann" leads"#);
    assert_eq!(output(url, &["leader", "boss"], 0), "ann\n");
    let listed = output(url, &["locks", "bo"], 0);
    assert!(listed.starts_with(&format!("boss\t{first}\t")) && listed.ends_with("\tann\n"), "{listed}");
    let (_, message, code) = run(&mut kv(url, &["lock", "boss", "--", "true"]));
    assert!(code == Some(75) && message.contains(r#"owner "ann""#), "{message}");
    let locks = Running::start(url, &["locks", "--watch"]);
    locks.lines(1);
    leaders.lines(2);

    assert_eq!(ann.finish(), Some(0));
    let second = bob.lines(1).remove(0);
    assert!(second.parse::<u64>().unwrap() > first.parse().unwrap());
    let terms = [format!("leader\t{first}\tann"), format!("leader\t{second}\tbob")];
    until_blocking("bob is seen", || leaders.lines(1).contains(&terms[1]));
    until_blocking("bob's lock is seen", || locks.lines(1).contains(&format!("held\tboss\t{second}\tbob")));
    assert_eq!(bob.finish(), Some(0));
    until_blocking("the vacancy is seen", || leaders.lines(1).last().unwrap() == "none");
    until_blocking("the release is seen", || locks.lines(1).last().unwrap() == "free\tboss");
    // The short vacancy between the two may be conflated.
    let mut seen = leaders.lines(1);
    seen.retain(|line| line != "none");
    assert_eq!(seen, terms);
    assert_eq!(locks.lines(1)[0], format!("held\tboss\t{first}\tann"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_registration_disappears_after_a_kill() {
    let cluster = Cluster::start(&[]).await;
    let url = cluster.kvfront.as_str();
    let words = ["register", "web/1", "-s", "host:80", "--ttl", "1", "--wait", "60", "--", "cat"];
    let mut server = Running::start(url, &words);
    let get = || run(&mut kv(url, &["get", "-s", "web/1"]));
    until_blocking("it is registered", || get().0 == "host:80");
    server.process.kill().unwrap();
    until_blocking("it is gone", || get().2 == Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counters_and_prefixes_print_their_numbers() {
    let cluster = Cluster::start(&[]).await;
    let url = cluster.kvfront.as_str();
    assert_eq!(output(url, &["incr", "n"], 0), "1\n");
    assert_eq!(output(url, &["incr", "n", "-3", "--fence", "5"], 0), "-2\n");
    assert_eq!(output(url, &["incr", "n", "--fence", "4"], 1), "");
    assert_eq!(output(url, &["incr", "n", &i64::MIN.to_string()], 1), "");
    assert_eq!(output(url, &["count", "key:"], 0), format!("{KEYS}\n"));
    assert_eq!(output(url, &["del", "--prefix", "key:1"], 0), "11\n");
    assert_eq!(output(url, &["count", "key:"], 0), format!("{}\n", KEYS - 11));
    for prefix in ["", "auth:"] {
        assert_eq!(output(url, &["del", "--prefix", prefix], 2), "");
    }
    assert_eq!(output(url, &["get", "n"], 0), "-2\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_prefix_takes_several_requests_and_a_failure_says_how_far_it_got() {
    let fake = FakeKv::start().await;
    for number in 0..250 {
        fake.set(&format!("a{number}"), &number);
    }
    assert_eq!(output(&fake.url, &["count", "a"], 0), "250\n");
    fake.fail_next(Call::DeletePrefix, 1, Fault::UnknownAfter(7));
    let delete = |code| serde_json::from_str::<Value>(&output(&fake.url, &["--json", "del", "--prefix", "a"], code));
    let failure = delete(3).unwrap();
    assert_eq!((&failure["deleted"], &failure["outcome"]), (&json!(7), &json!("unknown")));
    assert_eq!(delete(0).unwrap(), json!({"ok": true, "deleted": 243}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_killed_leader_takes_its_command_with_it() {
    let fake = FakeKv::start().await;
    let script = "trap 'sleep 600 & echo $!' TERM; echo ready; while :; do sleep 0.05; done";
    let mut leader = Running::start(&fake.url, &["elect", "boss", "--ttl", "600", "--", "sh", "-c", script]);
    leader.lines(1);
    // A forwarded signal shows that the supervision has begun.
    assert!(send("-TERM", &leader.process.id().to_string()));
    let grandchild = leader.lines(2).remove(1);
    let status = || text(format!("/proc/{grandchild}/status").as_ref());
    assert!(status().contains("State:"));
    leader.process.kill().unwrap();
    // In a container without an init process, it stays as a zombie.
    until_blocking("the grandchild has ended", || status().is_empty() || status().contains("zombie"));
}
