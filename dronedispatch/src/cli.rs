//! The settings of the one command.

pub(crate) mod up;

use clap::{Parser, Subcommand};
use service::settings::help::CommandGroup;

pub use self::up::{Orders, UpArgs};
use crate::{check, extras};

/// How the help groups long lists of commands.
pub const COMMAND_GROUPS: &[CommandGroup] = &[
    CommandGroup::new("dronedispatch", "Run", &["up", "ordergen", "receive", "simulate", "bench"]),
    CommandGroup::new("dronedispatch", "Key-value store", &["kv", "ring", "steps", "check", "new-cluster-id"]),
    CommandGroup::new("dronedispatch", "Deliveries", &["fleet", "city", "webhooks", "workflow"]),
    CommandGroup::new("dronedispatch", "Monitoring", &["top", "alerts", "doctor", "slo", "slo-watch"]),
    CommandGroup::new(
        "dronedispatch",
        "Administration",
        &["backup", "restore", "key", "certs", "audit", "completions", "help"],
    ),
    CommandGroup::new("dronedispatch kv", "Keys", &["get", "put", "cas", "incr", "del", "scan", "count", "watch"]),
    CommandGroup::new("dronedispatch kv", "Coordination", &["lock", "locks", "elect", "leader", "register"]),
    CommandGroup::new("dronedispatch kv", "Other", &["explain", "help"]),
    CommandGroup::new(
        "dronedispatch webhooks",
        "Destinations",
        &["list", "show", "add", "change", "delete", "rotate-secret"],
    ),
    CommandGroup::new(
        "dronedispatch webhooks",
        "Messages",
        &["test", "messages", "message", "cancel", "resend", "replay"],
    ),
    CommandGroup::new("dronedispatch webhooks", "Other", &["rules", "subscriptions", "help"]),
    CommandGroup::new(
        "dronedispatch workflow",
        "Definitions",
        &["check", "schema", "store", "definitions", "triggers"],
    ),
    CommandGroup::new("dronedispatch workflow", "Control", &["start", "decide", "cancel", "retry", "skip", "delete"]),
    CommandGroup::new("dronedispatch workflow", "Inspect", &["list", "watch", "status", "step", "items", "approvals"]),
    CommandGroup::new("dronedispatch workflow", "Other", &["export", "erase", "help"]),
];

/// The drone-delivery platform: run the whole system with one command, watch it and break it.
///
/// Configure the services through their environment variables, which `kvstore --help`, `dispatcher --help` and so on
/// list.
#[derive(Debug, Parser)]
#[command(name = "dronedispatch", version, args_conflicts_with_subcommands = true, after_help = extras::NOTICE)]
pub struct Cli {
    /// The command to run; `up` by default.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The settings of `up`.
    #[command(flatten)]
    pub up: UpArgs,
}

/// What the command can do.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a program has only one")]
#[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
pub enum Command {
    /// Run the whole system in this process (the default)
    Up(UpArgs),
    Simulate(Box<extras::dispatch_bench::Args>),
    /// Save the KV, webhooks and workflows of a running installation to a file
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Backup(Box<extras::backup::SaveArgs>),
    /// Restore a backup into an empty installation
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Restore(Box<extras::backup::Args>),
    /// Run benchmarks
    #[command(subcommand)]
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Bench(Bench),
    Key(Box<operator_tools::keys::Args>),
    Audit(Box<extras::audit::Args>),
    Alerts(Box<operator_tools::alerts::Args>),
    Certs(Box<extras::certs::Args>),
    City(Box<operator_tools::city::Args>),
    Doctor(Box<extras::doctor::Args>),
    Fleet(Box<operator_tools::fleet::Args>),
    Kv(Box<operator_tools::kv::Args>),
    NewClusterId(crate::new_cluster_id::Args),
    Receive(Box<extras::receive::Args>),
    Ring(Box<operator_tools::ring::Args>),
    Slo(Box<extras::slo::Args>),
    SloWatch(Box<extras::slo_watch::Args>),
    Steps(steps::Args),
    Top(Box<extras::top::Args>),
    Webhooks(Box<extras::webhooks::Args>),
    Workflow(Box<extras::workflow::Args>),
    /// Print a shell completion script
    Completions {
        /// Target shell
        shell: clap_complete::Shell,
    },
    Check(check::Args),
    #[command(about = "Send synthetic orders, like the program of that name")]
    Ordergen(Box<ordergen::Config>),
}

/// What can be measured.
#[derive(Debug, Subcommand)]
#[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
pub enum Bench {
    Kv(Box<extras::kv_bench::Args>),
}
