//! The cluster of a check: three kvstores in this process, and two copies of the program.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use clap::{CommandFactory as _, FromArgMatches as _};
use http_client::{Client, Credentials, Options};
use parking_lot::Mutex;
use service::Shutdown;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::faults::{COPIES, CopyId, NODES, NodeId};
use super::network::Network;
use super::operation::{Call, Outcome, RESPONSE_TIMEOUT};
use super::program::Program;
use crate::ports::url;

/// Longest time for a node to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Node {
    stop: Shutdown,
    running: JoinHandle<anyhow::Result<()>>,
}

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) network: Arc<Network>,
    command: Vec<OsString>,
    folder: PathBuf,
    client: Client,
    nodes: Mutex<[Option<Node>; 3]>,
    /// None while a copy is down.
    copies: Mutex<[Option<Program>; 2]>,
}

impl Cluster {
    /// Starts nothing yet.
    pub(super) fn new(command: &[OsString]) -> Self {
        let mut options = Options::new(RESPONSE_TIMEOUT, RESPONSE_TIMEOUT);
        // A simple server closes each connection without saying so, or serves only one at a time.
        options.max_idle_connections = 0;
        Self {
            network: Arc::new(Network::new()),
            command: command.to_vec(),
            folder: std::env::temp_dir().join(format!("dronedispatch-check-{:016x}", rand::random::<u64>())),
            client: Client::new(&Credentials::default(), options),
            nodes: Mutex::default(),
            copies: Mutex::default(),
        }
    }

    pub(super) async fn start(&self) -> anyhow::Result<()> {
        std::fs::create_dir(&self.folder)
            .with_context(|| format!("cannot create {}; TMPDIR chooses another place", self.folder.display()))?;
        for node in NODES {
            self.restart_node(node).await?;
        }
        for copy in COPIES {
            self.restart_copy(copy).await?;
        }
        Ok(())
    }

    /// Ends all processes, and deletes the nodes' files.
    pub(super) async fn stop(&self) {
        *self.copies.lock() = Default::default();
        for node in NODES {
            // The verdict stands, and the files are about to go.
            let _ = self.stop_node(node).await;
        }
        let _ = std::fs::remove_dir_all(&self.folder);
    }

    /// Kills the copy if it runs, and starts it on a new port, which a server without `SO_REUSEADDR` needs.
    pub(super) async fn restart_copy(&self, copy: CopyId) -> anyhow::Result<()> {
        self.copies.lock()[copy.0] = None;
        let backends = self.network.open_links(copy).await?;
        let program = Program::start(&self.command, &backends).await;
        self.copies.lock()[copy.0] = Some(program.with_context(|| format!("{copy} of the program did not start"))?);
        Ok(())
    }

    async fn stop_node(&self, node: NodeId) -> anyhow::Result<()> {
        self.network.node_urls.lock()[node.0] = None;
        let Some(Node { stop, running }) = self.nodes.lock()[node.0].take() else {
            return Ok(());
        };
        stop.stop();
        timeout(STOP_TIMEOUT, running).await??
    }

    pub(super) async fn restart_node(&self, node: NodeId) -> anyhow::Result<()> {
        self.stop_node(node).await.with_context(|| format!("node {node} did not stop"))?;
        // Variables such as SECURE are meant for other installations, and must not change a verdict.
        let settings = kvstore::Config::command().mut_args(|arg| arg.env(None));
        let mut config = kvstore::Config::from_arg_matches(&settings.try_get_matches_from(["kvstore"])?)?;
        (config.db_file, config.disk_reserve_bytes) = (self.folder.join(format!("{node}.db")), 0);
        let (listener, stop) = (TcpListener::bind("127.0.0.1:0").await?, Shutdown::new());
        let url = url(&listener)?;
        let running = tokio::spawn(kvstore::run(config, listener, stop.clone()));
        self.nodes.lock()[node.0] = Some(Node { stop, running });
        if let Err(error) = self.client.get(format!("{url}/health")).send().await {
            let cause = self.stop_node(node).await.err().unwrap_or(error.into());
            return Err(cause.context(format!("node {node} did not start in {}", self.folder.display())));
        }
        self.network.node_urls.lock()[node.0] = Some(url);
        Ok(())
    }

    pub(super) async fn send(&self, copy: CopyId, call: Call, key: &str) -> Outcome {
        let addr = self.copies.lock()[copy.0].as_ref().map(|program| program.addr);
        match addr {
            Some(addr) => call.send(&self.client, &format!("http://{addr}"), key).await,
            None => Outcome::Unknown(format!("{copy} is down")),
        }
    }

    /// A copy that has ended by itself, and a sentence that says how.
    pub(super) fn ended_copy(&self) -> Option<(CopyId, String)> {
        COPIES.into_iter().find_map(|copy| {
            let status = self.copies.lock()[copy.0].as_mut()?.exit_status()?;
            Some((copy, format!("The program ended by itself ({copy}, {status}).")))
        })
    }

    pub(super) fn output(&self, copy: CopyId) -> Option<String> {
        let subject = format!("Copy {}", copy.0 + 1);
        Some(self.copies.lock()[copy.0].as_mut()?.output(&subject))
    }
}
