//! `dronedispatch backup` and `restore`: the KV, the webhooks and the workflows of a running installation to a file, and back.
//!
//! - `save` and `restore` are the commands. `keys` writes the KV's part of a restore. `rescue` saves without a quorum.
//! - `scope` limits both to one prefix of keys. `services` finds the two services that have a database.
//! - `file` has the format, `contents` says what a file holds, and `streams` opens files and pipes.

mod city;
mod contents;
mod file;
mod keys;
mod pace;
mod real_fleet;
mod rescue;
mod restore;
mod save;
mod scope;
mod services;
mod streams;
mod trailer;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use http_client::Credentials;
use kv_client::{Kv, KvError, Options};
use service::auth::ClientArgs;
use snapshot::Service;

use self::rescue::NodeUrl;
use self::scope::{Prefix, Scope};
use crate::connection::{Lookup, Target};
use crate::ports::PortBase;
use crate::secret::SecretSource;
use crate::{ended, run, screen};

/// How long one page or batch may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the KV or a service may be down before the command gives up.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
const CREDENTIALS_ADVICE: &str = "`backup` and `restore` need an API_KEY with the role `admin`, or the installation's secret \
    (SECRET_FILE, or `secret` in --data-dir). If API_KEY is set, it takes precedence over the secret. \
    With --prefix, the role `kv:PREFIX` is enough once all kvfronts are upgraded";

/// The settings of both commands.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The backup; `-` is standard output for `backup`, and standard input for `restore`
    file: PathBuf,

    /// Comma-separated kvfront URLs, http://host:port. By default the local kvfront, or KVFRONT_URL with --prefix
    #[arg(long, env = "KV_URL", value_name = "URL")]
    url: Option<String>,

    /// URL of lb, which routes to the distributor and the workflow service. By default they are expected on kvfront's
    /// machine
    #[arg(long, env = "LB_URL", value_name = "URL")]
    lb_url: Option<String>,

    /// URL of the distributor, to bypass lb
    #[arg(long, value_name = "URL")]
    distributor_url: Option<String>,

    /// URL of the workflow service, to bypass lb
    #[arg(long, value_name = "URL")]
    workflow_url: Option<String>,

    /// Comma-separated parts to include. By default `backup` saves all that it finds, and `restore` restores all in the
    /// file
    #[arg(long, value_enum, value_delimiter = ',', value_name = "PART")]
    parts: Option<Vec<Part>>,

    /// Only the keys that begin with this, and no webhooks or workflows. For `restore`, only this prefix must be empty
    #[arg(long, value_name = "PREFIX", conflicts_with_all = ["distributor_url", "workflow_url"])]
    prefix: Option<Prefix>,

    #[command(flatten)]
    port_base: PortBase,

    #[command(flatten)]
    source: SecretSource,

    #[command(flatten)]
    client: ClientArgs,
}

/// The settings of `backup`.
#[derive(Debug, clap::Args)]
pub struct SaveArgs {
    #[command(flatten)]
    common: Args,

    /// After a permanent loss of quorum: read these comma-separated kvstores instead of a kvfront. Keys may be missing,
    /// stale or undeleted
    #[arg(long, value_name = "URL", value_delimiter = ',', help_heading = None)]
    from_nodes: Vec<NodeUrl>,
}

/// A part of an installation that stores something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Orders, drones, API keys, the audit log and your own keys
    Kv,
    /// Webhooks and reports
    Distributor,
    /// Workflows
    Workflow,
}

impl From<Service> for Part {
    fn from(service: Service) -> Self {
        match service {
            Service::Distributor => Self::Distributor,
            Service::Workflow => Self::Workflow,
        }
    }
}

impl Args {
    fn includes(&self, part: impl Into<Part>) -> bool {
        self.parts.as_ref().is_none_or(|parts| parts.contains(&part.into()))
    }

    /// The scope that the command line names.
    fn scope(&self) -> Option<Scope> {
        self.prefix.clone().map(Scope::Prefix)
    }

    /// Fails if the command line asks for a service that the scope leaves out.
    fn check_parts(&self, scope: &Scope) -> anyhow::Result<()> {
        for service in Service::ALL {
            ensure!(
                scope.is_whole() || !self.requires(service),
                "{scope} has no data of the {service} service; leave that out of `--parts`, and give no --{service}-url"
            );
        }
        Ok(())
    }

    fn kv_url(&self, scope: &Scope) -> anyhow::Result<String> {
        Ok(self.target(scope)?.url)
    }

