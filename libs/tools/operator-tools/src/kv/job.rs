//! Runs a command as a job, like a shell: in its own process group, which has the terminal while it runs.
//!
//! Processes that the command starts belong to the same group, so all of them can be signalled, and it is known when
//! the last one has ended. Processes that leave the group on purpose, as daemons do, are not managed.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use nix::sys::signal::SigSet;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, getpgrp, kill_current_process_group, kill_process_group,
    test_kill_process_group, waitid, waitpgid,
};
use rustix::termios::{tcgetpgrp, tcsetpgrp};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Signals that are forwarded to the command. On a terminal, their keys send them only to the command.
const PASSED_ON: [Signal; 5] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::TSTP];
/// Most signals that wait to be forwarded.
const SIGNALS_WAITING: usize = 16;
/// The kernel does not suspend a process that no shell could resume. In that case this process continues after this time.
const SUSPENDED_WITHIN: Duration = Duration::from_millis(200);

/// A running command and all processes that it has started.
pub(super) struct Job {
    leader: Child,
    group: Pid,
    terminal: Option<Terminal>,
    signals: mpsc::Receiver<Signal>,
}

/// A change in the state of a command.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    None,
    /// By this signal.
    Stopped(i32),
    Ended(ExitStatus),
}

impl Job {
    /// Starts the command. Must be called inside a runtime.
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        let signals = forwarded_signals()?;
        // The parent process may have set SIGCHLD to be ignored. Then the exit codes of children would be lost.
        drop(signal(SignalKind::child())?);
        // Orphaned processes of the group become children of this process, so that it sees them end. A container may
        // have no init process that would collect them.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        // Our allocator has turned huge pages off, and the command would inherit that.
        #[cfg(target_os = "linux")]
        let _ = nix::sys::prctl::set_thp_disable(false);
        let leader = command.process_group(0).spawn()?;
        let group = Pid::from_child(&leader);
        let mut job = Self { leader, group, terminal: Terminal::open(group), signals };
        // In a pipeline, other programs may need the terminal. There, the command gets it only when it asks.
        let is_alone = io::stdin().is_terminal() && io::stdout().is_terminal();
        if let Some(terminal) = job.terminal.as_mut().filter(|_| is_alone) {
            terminal.give();
        }
        Ok(job)
    }

    /// The process group of the command.
    pub(super) fn group(&self) -> Pid {
        self.group
    }

    /// Waits for the next signal to this process. Cancel safe.
    pub(super) async fn next_signal(&mut self) -> Signal {
        match self.signals.recv().await {
            Some(signal) => signal,
            None => std::future::pending().await,
        }
    }

    /// Sends a signal to all remaining processes of the command.
    pub(super) fn signal(&self, signal: Signal) {
        // The processes may have ended, or belong to another user. In both cases it is enough to wait for them.
        let _ = kill_process_group(self.group, signal);
    }

    /// Checks the state of the command itself.
    pub(super) fn poll(&mut self) -> io::Result<Change> {
        if let Some(status) = self.leader.try_wait()? {
            return Ok(Change::Ended(status));
        }
        Ok(stopping_signal(self.group)?.map_or(Change::None, Change::Stopped))
    }

    /// Whether all processes of the command have ended. Valid only after the command itself has ended.
    pub(super) fn is_gone(&self) -> bool {
        while let Ok(Some(_)) = waitpgid(self.group, WaitOptions::NOHANG) {}
        test_kill_process_group(self.group) == Err(Errno::SRCH)
    }

    /// Suspends this process after the command was stopped by this signal, so that the user's shell takes over until it
    /// continues the job. Returns true if this process may have been suspended. The command is then still stopped and
    /// waits for [`Job::wake`].
    pub(super) async fn sleep(&mut self, stopped_by: i32) -> io::Result<bool> {
        let Some(terminal) = &mut self.terminal else {
            // There is no terminal, so continuing the command is left to the process that stopped it.
            return Ok(false);
        };
        let asked = [Signal::TTIN, Signal::TTOU].map(Signal::as_raw).contains(&stopped_by);
        if asked && terminal.is_ours() {
            self.wake();
            return Ok(false);
        }
        terminal.take_back();
        let mut woken = signal(SignalKind::from_raw(Signal::CONT.as_raw()))?;
        // SIGTTIN is used because SIGTSTP is forwarded and would not stop this process. The other processes of its
        // group are the script or pipeline around it.
        kill_current_process_group(Signal::TTIN)?;
        let _ = timeout(SUSPENDED_WITHIN, woken.recv()).await;
        Ok(true)
    }

    /// Continues a stopped command, and gives it the terminal if this process has it.
    pub(super) fn wake(&mut self) {
        if let Some(terminal) = self.terminal.as_mut().filter(|terminal| terminal.is_ours()) {
            terminal.give();
        }
        self.signal(Signal::CONT);
    }
}

