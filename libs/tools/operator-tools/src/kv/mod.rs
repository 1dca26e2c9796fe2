//! `dronedispatch kv`: the KV from the command line.
//!
//! Exit codes: 0 done; 1 the answer is no (absent, refused); 2 wrong usage; 3 the result is unknown; 4 not done (no
//! quorum, no answer). `kv lock`, `kv elect` and `kv register` return the exit code of the command, or one of
//! [`supervisor`]'s.

mod elect;
mod explain;
mod fronts;
mod job;
mod key;
mod leader;
mod lock;
mod locks;
mod outage;
mod prefix;
mod register;
mod scan;
mod supervisor;
#[cfg(test)]
mod tests;
mod value;
mod waiting;
mod watch;

use std::process::ExitCode;

use clap::{Args as ClapArgs, Subcommand};
use kv_client::{Kv, KvError, Options};
use serde::Serialize;
use service::Shutdown;
use service::auth::ClientArgs;
use service::settings::positive_sec;

pub use key::Expected;
pub use value::NewValue;

use key::{Change, cas, get, put_options, show_change};
use scan::{Scan, scan};
use supervisor::Format;

use crate::connection::{Effect, Lookup, Target};
use crate::ports::PortBase;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// Exit code: the key is absent, or the change was refused.
const NO: u8 = 1;
/// Exit code: wrong usage.
const WRONG_CALL: u8 = 2;
/// Exit code: it is not known whether the change was made.
const UNKNOWN: u8 = 3;
/// Exit code: Ctrl-C arrived before the work was done, or before the command started.
const INTERRUPTED: u8 = 130;
/// How often a change is sent again if its answer was lost. It takes effect only once.
const WRITE_RETRIES: u32 = 3;

/// Read, write, count and watch keys of the KV; locks, elections and registrations
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// Comma-separated kvfront URLs, http://host:port; by default the local kvfront
    #[arg(long, env = "KVFRONT_URL", value_name = "URL", global = true)]
    pub url: Option<String>,

    /// Where that is
    #[command(flatten)]
    pub port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,

    /// What to do
    #[command(subcommand)]
    pub command: Command,
}

/// What can be done.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Print a key's value; exit code 1 when it is absent
    Get {
        /// The key
        key: String,
        /// Print a string value without quotes
        #[arg(long, short)]
        string: bool,
    },
    /// Write a key unconditionally (last write wins)
    Put {
        /// The key
        key: String,
        /// What is written
        #[command(flatten)]
        new: NewValue,
        /// Time to live of the value, seconds
        #[arg(long, value_parser = positive_sec, value_name = "SEC")]
        ttl: Option<f64>,
        /// Fencing token; the write is rejected if the key has seen a higher one
        #[arg(long, value_name = "N")]
        fence: Option<u64>,
    },
    /// Compare and swap: write a key only if it is as expected; exit code 1 otherwise
    Cas {
        /// The key
        key: String,
        /// What has to be there
        #[command(flatten)]
        expected: Expected,
        /// What is written
        #[command(flatten)]
        new: NewValue,
        /// Time to live of the new value, seconds
        #[arg(long, value_parser = positive_sec, value_name = "SEC")]
        ttl: Option<f64>,
        /// Fencing token; the write is rejected if the key has seen a higher one
        #[arg(long, value_name = "N")]
        fence: Option<u64>,
    },
    /// Add to an integer and print the sum; an absent key counts as 0
    Incr {
        /// The key
        key: String,
        /// The amount, which may be negative
        #[arg(default_value = "1", allow_negative_numbers = true)]
        by: i64,
        /// Time to live if this creates the key, seconds
        #[arg(long, value_parser = positive_sec, value_name = "SEC")]
        ttl: Option<f64>,
        /// Fencing token; the write is rejected if the key has seen a higher one
        #[arg(long, value_name = "N")]
        fence: Option<u64>,
    },
    /// Delete a key, or all keys with a prefix; a missing key is not an error
    Del {
        /// The key
        #[arg(required_unless_present = "prefix")]
        key: Option<String>,
        /// Delete all keys with this prefix, one by one, and print the count
        #[arg(long, conflicts_with_all = ["key", "version"])]
        prefix: Option<String>,
        /// Delete only if the key has this version; exit code 1 otherwise
        #[arg(long, value_name = "VERSION")]
        version: Option<String>,
    },
    /// List keys in order, each with a tab and its value
    #[command(visible_aliases = ["list", "ls"])]
    Scan {
        /// Only keys with this prefix
        #[arg(default_value = "")]
        prefix: String,
        /// Maximum number of keys
        #[arg(long, default_value = "100", value_parser = service::settings::at_least_one, value_name = "N")]
        limit: usize,
        /// Continue after this key
        #[arg(long, value_name = "KEY")]
        after: Option<String>,
        /// List in reverse order
        #[arg(long)]
        reverse: bool,
        /// Keys without values
        #[arg(long)]
        keys: bool,
    },
    /// Print the number of keys
    Count {
        /// Only keys with this prefix
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Print changes as they happen, until Ctrl-C; reconnects automatically
    Watch(watch::Args),
    /// Run a command while holding a lock
    Lock(lock::Args),
    /// List held locks: name, fence, seconds left and owner, separated by tabs
    Locks(locks::Args),
    /// Wait to become the leader, then run a command while leading
    Elect(elect::Args),
    /// Print an election's leader; exit code 1 when there is none
    Leader(leader::Args),
    /// Keep a key registered while a command runs
    #[command(override_usage = "dronedispatch kv register [OPTIONS]\n           <KEY> <VALUE> -- <CMD>...")]
    Register(register::Args),
    /// Show a key's replicas, the version on each node, and pending hints
    Explain(explain::Args),
}

