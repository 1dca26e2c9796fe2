//! The program as users and scripts run it: with real processes, pipes and terminals.

#![expect(clippy::unwrap_used, reason = "a panic in a test's helpers is the report, as it is in the tests")]

mod cluster;
mod coordination;
mod docs;
mod doctor;
mod fleet;
mod help;
mod lock;
mod output;
mod reference;
mod released_flags;
mod ring;
mod settings;
mod slo;
mod steps;
mod targets;

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use test_support::until_blocking;

/// The program, without the settings in the environment of the tests.
fn program(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dronedispatch"));
    for variable in
        ["KV_URL", "KVFRONT_URL", "LB_URL", "LB_URL_FILE", "WORKFLOW_API_URL", "PORT_BASE", "RABBIT_URL", "RABBIT_PASS"]
    {
        command.env_remove(variable);
    }
    command.args(args).stdin(Stdio::null());
    command
}

/// Its output and its exit code.
fn run(command: &mut Command) -> (String, String, Option<i32>) {
    let Output { stdout, stderr, status } = command.output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (text(stdout), text(stderr), status.code())
}

fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// A shell command on its own terminal, with simulated key presses.
struct Terminal {
    script: Child,
    shown: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    fn run(line: &str) -> Self {
        let mut script = Command::new("script")
            .args(["-qfec", line, "/dev/null"])
            .env("SHELL", "/bin/bash")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("`script` of util-linux");
        let (shown, mut out) = (Arc::default(), script.stdout.take().unwrap());
        let seen: Arc<Mutex<Vec<u8>>> = Arc::clone(&shown);
        std::thread::spawn(move || {
            let mut piece = [0; 4_096];
            while let Ok(len @ 1..) = out.read(&mut piece) {
                seen.lock().unwrap().extend_from_slice(&piece[..len]);
            }
        });
        Self { script, shown }
    }

    fn press(&mut self, keys: &str) {
        let input = self.script.stdin.as_mut().unwrap();
        input.write_all(keys.as_bytes()).and_then(|()| input.flush()).unwrap();
    }

    fn shown(&self) -> String {
        String::from_utf8_lossy(&self.shown.lock().unwrap()).into_owned()
    }

    fn until_shown(&self, text: &str) {
        until_blocking(&format!("{text:?} on the terminal, only {:?}", self.shown()), || self.shown().contains(text));
    }

    /// Waits for the end and returns the exit code.
    fn end(&mut self) -> Option<i32> {
        let mut code = None;
        until_blocking(&format!("its end, only {:?}", self.shown()), || {
            code = self.script.try_wait().unwrap();
            code.is_some()
        });
        code.unwrap().code()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.script.kill();
        let _ = self.script.wait();
    }
}
