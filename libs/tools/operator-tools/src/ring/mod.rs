//! `dronedispatch ring`: adds, removes and replaces KV nodes, and changes their availability zones or the number of copies.
//!
//! The kvfronts carry out a change. This command only requests it and reports its progress, so it can end at any moment.

pub(crate) mod damage;
mod edit;
mod failure;
mod follow;
mod kvfronts;
mod meter;
pub(crate) mod preview;
pub(crate) mod progress;
mod report;
mod requests;
mod rescue;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod tolerance;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args as ClapArgs, Subcommand};
use kv_api::{RingPhase, RingStatus};
use serde::Serialize;
use service::Shutdown;
use service::auth::ClientArgs;
use service::settings::at_least_one;

use self::edit::{Edit, NewNode, ZonedNode};
use self::failure::Failure;
use self::kvfronts::Kvfronts;
use self::meter::Meter;
use self::report::{Outcome, Report};
use crate::connection::{Connection, Effect, Lookup};
use crate::secret::SecretSource;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// The largest `--timeout`: a day.
const TIMEOUT_SEC_MAX: u64 = 86_400;

const URL_HELP: &str = "Comma-separated kvfront URLs, http://host:port; by default the local kvfront";

const EXAMPLES: &str = "\
Examples:
  dronedispatch ring status
  dronedispatch ring add d=http://10.0.0.4:9001
  dronedispatch ring replace a e=http://10.0.0.5:9001
  dronedispatch ring remove d
  dronedispatch ring zones east/a west/b north/c
  dronedispatch ring rf 3 --no-wait
  dronedispatch ring status --watch";

