//! Real members as child processes, with a temporary folder. All calls block.

#![expect(clippy::unwrap_used, reason = "a panic here is a test's report")]

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::net::TcpSocket;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster. Dropping it kills its members.
#[derive(Debug)]
pub struct Etcd {
    /// Its members.
    pub members: Vec<Member>,
    dir: TempDir,
}

/// One member.
#[derive(Debug)]
pub struct Member {
    /// Its listen address for clients.
    pub client: SocketAddr,
    /// Its listen address for other members.
    pub peer: SocketAddr,
    /// The address that other members connect to. A test may put a proxy there before the start.
    pub advertised: SocketAddr,
    process: Option<Child>,
    /// Bound without listening, so that the system gives the ports to nobody else.
    _ports: [TcpSocket; 2],
}

impl Etcd {
    /// A cluster that does not run yet. `None` without an installed etcd.
    #[must_use]
    pub fn new(members: usize) -> Option<Self> {
        Command::new("etcd").arg("--version").output().ok()?;
        let member = |_| {
            let ports = [reserved_port(), reserved_port()];
            let [client, peer] = ports.each_ref().map(|port| port.local_addr().unwrap());
            Member { client, peer, advertised: peer, process: None, _ports: ports }
        };
        Some(Self { members: (0..members).map(member).collect(), dir: tempfile::tempdir().unwrap() })
    }

    /// Starts the members that do not run, and waits until all serve.
    pub fn start(&mut self, flags: &[&str]) {
        self.spawn(flags);
        let started = Instant::now();
        // Unlike `endpoint health`, this works while an alarm is raised.
        while !(self.control(&["endpoint", "status"]).is_ok() && self.control(&["get", "ready"]).is_ok()) {
            assert!(started.elapsed() < START_TIMEOUT, "etcd did not start");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Starts the members that do not run. A flag that is given here replaces the usual one.
    pub fn spawn(&mut self, flags: &[&str]) {
        let all: Vec<_> =
            (0..).zip(&self.members).map(|(n, member)| format!("{n}=http://{}", member.advertised)).collect();
        for (n, member) in self.members.iter_mut().enumerate().filter(|(_, member)| member.process.is_none()) {
            let mut command = Command::new("etcd");
            command.current_dir(&self.dir).args([
                format!("--name={n}"),
                format!("--initial-cluster={}", all.join(",")),
                format!("--listen-client-urls=http://{}", member.client),
                format!("--advertise-client-urls=http://{}", member.client),
                format!("--listen-peer-urls=http://{}", member.peer),
                format!("--initial-advertise-peer-urls=http://{}", member.advertised),
            ]);
            member.process = Some(
                command.arg("--pre-vote").args(flags).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
            );
        }
    }

    /// The value of `BACKENDS`.
    #[must_use]
    pub fn backends(&self) -> String {
        format!("etcd://{}", self.endpoints())
    }

    /// Runs `etcdctl` and returns its output.
    ///
    /// # Errors
    /// Its error output, if it fails.
    pub fn control(&self, args: &[&str]) -> Result<String, String> {
        let output = Command::new("etcdctl").args(["--endpoints", &self.endpoints()]).args(args).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    fn endpoints(&self) -> String {
        self.members.iter().map(|member| member.client.to_string()).collect::<Vec<_>>().join(",")
    }
}

impl Member {
    /// Sends SIGKILL. Its data stay.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Sends a signal, like `kill -NAME`.
    pub fn signal(&self, name: &str) {
        let pid = self.process.as_ref().unwrap().id().to_string();
        assert!(Command::new("kill").args(["-s", name, &pid]).status().unwrap().success());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}

fn reserved_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}
