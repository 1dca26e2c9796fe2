//! Gives each run a real process and a folder of its own. tokio seeds itself from a process-wide counter, so runs cannot share one.
//!
//! The child is this test program again, with only the calling test selected.

use std::hash::Hasher;
use std::io::{Write, stderr};
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Command, exit};
use std::str::FromStr;
use std::time::{Duration, Instant};
use std::{env, fmt, fs, thread};

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::prelude::*;

use crate::kernel::{Kernel, kernel, note, stamp};
use crate::scheduler;

const SEED_VARIABLE: &str = "SIMULATED_SEED";
const FOLDER_VARIABLE: &str = "SIMULATED_FOLDER";
/// All servers of a run share the open files of its process.
const MIN_OPEN_FILES: u64 = 4_096;
/// The real time after which a run counts as stuck.
const RUN_TIMEOUT: Duration = Duration::from_secs(900);
/// The real time for which the virtual time may stand still.
const SPIN_TIMEOUT: Duration = Duration::from_secs(50);
const STACK_BYTES: usize = 64 << 20;

/// Runs the calling test in a simulation. `LOG=debug` adds the servers' logs to its output, and `SIMULATE_SEED` picks other delays.
pub fn simulate(test: impl AsyncFnOnce() + Send + 'static) {
    let seed = variable("SIMULATE_SEED", "a whole number").unwrap_or(1);
    match Runner::new(async |_| test().await).run(seed, env::var("LOG").ok().as_deref()) {
        Ok(output) => println!("{output}"),
        Err(output) => panic!("{output}"),
    }
}

/// An environment variable, if it is set. Panics if it is invalid.
pub fn variable<T: FromStr>(name: &str, expected: &str) -> Option<T> {
    let text = env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}: got {text:?}; expected {expected}")))
}

/// Runs one test with any seeds.
pub struct Runner {
    test_name: String,
}

impl Runner {
    /// In the child, this runs `test` and does not return. So it comes first in its test function.
    pub fn new(test: impl AsyncFnOnce(u64) + Send + 'static) -> Self {
        if let Ok(seed) = env::var(SEED_VARIABLE) {
            run_here(seed.parse().unwrap(), test);
        }
        let open_files = rlimit::increase_nofile_limit(MIN_OPEN_FILES).unwrap();
        assert!(
            open_files >= MIN_OPEN_FILES,
            "ulimit -Hn: got {open_files}; expected at least {MIN_OPEN_FILES} open files"
        );
        let test_name = thread::current().name().expect("a test's thread has its name").to_owned();
        Self { test_name }
    }

    /// Returns the run's output. After a success, its last line has the totals and the hash of all traffic.
    pub fn run(&self, seed: u64, log: Option<&str>) -> Result<String, String> {
        let folder = tempfile::TempDir::with_prefix("virtual-time-")
            .unwrap_or_else(|error| panic!("TMPDIR: {error}; expected a folder that can be written"));
        let child = Command::new("/proc/self/exe")
            .args([&self.test_name, "--exact", "--nocapture", "--include-ignored"])
            .current_dir(&folder)
            // After Ctrl-C, it notices that its parent is gone, and removes its folder.
            .process_group(0)
            // The servers would take their settings from it.
            .env_clear()
            .env(SEED_VARIABLE, seed.to_string())
            .envs([FOLDER_VARIABLE, "TMPDIR"].map(|name| (name, folder.path())))
            // Virtual time is the same on every machine.
            .env("JUDGE_SPEED", "1")
            .envs(env::vars().filter(|(name, _)| name == "LLVM_PROFILE_FILE"))
            .envs(log.map(|filter| ("LOG", filter)))
            .output()
            .unwrap();
        let output = String::from_utf8_lossy(&child.stderr).into_owned();
        match child.status.code() {
            Some(0) if !output.is_empty() => Ok(output),
            Some(1) => Err(output),
            _ => Err(format!("{output}FAILED: the run ended with {}\n", child.status)),
        }
    }

    /// Runs a seed that has passed with this output again, and compares the hashes of their traffic.
    pub fn repeat(&self, seed: u64, output: String, log: Option<&str>) -> Result<String, String> {
        match self.run(seed, log)?.lines().last() {
            Some(totals) if Some(totals) != output.lines().last() => {
                Err(format!("{output}FAILED: a second run differs: {totals}\n"))
            }
            _ => Ok(output),
        }
    }
}

fn run_here(seed: u64, test: impl AsyncFnOnce(u64) + Send + 'static) -> ! {
    // Any panic fails the run, even one that a server would survive.
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let message = panic.payload_as_str().unwrap_or_default();
        // `note` would panic too once the parent is gone.
        drop(writeln!(stderr(), "{} FAILED at {place}: {message}", stamp()));
        end(1);
    }));
    if let Some(LogFilter(filter)) = variable("LOG", "a level, or a filter such as kvfront=debug") {
        let timer: fn(&mut Writer<'_>) -> fmt::Result = |line| line.write_str(&stamp());
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_timer(timer).with_writer(std::io::stderr);
        tracing_subscriber::registry().with(lines).with(filter).init();
    }
    // Only a new thread has not drawn the keys of its hash maps yet.
    let simulation = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        let pid = Kernel::install(seed);
        scheduler::spawn(pid, async move { test(seed).await });
        scheduler::run_until_end_of(pid);
        note(kernel(|kernel| totals(kernel)));
        end(0);
    });
    simulation.unwrap();
    let (parent, began) = (parent_id(), Instant::now());
    let mut last_step = (Duration::ZERO, began);
    while began.elapsed() < RUN_TIMEOUT {
        thread::sleep(Duration::from_millis(500));
        assert_eq!(parent_id(), parent, "the test program has ended");
        let (now, name) = scheduler::CURRENT_TURN.lock().unwrap().clone();
        if now != last_step.0 {
            last_step = (now, Instant::now());
        }
        assert!(last_step.1.elapsed() < SPIN_TIMEOUT, "{name} spins at {now:.3?}");
    }
    panic!("the run did not end within {RUN_TIMEOUT:?} of real time");
}

fn end(status: i32) -> ! {
    drop(env::var_os(FOLDER_VARIABLE).map(fs::remove_dir_all));
    exit(status)
}

/// Levels, each for all crates or as `CRATE=LEVEL`.
pub struct LogFilter(pub Targets);

impl FromStr for LogFilter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // A misspelt level would pass as the name of a crate.
        let has_level = |part: &str| part.contains('=') || part.parse::<LevelFilter>().is_ok();
        let targets = text.parse().ok().filter(|_| text.split(',').all(has_level));
        targets.map(Self).ok_or("expected a level, or a filter such as kvfront=debug")
    }
}

fn totals(kernel: &Kernel) -> String {
    let read: u64 = kernel.machines.iter().map(|machine| machine.read_bytes).sum();
    let written: u64 = kernel.machines.iter().map(|machine| machine.written_bytes).sum();
    let (sent, hash) = (kernel.network.sent_bytes(), kernel.network.traffic.finish());
    format!("passed; bytes: {sent} sent, {read} read, {written} written; traffic hash {hash:016x}")
}