impl Command {
    fn is_watch(&self) -> bool {
        match self {
            Self::Watch(_) => true,
            Self::Locks(args) => args.watch,
            Self::Leader(args) => args.watch,
            _ => false,
        }
    }

    fn effect(&self) -> Effect {
        match self {
            Self::Put { .. } | Self::Cas { .. } | Self::Incr { .. } | Self::Del { .. } => Effect::Destructive,
            _ => Effect::Harmless,
        }
    }
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| run_command(args, shutdown)), COULD_NOT_RUN)
}

/// Runs the command. Prints errors of the KV and converts them to exit codes.
async fn run_command(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let error = match Box::pin(act(args, shutdown)).await {
        Err(error) => error,
        code => return code,
    };
    match error.downcast_ref::<KvError>() {
        Some(kv_error) => Ok(fail(kv_error, args.json)),
        None => Err(error),
    }
}

/// Prints an error of the KV, and returns its exit code.
fn fail(error: &KvError, json: bool) -> u8 {
    fail_with(error, exit_code(error), json)
}

fn fail_with(error: &impl std::fmt::Display, code: u8, json: bool) -> u8 {
    if json {
        let outcome = if code == UNKNOWN { "unknown" } else { "not_done" };
        let _ = print_json(&serde_json::json!({"error": error.to_string(), "outcome": outcome}));
    }
    screen::complain(&format!("error: {error}"));
    code
}

fn exit_code(error: &KvError) -> u8 {
    match error {
        KvError::Unknown { .. } => UNKNOWN,
        KvError::Invalid { .. } | KvError::Rejected { .. } => WRONG_CALL,
        KvError::Unavailable { .. } | KvError::Unreachable { .. } | KvError::Decode { .. } => COULD_NOT_RUN,
    }
}

async fn act(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let target = Target::choose(&Lookup::KV, args.url.as_deref(), args.port_base)?;
    let credentials = args.client.credentials()?;
    kv_client::check_url(&target.url)?;
    let format = if args.json { Format::Json { url: &target.url } } else { Format::Text };
    if args.json && matches!(args.command, Command::Lock(_) | Command::Elect(_) | Command::Register(_)) {
        // Their result goes to standard error, where scripts parse it. It names the target.
        target.warn();
    } else {
        tokio::select! {
            biased;
            confirmed = target.confirm(args.command.effect()) => if let Err(declined) = confirmed {
                return Ok(fail_with(&declined, NO, args.json));
            },
            () = shutdown.stopped() => return Ok(INTERRUPTED),
        }
    }
    let urls = if args.command.is_watch() {
        tokio::select! {
            survey = fronts::survey_for_watch(&target.url, &credentials) => survey?.urls,
            () = shutdown.stopped() => return Ok(0),
        }
    } else {
        fronts::survey(&target.url, &credentials).await?.urls
    };
    let kv = Kv::with_credentials(&urls, Options { write_retries: WRITE_RETRIES, ..Options::default() }, &credentials)?;
    match &args.command {
        Command::Get { key, string } => get(&kv, key, *string, args.json).await,
        Command::Put { key, new, ttl, fence } => {
            let put = kv.put_with(key, &new.json()?, put_options(*ttl, *fence)?).await?;
            show_change(&Change::of_put(put), args.json)
        }
        Command::Cas { key, expected, new, ttl, fence } => {
            let swap = cas(&kv, key, expected, new, put_options(*ttl, *fence)?).await?;
            show_change(&Change::of_swap(swap), args.json)
        }
        Command::Incr { key, by, ttl, fence } => key::incr(&kv, key, *by, put_options(*ttl, *fence)?, args.json).await,
        Command::Del { prefix: Some(prefix), .. } => prefix::delete(&kv, prefix, args.json, &shutdown).await,
        Command::Del { key, version, .. } => {
            let change = key::delete(&kv, key.as_deref().unwrap_or_default(), version.as_deref()).await?;
            show_change(&change, args.json)
        }
        Command::Count { prefix } => prefix::count(&kv, prefix, args.json, &shutdown).await,
        Command::Scan { prefix, limit, after, reverse, keys } => {
            let what =
                Scan { prefix, limit: *limit, after: after.clone(), reverse: *reverse, keys: *keys, json: args.json };
            scan(&kv, what).await
        }
        Command::Watch(watched) => watch::main(&urls, &credentials, watched, args.json, shutdown).await,
        Command::Lock(locked) => lock::main(&kv, locked, format, &shutdown).await,
        Command::Locks(listed) => locks::main(&kv, listed, args.json, &shutdown).await,
        Command::Elect(candidate) => elect::main(&kv, candidate, format, &shutdown).await,
        Command::Leader(election) => leader::main(&kv, election, args.json, &shutdown).await,
        Command::Register(entry) => register::main(&kv, entry, format, &shutdown).await,
        Command::Explain(explained) => explain::main(&kv, &urls, &credentials, explained, args.json).await,
    }
}

fn print_json(value: &impl Serialize) -> anyhow::Result<()> {
    Ok(screen::answer(&format!("{}\n", serde_json::to_string(value)?))?)
}
