//! `kv lock`: when the lock is released, no process of the command is running.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use kv_client::testing::{FakeKv, Fault};
use test_support::until_blocking;

use crate::{Terminal, program, run, text};

/// `kv lock job FLAGS -- sh -c SCRIPT`.
fn locked(fake: &FakeKv, flags: &[&str], script: &str) -> Command {
    let start = ["kv", "--url", &fake.url, "lock", "job"];
    program(&[&start, flags, &["--", "sh", "-c", script]].concat())
}

/// The same as a line for a shell.
fn line(fake: &FakeKv, flags: &str, script: &str) -> String {
    let program = env!("CARGO_BIN_EXE_dronedispatch");
    format!("{program} kv --url {} lock job {flags} -- sh -c '{script}'", fake.url)
}

fn is_locked(fake: &FakeKv) -> bool {
    fake.with(|store| store.is_locked("job"))
}

pub(crate) fn send(signal: &str, process: &str) -> bool {
    let sent = Command::new("kill").args([signal, process.trim()]).output();
    sent.unwrap().status.success()
}

/// A file for a script's process id.
struct Note(tempfile::TempDir);

impl Note {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("note")
    }

    fn read(&self) -> String {
        until_blocking("a note of the command", || text(&self.path()).ends_with('\n'));
        text(&self.path())
    }
}

