//! Kills a command's processes if this process dies, even by SIGKILL.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use rustix::process::Pid;

/// Waits for the end of its input, and kills the group `$1`. Then it kills what has `$2` in its environment, in several rounds,
/// because such a process may have started another meanwhile.
const SCRIPT: &str = r#"trap '' HUP INT QUIT TERM; read -r line; kill -s KILL -- "-$1"
[ -z "$2" ] || for round in 1 2 3 4 5 6 7 8; do
  found=$(grep -lsF -e "$2" /proc/[0-9]*/environ | cut -d/ -f3)
  [ -n "$found" ] || break
  kill -s KILL $found
done"#;

/// A shell that reads from a pipe, whose other end the kernel closes when this process ends. Unlike Linux's parent-death
/// signal, this reaches the command's children too. Dropping it without [`Watchdog::dismiss`] kills the command as well.
#[derive(Debug)]
pub struct Watchdog(Child);

impl Watchdog {
    /// Begins to guard the process group.
    pub(crate) fn start(group: Pid) -> io::Result<Self> {
        Self::with_mark(group, "")
    }

    /// Begins to guard the group that `leader` leads. On Linux it also guards the processes that leave the group, as long as they
    /// have `mark` in their environment. No other process may have that text there.
    ///
    /// # Errors
    /// The shell cannot be started.
    pub fn for_descendants(leader: &Child, mark: &str) -> io::Result<Self> {
        Self::with_mark(Pid::from_child(leader), mark)
    }

    fn with_mark(group: Pid, mark: &str) -> io::Result<Self> {
        let group = group.as_raw_nonzero().to_string();
        Command::new("/bin/sh")
            .args(["-c", SCRIPT, "dronedispatch-watchdog", &group, mark])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Otherwise a signal to the group of this process would end both.
            .process_group(0)
            .spawn()
            .map(Self)
    }

    /// Kills the command's processes now.
    pub fn kill_command(&mut self) {
        // `wait` closes the pipe first.
        let _ = self.0.wait();
    }

    /// Ends the watchdog once the group is empty, because another group may get its number.
    pub(crate) fn dismiss(mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}