/// The signal that has stopped a child since the last call, if any.
fn stopping_signal(child: Pid) -> io::Result<Option<i32>> {
    match waitid(WaitId::Pid(child), WaitIdOptions::STOPPED | WaitIdOptions::NOHANG) {
        // It has just ended, and so can no longer stop. The next poll collects its exit status.
        Err(Errno::CHILD) => Ok(None),
        stopped => Ok(stopped?.and_then(|status| status.stopping_signal())),
    }
}

/// Receives the signals to forward, except those that the parent process has set to be ignored (`nohup`).
fn forwarded_signals() -> io::Result<mpsc::Receiver<Signal>> {
    let (sender, signals) = mpsc::channel(SIGNALS_WAITING);
    let ignored = ignored_signals();
    for passed_on in PASSED_ON {
        let number = passed_on.as_raw();
        if ignored >> (number - 1) & 1 == 1 {
            continue;
        }
        let (mut arriving, sender) = (signal(SignalKind::from_raw(number))?, sender.clone());
        tokio::spawn(async move { while arriving.recv().await.is_some() && sender.send(passed_on).await.is_ok() {} });
    }
    Ok(signals)
}

/// One bit for each ignored signal, beginning with signal 1. Zero if the system does not tell.
fn ignored_signals() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}

/// The terminal that this process was started on.
struct Terminal {
    tty: File,
    /// This process's group.
    own: Pid,
    /// The command's.
    group: Pid,
    is_given: bool,
}

impl Terminal {
    fn open(group: Pid) -> Option<Self> {
        let tty = File::options().read(true).write(true).open("/dev/tty").ok()?;
        // A background process would be stopped when it takes the terminal back or writes to it, so the signal is
        // blocked meanwhile. The command does not inherit this mask, because it is already running.
        let mut quiet = SigSet::empty();
        quiet.add(nix::sys::signal::SIGTTOU);
        quiet.thread_block().ok()?;
        Some(Self { tty, own: getpgrp(), group, is_given: false })
    }

    /// Whether this process may pass the terminal on: it or the command must be in the foreground.
    fn is_ours(&self) -> bool {
        self.is_given || tcgetpgrp(&self.tty) == Ok(self.own)
    }

    fn give(&mut self) {
        if self.is_ours() {
            self.is_given = tcsetpgrp(&self.tty, self.group).is_ok();
        }
    }

    fn take_back(&mut self) {
        if std::mem::take(&mut self.is_given) {
            // The terminal may be closed already.
            let _ = tcsetpgrp(&self.tty, self.own);
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.take_back();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_ends_in_the_middle_of_a_poll_keeps_its_exit_code() {
        let mut child = Command::new("sh").args(["-c", "exit 7"]).spawn().unwrap();
        let pid = Pid::from_child(&child);
        waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
        assert_eq!(stopping_signal(pid).unwrap(), None);
        assert_eq!(child.wait().unwrap().code(), Some(7));
    }
}