/// Waits until the lock is free, and checks that `process` has ended by then. Returns the exit code.
fn free_after(fake: &FakeKv, process: &str, mut program: Child) -> i32 {
    until_blocking("the lock is free", || !is_locked(fake));
    assert!(!send("-0", process), "process {process} runs without the lock");
    let status = program.wait().unwrap();
    status.code().unwrap_or_else(|| -status.signal().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_child_that_ignores_the_signal_is_ended_before_the_lock_goes_back() {
    // Under `nohup`, the program would inherit that SIGHUP is ignored. A handler is not inherited.
    let _handler = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let ended = |signal: &'static str, code: i32| async move {
        let (fake, note) = (FakeKv::start().await, Note::new());
        // The shell ends at the signal, but its child ignores it.
        let script = format!(
            "(trap '' TERM INT HUP; exec sleep 600) & trap 'exit 9' TERM INT HUP; echo $! > {}; wait",
            note.path().display()
        );
        let program = locked(&fake, &[], &script).spawn().unwrap();
        let child = note.read();
        assert!(is_locked(&fake) && send("-0", &child));
        assert!(send(signal, &program.id().to_string()));
        tokio::task::block_in_place(|| assert_eq!(free_after(&fake, &child, program), code, "{signal}"));
    };
    tokio::join!(ended("-TERM", 9), ended("-INT", 9), ended("-HUP", 9));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grandchild_that_outlives_the_command_is_ended() {
    let (fake, note) = (FakeKv::start().await, Note::new());
    let script = format!("sleep 600 & echo $! > {}; sleep 0.2; exit 3", note.path().display());
    let program = locked(&fake, &[], &script).spawn().unwrap();
    assert_eq!(free_after(&fake, &note.read(), program), 3);
    // A process that ends soon after the signal can finish its output.
    let script = format!("(sleep 0.2; echo last > {}) & exit 0", note.path().display());
    assert_eq!(run(&mut locked(&fake, &[], &script)).2, Some(0));
    assert_eq!(text(&note.path()), "last\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_lock_ends_all_of_the_command() {
    let (fake, note) = (FakeKv::start().await, Note::new());
    let script = format!("sleep 600 & echo $! > {}; wait", note.path().display());
    let mut program = locked(&fake, &["--ttl", "1"], &script).spawn().unwrap();
    let child = note.read();
    fake.outage(Some(Fault::Unavailable));
    assert_eq!(program.wait().unwrap().code(), Some(76));
    assert!(!send("-0", &child));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn signals_that_were_turned_off_stay_so_and_the_exit_code_is_known() {
    let (fake, note) = (FakeKv::start().await, Note::new());
    let script = format!("echo $$ > {}; read line", note.path().display());
    let locked = locked(&fake, &[], &script);
    // As `nohup` does, and as some service managers do.
    let mut program = Command::new("env")
        .args(["--ignore-signal=HUP", "--ignore-signal=CHLD"])
        .arg(locked.get_program())
        .args(locked.get_args())
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let command = note.read();
    assert!(send("-HUP", &program.id().to_string()) && send("-HUP", &command));
    drop(program.stdin.take());
    assert_eq!(program.wait().unwrap().code(), Some(1), "`read` met the end of its input");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn ctrl_c_ends_the_command_and_gives_the_lock_back() {
    let fake = FakeKv::start().await;
    // Without a trap, dash may lose a signal while it starts a child.
    let script = "trap \"exit 130\" INT; echo rea\"\"dy; while :; do sleep 0.05; done";
    let mut terminal = Terminal::run(&line(&fake, "", script));
    terminal.until_shown("ready");
    terminal.press("\x03");
    assert_eq!((terminal.end(), is_locked(&fake)), (Some(130), false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn the_command_and_whoever_comes_after_it_can_read_the_terminal() {
    let fake = FakeKv::start().await;
    let inner = line(&fake, "", "read name; echo hel\"\"lo $name");
    let mut terminal = Terminal::run(&format!("{inner}; read word; echo th\"\"en $word"));
    terminal.press("ann\n");
    terminal.until_shown("hello ann");
    terminal.press("bob\n");
    terminal.until_shown("then bob");
    assert_eq!(terminal.end(), Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_neighbour_in_a_pipeline_keeps_the_terminal() {
    let fake = FakeKv::start().await;
    // Like a pager, which reads a key before it has read all of its input.
    let pager = "(read key < /dev/tty; echo key $key; wc -l)";
    let mut terminal = Terminal::run(&format!("{} | {pager}", line(&fake, "", "seq 100000")));
    terminal.press("q\n");
    terminal.until_shown("key q");
    terminal.until_shown("100000");
    assert_eq!(terminal.end(), Some(0));
    // A command in a pipeline gets the terminal when it asks for it.
    let mut terminal =
        Terminal::run(&format!("{} | cat", line(&fake, "", "read name < /dev/tty; echo hel\"\"lo $name")));
    terminal.press("ann\n");
    terminal.until_shown("hello ann");
    assert_eq!(terminal.end(), Some(0));
}

/// Ctrl-Z in a shell with job control, and `fg` after a line was entered.
fn suspended(fake: &FakeKv, flags: &str) -> Terminal {
    let inner = line(fake, flags, "echo rea\"\"dy; read name; echo hel\"\"lo $name");
    let mut terminal = Terminal::run(&format!("set -m; {inner}; echo b\"\"ack; read word; fg; echo end $?"));
    terminal.until_shown("ready");
    // The command asks for the terminal just now. A key pressed at that moment may get lost.
    let mut pressed_at = None;
    until_blocking("the shell is back", || {
        if pressed_at.is_none_or(|at: Instant| at.elapsed() > Duration::from_secs(5)) {
            terminal.press("\x1a");
            pressed_at = Some(Instant::now());
        }
        terminal.shown().contains("back")
    });
    terminal
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn ctrl_z_stops_the_command_until_it_is_continued() {
    let fake = FakeKv::start().await;
    let mut terminal = suspended(&fake, "--ttl 600");
    terminal.press("go\n");
    terminal.press("ann\n");
    terminal.until_shown("hello ann");
    terminal.until_shown("end 0");
    assert_eq!((terminal.end(), is_locked(&fake)), (Some(0), false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_command_that_slept_too_long_is_ended_and_not_continued() {
    let fake = FakeKv::start().await;
    let mut terminal = suspended(&fake, "--ttl 1");
    until_blocking("the lock is over", || !is_locked(&fake));
    terminal.press("go\n");
    terminal.until_shown("end 76");
    assert!(!terminal.shown().contains("hello"), "{}", terminal.shown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn the_command_ends_when_the_machine_has_slept_past_the_lease() {
    let (fake, note, offset) = (FakeKv::start().await, Note::new(), Note::new());
    let script = format!("echo $$ > {}; exec sleep 90", note.path().display());
    let mut command = locked(&fake, &["--ttl", "600"], &script);
    let mut program = command.env("TEST_CLOCK_OFFSET_FILE", offset.path()).spawn().unwrap();
    note.read();
    fake.with(|store| store.expire_lock("job"));
    // After a sleep, only the wall clock has moved.
    std::fs::write(offset.path(), "3600000").unwrap();
    assert_eq!(program.wait().unwrap().code(), Some(76));
}
