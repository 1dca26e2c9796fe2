//! Starts the servers under test as child processes, on free ports of this machine, with their data in one folder.

use std::ffi::OsString;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, bail};

use crate::client::OpError;
use crate::etcd::Etcd;
use crate::ours::Ours;
use crate::process::{LOOK_EVERY, Process, START_WITHIN};
use crate::redis::Redis;
use crate::report::Target;
use crate::worker::timed;

/// Members of an etcd cluster.
const ETCD_MEMBERS: usize = 3;
/// The limit of etcd's database, in bytes. With the default of 2 GiB, long runs end in errors.
const ETCD_QUOTA: &str = "--quota-backend-bytes=8589934592";
/// kvfront's limit of operations under way. 256 clients with batches of 100 exceed the default.
const KVFRONT_OPS: &str = "--max-concurrent-ops=65536";

/// A client factory for one of the systems.
#[derive(Debug)]
pub(crate) enum System {
    Ours(Ours),
    Etcd(Etcd),
    Redis(Redis),
}

/// A running system and its processes.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) system: System,
    /// The process ids of its servers.
    pub(crate) pids: Vec<u32>,
    /// Kills the servers when dropped.
    _processes: Vec<Process>,
}

impl Running {
    /// A system that was started by someone else.
    pub(crate) fn elsewhere(system: System, pids: Vec<u32>) -> Self {
        Self { system, pids, _processes: Vec::new() }
    }

    async fn when_ready(system: System, mut processes: Vec<Process>) -> anyhow::Result<Self> {
        let deadline = Instant::now() + START_WITHIN;
        while let Err(error) = timed(is_ready(&system)).await {
            processes.iter_mut().try_for_each(Process::check)?;
            if Instant::now() > deadline {
                return Err(error).context(format!("not ready within {START_WITHIN:?}"));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Ok(Self { system, pids: processes.iter().map(Process::pid).collect(), _processes: processes })
    }
}

async fn is_ready(system: &System) -> Result<(), OpError> {
    match system {
        System::Ours(ours) => ours.is_ready().await,
        System::Etcd(etcd) => etcd.is_ready().await,
        System::Redis(redis) => redis.is_ready().await,
    }
}

/// Starts a kvfront from the folder `programs`, on `nodes` kvstores or on etcd. Their other settings come from the environment.
pub(crate) async fn ours(programs: &Path, data: &Path, target: Target, nodes: u8) -> anyhow::Result<Running> {
    let is_secure = target == Target::Secure;
    let secret = is_secure.then(access::new_secret);
    let server = |name: &str, log: &str| {
        let mut command = Command::new(programs.join(name));
        command.env("LOG", "warn").args(["--listen", "127.0.0.1:0"]);
        if let Some(secret) = &secret {
            command.env("SECURE", "1").env("SECRET", secret).env_remove("SECRET_FILE");
        }
        (command, data.join(log).with_extension("log"))
    };
    let mut processes = Vec::new();
    let mut backends = Vec::new();
    if target == Target::OnEtcd {
        let members;
        (members, processes) = etcd_members(data)?;
        backends.push(format!("etcd://{}", members.join(",")));
    }
    let kvstores = if target == Target::OnEtcd { 0 } else { nodes };
    for node in 0..kvstores {
        let name = format!("kvstore-{node}");
        let (mut command, log) = server("kvstore", &name);
        command.arg("--db-file").arg(data.join(&name).with_extension("db"));
        let mut process = Process::start(&mut command, log)?;
        backends.push(format!("{name}=http://{}", process.announced().await?));
        processes.push(process);
    }
    let (mut command, log) = server("kvfront", "kvfront");
    command.arg("--backends").arg(backends.join(",")).arg(KVFRONT_OPS);
    let mut front = Process::start(&mut command, log)?;
    let authority = front.announced().await?;
    processes.push(front);
    let admin = secret.map(|secret| access::Secret::new(&secret).key(access::ADMIN, "default"));
    let ours = Ours::new(authority, admin.as_deref());
    let mut running = Running::when_ready(System::Ours(ours.clone()), processes).await?;
    if is_secure {
        running.system = System::Ours(ours.with_stored_key().await?);
    }
    Ok(running)
}

/// Starts a cluster of three etcds. Clients use all members, or only the leader.
pub(crate) async fn etcd(data: &Path, leader_only: bool) -> anyhow::Result<Running> {
    let (members, processes) = etcd_members(data)?;
    let mut running = Running::when_ready(System::Etcd(Etcd { members }), processes).await?;
    if let (true, System::Etcd(etcd)) = (leader_only, &running.system) {
        running.system = System::Etcd(timed(etcd.leader_only()).await?);
    }
    Ok(running)
}

/// Starts three etcds, and returns their addresses.
fn etcd_members(data: &Path) -> anyhow::Result<(Vec<String>, Vec<Process>)> {
    let ports = free_ports(2 * ETCD_MEMBERS)?;
    let (clients, peers) = ports.split_at(ETCD_MEMBERS);
    let url = |port: &u16| format!("http://127.0.0.1:{port}");
    let cluster: Vec<_> = peers.iter().enumerate().map(|(node, port)| format!("etcd-{node}={}", url(port))).collect();
    let mut processes = Vec::new();
    for (node, (client, peer)) in clients.iter().zip(peers).enumerate() {
        let name = format!("etcd-{node}");
        let mut command = foreign("etcd");
        command.args(["--name", &name, "--initial-cluster", &cluster.join(",")]);
        command.arg("--data-dir").arg(data.join(&name));
        command.args(["--listen-client-urls", &url(client), "--advertise-client-urls", &url(client)]);
        command.args(["--listen-peer-urls", &url(peer), "--initial-advertise-peer-urls", &url(peer)]);
        command.args(["--initial-cluster-state=new", "--logger=zap", "--log-level=error", ETCD_QUOTA]);
        processes.push(Process::start(&mut command, data.join(name).with_extension("log"))?);
    }
    let members = clients.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    Ok((members, processes))
}

/// Starts a Redis that syncs its log before each answer.
pub(crate) async fn redis(data: &Path) -> anyhow::Result<Running> {
    let [port] = free_ports(1)?[..] else { bail!("no free port") };
    let folder = data.join("redis");
    std::fs::create_dir_all(&folder)?;
    let mut command = foreign("redis-server");
    command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
    command.arg("--dir").arg(&folder);
    // No snapshots: the log alone makes the data durable.
    command.args(["--appendonly", "yes", "--appendfsync", "always", "--save", ""]);
    let process = Process::start(&mut command, data.join("redis.log"))?;
    let addr = format!("127.0.0.1:{port}");
    Running::when_ready(System::Redis(Redis { addr }), vec![process]).await
}

/// A command for etcd or Redis. It gets no environment, so that their defaults apply.
fn foreign(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear();
    command.env("PATH", std::env::var_os("PATH").unwrap_or_else(|| OsString::from("/usr/bin:/bin")));
    command
}

/// Finds free ports. If another program takes one before the server does, the server fails to start with an error.
fn free_ports(count: usize) -> std::io::Result<Vec<u16>> {
    let open: Vec<_> = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    open.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

/// The version that a program prints: the first three words, such as `etcd Version: 3.4.23`.
pub(crate) fn version(program: &Path) -> String {
    match Command::new(program).arg("--version").output() {
        Ok(output) => {
            let said = String::from_utf8_lossy(&output.stdout);
            said.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
        }
        Err(error) => format!("unknown: {error}"),
    }
}
