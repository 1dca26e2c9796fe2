//! `dronedispatch backup` and `restore`: all keys of a running KV to a file, and back. `file` has the format.

mod file;
mod restore;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use domain::keys::{BACKUP_RUNNING, REMOVED_DELIVERIES};
use kv_client::{Kv, KvError, Options, PutOptions};
use serde::de::IgnoredAny;
use service::auth::ClientArgs;

use crate::keys::SecretSource;
use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// How long one page or batch may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the KV may be away before the command gives up.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// The settings of both commands.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The backup
    file: PathBuf,

    /// kvfront, http://host:port; several are separated by commas. By default the one on this machine
    #[arg(long, env = "KV_URL", value_name = "URL")]
    url: Option<String>,

    #[command(flatten)]
    port_base: PortBase,

    #[command(flatten)]
    source: SecretSource,

    #[command(flatten)]
    client: ClientArgs,
}

impl Args {
    async fn connect(&self) -> anyhow::Result<Kv> {
        let url = self.port_base.url(self.url.as_deref(), ports::KVFRONT)?;
        let mut credentials = self.client.credentials()?;
        let authorized = self.source.authorize(&url, &mut credentials);
        // A missing secret is an error only if one was specified, because an open installation has none.
        if self.source.is_given() {
            authorized?;
        }
        let kv = Kv::with_credentials(
            &url,
            Options {
                request_timeout: REQUEST_TIMEOUT,
                ..Options::default()
            },
            &credentials,
        )?;
        // A wrong address is reported at once, and not waited for like an outage.
        match kv.healthy().await {
            Err(error @ KvError::Unreachable { .. }) => Err(error).context("KV_URL (--url)"),
            _ => Ok(kv),
        }
    }
}

/// The command `backup`.
#[must_use]
pub fn backup(args: &Args) -> ExitCode {
    interruptible(save(args), "interrupted; no backup was written")
}

/// The command `restore`.
#[must_use]
pub fn restore(args: &Args) -> ExitCode {
    interruptible(
        restore::run(args),
        "interrupted; run the same command again before you start other services",
    )
}

fn interruptible(work: impl Future<Output = anyhow::Result<String>>, interrupted: &'static str) -> ExitCode {
    let done = run(async |shutdown| {
        let summary = shutdown
            .token()
            .run_until_cancelled(work)
            .await
            .context(interrupted)??;
        screen::answer(&format!("{summary}\n"))?;
        Ok(0)
    });
    ended(done, 1)
}

async fn save(args: &Args) -> anyhow::Result<String> {
    let cannot_write = || format!("cannot write {:?}", args.file);
    let kv = args.connect().await?;
    let mut writer = file::Writer::create(&args.file).with_context(cannot_write)?;
    let (mut progress, mut next) = (Progress::start(), Some(String::new()));
    let removes_orders = patiently(|| kv.get::<IgnoredAny>(REMOVED_DELIVERIES)).await?.is_some();
    while let Some(after) = next {
        if removes_orders {
            // A failure is ignored: a KV that accepts no writes cannot remove orders either, and the backup must still run.
            let _ = kv
                .put_with(
                    BACKUP_RUNNING,
                    &true,
                    PutOptions {
                        ttl: Some(REQUEST_TIMEOUT),
                        fence: None,
                    },
                )
                .await;
        }
        let mut page = patiently(|| kv.export(&after)).await?;
        page.items
            .retain(|item| !(removes_orders && item.key == BACKUP_RUNNING));
        writer.add(&page.items).with_context(cannot_write)?;
        progress.add(page.items.len());
        next = page.next;
    }
    writer.finish().with_context(cannot_write)?;
    Ok(format!("saved {progress}"))
}

/// Retries a call while the KV is unavailable.
async fn patiently<T, Call: Future<Output = Result<T, KvError>>>(call: impl Fn() -> Call) -> Result<T, KvError> {
    let begun = Instant::now();
    loop {
        match call().await {
            Err(error) if error.is_outage() && begun.elapsed() < OUTAGE_MAX => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}

/// Counts keys, and shows the count now and then.
struct Progress {
    keys: usize,
    begun: Instant,
    shown: Instant,
}

impl Progress {
    fn start() -> Self {
        Self {
            keys: 0,
            begun: Instant::now(),
            shown: Instant::now(),
        }
    }

    fn add(&mut self, keys: usize) {
        self.keys += keys;
        if self.shown.elapsed() >= PROGRESS_EVERY {
            self.shown = Instant::now();
            screen::complain(&format!("so far {self}"));
        }
    }
}

impl std::fmt::Display for Progress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} keys in {:.1} s", self.keys, self.begun.elapsed().as_secs_f64())
    }
}