/// Add, remove or replace KV nodes, or change their zones or copies, online
///
/// A change continues if this command exits: docs/kv/ring.md. Exit codes: 0 done; 1 rejected, or abandoned by somebody
/// else; 2 wrong usage; 3 the outcome is unknown; 4 no kvfront can be used; 130 Ctrl-C.
#[derive(Debug, ClapArgs)]
#[command(after_help = EXAMPLES, mut_arg("data_dir", |arg| arg.global(true)))]
#[command(mut_arg("secret", |arg| arg.global(true)))]
#[command(mut_arg("url", Connection::url_of(&Lookup::KV)), mut_arg("url", |url| url.help(URL_HELP)))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,

    #[command(flatten)]
    client: ClientArgs,

    /// Stop following a change when no kvfront has responded for this many seconds
    #[arg(long, default_value_t = 60, value_parser = crate::seconds::whole_sec::<1, TIMEOUT_SEC_MAX>, value_name = "SEC", global = true)]
    timeout: u64,

    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,

    #[command(flatten)]
    source: SecretSource,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show the nodes and the progress of a ring change
    Status {
        /// Follow a running change until it ends
        #[arg(long, short)]
        watch: bool,
    },
    /// Add running kvstores that hold no data
    #[command(after_help = "Example:\n  dronedispatch ring add d=http://10.0.0.4:9001 e=http://10.0.0.5:9001 --rf 3")]
    Add {
        /// NAME=URL or a URL, as in BACKENDS. The kvfronts must reach it there. In a ring with availability zones, ZONE/NAME=URL
        #[arg(required = true, value_delimiter = ',', value_parser = NewNode::parse, value_name = "NODE")]
        nodes: Vec<NewNode>,
        #[command(flatten)]
        copies: Copies,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Remove nodes. Their keys move to the others, and then they erase their data
    #[command(after_help = "Example:\n  dronedispatch ring remove d e")]
    Remove {
        /// The name or URL of a node
        #[arg(required = true, value_delimiter = ',', value_name = "NODE")]
        nodes: Vec<String>,
        /// Do without availability zones from now on, as when one of three is gone for good
        #[arg(long)]
        no_zones: bool,
        #[command(flatten)]
        copies: Copies,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Replace nodes, dead or alive. Each new node takes the keys of its old one, and no others move unless its availability zone differs
    #[command(after_help = "Example:\n  dronedispatch ring replace a d=http://10.0.0.4:9001 b e=http://10.0.0.5:9001")]
    Replace {
        /// Pairs: the name or URL of a node, then NAME=URL of a running kvstore that holds no data. It gets the old node's availability zone, unless it is ZONE/NAME=URL
        #[arg(required = true, num_args = 2.., value_names = ["OLD", "NEW"])]
        pairs: Vec<String>,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Put nodes into availability zones, so that the KV survives the loss of a whole zone
    #[command(after_help = "Example:\n  dronedispatch ring zones east/a east/d west/b west/e north/c north/f")]
    Zones {
        /// A zone, and the name or URL of a node. Other nodes keep their zones. Each zone must have fewer than half of the nodes
        #[arg(required_unless_present = "no_zones", value_delimiter = ',', value_parser = ZonedNode::parse, value_name = "ZONE/NODE")]
        nodes: Vec<ZonedNode>,
        /// Do without availability zones from now on
        #[arg(long, conflicts_with = "nodes")]
        no_zones: bool,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Change the number of copies of each key
    #[command(after_help = "Example:\n  dronedispatch ring rf 3")]
    Rf {
        /// At most the number of nodes. N copies on at least 2N-1 nodes tolerate the failure of N-1
        #[arg(value_parser = at_least_one, value_name = "COPIES")]
        copies: usize,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Abort the running change and keep the old ring. No data is lost
    Abandon,
    /// List the damaged keys that no quorum can read, or accept the newest surviving copy of one. That can undo writes
    Rescue {
        /// The key, or the name of the lock
        key: Option<String>,
    },
}

#[derive(Debug, ClapArgs)]
struct Copies {
    /// Change the number of copies in the same step
    #[arg(long, value_parser = at_least_one, value_name = "COPIES")]
    rf: Option<usize>,
}

#[derive(Debug, Clone, Copy, ClapArgs)]
struct Waiting {
    /// Return as soon as the change has begun
    #[arg(long)]
    no_wait: bool,
    /// Only show what would move, and what the ring would tolerate. New nodes are not checked
    #[arg(long, conflicts_with = "no_wait")]
    dry_run: bool,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| run_command(args, shutdown)), COULD_NOT_RUN)
}

async fn run_command(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    if let Action::Rescue { key } = &args.action {
        let rescue = async { rescue::run(args.connect().await?, key.as_deref()).await };
        let result = unless_stopped(&shutdown, Failure::StoppedMidway, rescue).await;
        return print(args, result, rescue::Rescue::text, |_| 0);
    }
    print(args, act(args, &shutdown).await, Report::text, Report::exit_code)
}

/// Prints a result, and returns the exit code.
fn print<T: Serialize>(
    args: &Args,
    result: Result<T, Failure>,
    text: fn(&T) -> String,
    exit_code: fn(&T) -> u8,
) -> anyhow::Result<u8> {
    if args.json {
        let json = match &result {
            Ok(report) => serde_json::to_string(report)?,
            Err(failure) => serde_json::to_string(&failure.body())?,
        };
        screen::answer(&format!("{json}\n"))?;
    }
    match result {
        Ok(report) if args.json => Ok(exit_code(&report)),
        Ok(report) => {
            screen::answer(&text(&report))?;
            Ok(exit_code(&report))
        }
        Err(failure) => {
            screen::complain(&format!("error: {failure}"));
            Ok(failure.exit_code())
        }
    }
}

async fn act(args: &Args, shutdown: &Shutdown) -> Result<Report, Failure> {
    let kvfronts = unless_stopped(shutdown, Failure::NotBegun, args.connect()).await?;
    let patience = Duration::from_secs(args.timeout);
    let mut session = Session { kvfronts, patience, shutdown };
    match &args.action {
        Action::Status { watch } => session.status(*watch).await,
        Action::Add { nodes, copies, waiting } => session.change(&Edit::add(nodes, copies.rf), *waiting).await,
        Action::Remove { nodes, no_zones, copies, waiting } => {
            session.change(&Edit::remove(nodes, copies.rf, *no_zones), *waiting).await
        }
        Action::Zones { nodes, no_zones, waiting } => session.change(&Edit::zones(nodes, *no_zones), *waiting).await,
        Action::Replace { pairs, waiting } => session.change(&Edit::replace(pairs)?, *waiting).await,
        Action::Rf { copies, waiting } => session.change(&Edit::rf(*copies), *waiting).await,
        Action::Abandon => session.abandon().await,
        Action::Rescue { .. } => unreachable!("run_command handles a rescue, which has another report"),
    }
}

impl Args {
    async fn connect(&self) -> Result<Kvfronts, Failure> {
        let usage = |error: anyhow::Error| Failure::Usage(format!("{error:#}"));
        let target = self.connection.target(&Lookup::KV).map_err(usage)?;
        let credentials = Connection::credentials(&target, &self.client, Some(&self.source));
        let kvfronts = Kvfronts::new(&target.url, &credentials.map_err(usage)?)?;
        let effect = match self.action {
            Action::Status { .. } | Action::Rescue { key: None } => Effect::Harmless,
            Action::Add { waiting, .. }
            | Action::Remove { waiting, .. }
            | Action::Replace { waiting, .. }
            | Action::Zones { waiting, .. }
            | Action::Rf { waiting, .. }
                if waiting.dry_run =>
            {
                Effect::Harmless
            }
            _ => Effect::Destructive,
        };
        let confirmed = target.confirm(effect).await;
        confirmed.map_err(|declined| Failure::Rejected(declined.to_string()))?;
        Ok(kvfronts)
    }
}

/// One run of the command.
struct Session<'a> {
    kvfronts: Kvfronts,
    /// How long all kvfronts may be silent.
    patience: Duration,
    shutdown: &'a Shutdown,
}

impl Session<'_> {
    async fn status(&mut self, watch: bool) -> Result<Report, Failure> {
        let status = unless_stopped(self.shutdown, Failure::NotBegun, self.kvfronts.survey()).await?.status;
        if watch && status.phase != RingPhase::Settled {
            return self.follow(&status, status.clone()).await;
        }
        Ok(Report::of(status))
    }

    async fn change(&mut self, edit: &Edit, waiting: Waiting) -> Result<Report, Failure> {
        let survey = unless_stopped(self.shutdown, Failure::NotBegun, self.kvfronts.survey()).await?;
        // A wrong URL must be corrected first, because the change may be followed through any of them.
        if let Some(why) = survey.unable {
            return Err(Failure::Unavailable(why));
        }
        let before = survey.status;
        let begun = if edit.is_under_way(&before) && !waiting.dry_run {
            before.clone()
        } else {
            let wanted = edit.applied_to(&before)?;
            if edit.is_in_place(&before, &wanted) {
                return Ok(Report::after(Outcome::Unchanged, &before, before.clone()));
            }
            let lowered = wanted.tolerance().and_then(|then| tolerance::lowered(&before, &then));
            // The names do not show what a change of zones moves or risks.
            if waiting.dry_run || edit.names_zones() || !before.zones.is_empty() {
                let (body, kvfronts) = (wanted.body(), &mut self.kvfronts);
                let request = requests::preview(kvfronts, &body, self.patience);
                let preview = unless_stopped(self.shutdown, Failure::NotBegun, request).await?;
                if waiting.dry_run {
                    return Ok(Report::previewed(before, preview, lowered));
                }
                screen::complain(&preview::text(&before, &preview));
            }
            if let Some(warning) = lowered {
                screen::complain(&format!(
                    "{warning} Until it is complete, `dronedispatch ring abandon` keeps the old ring."
                ));
            }
            let request = requests::begin(&mut self.kvfronts, &wanted, self.patience);
            unless_stopped(self.shutdown, Failure::StoppedMidway, request).await?
        };
        if waiting.no_wait && begun.phase != RingPhase::Settled {
            return Ok(Report::after(Outcome::Running, &before, begun));
        }
        self.follow(&before, begun).await
    }

    async fn abandon(&mut self) -> Result<Report, Failure> {
        let before = unless_stopped(self.shutdown, Failure::NotBegun, self.kvfronts.survey()).await?.status;
        let request = requests::abandon(&mut self.kvfronts, &before, self.patience);
        let after = unless_stopped(self.shutdown, Failure::StoppedMidway, request).await?;
        Ok(Report::after(Outcome::AbandonedAsRequested, &before, after))
    }

    /// Follows the change of `begun` to its end. `before` names the nodes that it may leave outside.
    async fn follow(&mut self, before: &RingStatus, begun: RingStatus) -> Result<Report, Failure> {
        let mut meter = Meter::on_stderr();
        meter.say(&progress::plan(&begun));
        let following = follow::to_end(&mut self.kvfronts, &begun, self.patience, &mut meter);
        let (outcome, end) = unless_stopped(self.shutdown, Failure::StoppedFollowing, following).await?;
        Ok(Report::after(outcome, before, end).and_nodes_of(&begun))
    }
}

/// The result of `work`, or `stopped` after Ctrl-C.
async fn unless_stopped<T>(
    shutdown: &Shutdown,
    stopped: Failure,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = work => result,
        () = shutdown.stopped() => Err(stopped),
    }
}
