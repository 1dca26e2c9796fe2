//! Kills a command's processes if this process dies, even by SIGKILL.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use rustix::process::Pid;

/// A shell that reads from a pipe, whose other end the kernel closes when this process ends. Unlike Linux's parent-death
/// signal, this reaches the command's children too. Dropping it without [`Watchdog::dismiss`] kills the command as well.
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// Begins to guard the process group.
    pub(super) fn start(group: Pid) -> io::Result<Self> {
        let script = r#"trap '' HUP INT QUIT TERM; read -r line; kill -s KILL -- "-$1""#;
        Command::new("/bin/sh")
            .args([
                "-c",
                script,
                "dronedispatch-watchdog",
                &group.as_raw_nonzero().to_string(),
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Otherwise a signal to the group of this process would end both.
            .process_group(0)
            .spawn()
            .map(Self)
    }

    /// Ends the watchdog once the group is empty, because another group may get its number.
    pub(super) fn dismiss(mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}
