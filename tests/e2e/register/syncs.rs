//! Failing disks: strace attaches to a running store and makes some of its syncs return an error.

use std::process::{Child, Command, Stdio};

use test_support::speed::HUNG_AFTER;

use super::faults::FaultyCluster;
use crate::process::{KillOnDrop, signal, wait_until_blocking};

/// Makes syncs fail until it is dropped.
#[derive(Debug)]
pub(crate) struct FailingSyncs(Child);

impl FailingSyncs {
    /// Makes one of every `every` syncs fail, in each thread of a store.
    pub(crate) fn begin(cluster: &FaultyCluster, store: usize, every: u32) -> Self {
        let pid = cluster.store_pid(store);
        let inject = format!("inject=fsync,fdatasync:error=EIO:when={every}+{every}");
        let mut strace = attach(&pid);
        let tracer = strace.args(["-f", "-e", "trace=fsync,fdatasync", "-e", &inject]).spawn();
        Self(tracer.expect("strace is installed"))
    }
}

impl Drop for FailingSyncs {
    fn drop(&mut self) {
        // Ends strace with a signal that lets it detach properly. If the store has ended, strace has too.
        signal(self.0.id(), "TERM");
        let _ = self.0.wait();
    }
}

/// Whether strace is installed and may attach to other processes.
pub(crate) fn can_fail() -> bool {
    // It lives until it is traced or strace has given up, however long that takes to start.
    let other = KillOnDrop(Command::new("sleep").arg("600").spawn().expect("sleep starts"));
    let pid = other.0.id().to_string();
    let Ok(mut tracer) = attach(&pid).spawn().map(KillOnDrop) else {
        return false;
    };
    let is_traced =
        || std::fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|text| !text.contains("TracerPid:\t0"));
    wait_until_blocking(HUNG_AFTER, "strace attaches or ends", || {
        is_traced() || matches!(tracer.0.try_wait(), Ok(Some(_)))
    });
    is_traced()
}

fn attach(pid: &str) -> Command {
    let mut strace = Command::new("strace");
    strace.args(["-q", "-o", "/dev/null", "-p", pid]);
    strace.stdin(Stdio::null()).stderr(Stdio::null());
    strace
}