    /// A prefix goes to the KV of the `kv` commands. A whole installation does not, because its services may be those of another one.
    fn target(&self, scope: &Scope) -> anyhow::Result<Target> {
        let lookup = if scope.is_whole() { Lookup::WHOLE_BACKUP } else { Lookup::PREFIX_BACKUP };
        Target::choose(&lookup, self.url.as_deref(), self.port_base)
    }

    fn credentials(&self, urls: &str) -> anyhow::Result<Credentials> {
        let mut credentials = self.client.credentials()?;
        self.source.authorize_if_closed(urls, &mut credentials)?;
        Ok(credentials)
    }

    async fn connect(&self, scope: &Scope) -> anyhow::Result<Kv> {
        self.target(scope)?.announce();
        self.connect_quietly(scope).await
    }

    async fn connect_quietly(&self, scope: &Scope) -> anyhow::Result<Kv> {
        let url = self.kv_url(scope)?;
        let options = Options { request_timeout: REQUEST_TIMEOUT, ..Options::default() };
        let kv = Kv::with_credentials(&url, options, &self.credentials(&url)?)?;
        // A wrong address or a missing certificate is reported at once, and not waited for like an outage.
        match kv.healthy().await {
            Err(error @ KvError::Unreachable { .. }) => Err(error).context("KV_URL (--url)"),
            _ => Ok(kv),
        }
    }
}

/// The command `backup`.
pub fn backup(args: &SaveArgs) -> ExitCode {
    const INTERRUPTED: &str = "interrupted; no backup was written";
    match args.from_nodes.as_slice() {
        [] => interruptible(save::run(&args.common), INTERRUPTED),
        nodes => interruptible(rescue::run(&args.common, nodes), INTERRUPTED),
    }
}

/// The command `restore`.
pub fn restore(args: &Args) -> ExitCode {
    interruptible(restore::run(args), "interrupted; run the same command again before you start other services")
}

fn interruptible(work: impl Future<Output = anyhow::Result<()>>, interrupted: &'static str) -> ExitCode {
    let done = run(async |shutdown| {
        let token = shutdown.token();
        let result = token.run_until_cancelled(Box::pin(work)).await.context(interrupted)?;
        result.map_err(with_advice)?;
        Ok(0)
    });
    ended(done, 1)
}

/// Says which credentials are needed, if they are the cause.
fn with_advice(error: anyhow::Error) -> anyhow::Error {
    if error.chain().any(is_denied) { anyhow!("{error:#}. {CREDENTIALS_ADVICE}") } else { error }
}

/// Whether the KV or a service has responded with 401 or 403.
fn is_denied(error: &(dyn std::error::Error + 'static)) -> bool {
    let status = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(KvError::Rejected { status, .. }), _) => *status,
        (_, Some(snapshot::client::Error::Rejected { status, .. })) => status.as_u16(),
        _ => return false,
    };
    matches!(status, 401 | 403)
}

/// An error after which a call may be worth repeating.
trait Outage {
    fn is_outage(&self) -> bool;
}

impl Outage for KvError {
    fn is_outage(&self) -> bool {
        Self::is_outage(self)
    }
}

impl Outage for snapshot::client::Error {
    fn is_outage(&self) -> bool {
        Self::is_outage(self)
    }
}

/// Retries a call during an outage.
async fn with_retries<T, E: Outage, Call: Future<Output = Result<T, E>>>(call: impl Fn() -> Call) -> Result<T, E> {
    let (begun, mut is_announced) = (Instant::now(), false);
    loop {
        if !is_announced && begun.elapsed() >= PROGRESS_EVERY {
            is_announced = true;
            screen::complain(&format!(
                "waiting up to {OUTAGE_MAX:?} for an outage to end; `dronedispatch doctor` shows its cause"
            ));
        }
        match call().await {
            Err(error) if error.is_outage() && begun.elapsed() < OUTAGE_MAX => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}

/// Counts keys and rows, and shows the counts now and then.
struct Progress {
    keys: u64,
    rows: u64,
    begun: Instant,
    shown: Instant,
}

impl Progress {
    fn start() -> Self {
        Self { keys: 0, rows: 0, begun: Instant::now(), shown: Instant::now() }
    }

    fn add(&mut self, keys: usize, rows: usize) {
        self.keys += keys as u64;
        self.rows += rows as u64;
        if self.shown.elapsed() >= PROGRESS_EVERY {
            self.shown = Instant::now();
            screen::complain(&format!("so far {self}"));
        }
    }
}

impl std::fmt::Display for Progress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} keys", self.keys)?;
        if self.rows > 0 {
            write!(f, " and {} rows", self.rows)?;
        }
        write!(f, " in {:.1} s", self.begun.elapsed().as_secs_f64())
    }
}
