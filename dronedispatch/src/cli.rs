//! The settings of the one command.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};
use service::door::DoorArgs;
use service::settings::{LogFormat, switch};

use crate::extras;

/// The drone-delivery platform: with one command the whole system, to watch and to break.
///
/// Every setting of every service can be given through its environment variable (`kvstore --help`, `dispatcher --help`, … list them).
#[derive(Debug, Parser)]
#[command(name = "dronedispatch", version, args_conflicts_with_subcommands = true, after_help = extras::NOTICE)]
pub struct Cli {
    /// What to do; `up` when nothing is said.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The settings of `up`.
    #[command(flatten)]
    pub up: UpArgs,
}

/// What the command can do.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a program has only one")]
pub enum Command {
    /// Run the whole system in this process (what happens when no command is given)
    Up(UpArgs),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Simulate(Box<extras::dispatch_bench::Args>),
    /// Save the KV, the webhooks and the workflows of a running installation to a file
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Backup(Box<extras::backup::Args>),
    /// Write a backup into an empty installation
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Restore(Box<extras::backup::Args>),
    /// Measure how fast it is
    #[command(subcommand)]
    #[cfg_attr(not(feature = "full"), command(about = "Not in this demo build"))]
    Bench(Bench),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Key(Box<operator_tools::keys::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Audit(Box<extras::audit::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Alerts(Box<operator_tools::alerts::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Certs(Box<extras::certs::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    City(Box<operator_tools::city::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Doctor(Box<extras::doctor::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Fleet(Box<operator_tools::fleet::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Kv(Box<operator_tools::kv::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Receive(Box<extras::receive::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Ring(Box<operator_tools::ring::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Slo(Box<extras::slo::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    SloWatch(Box<extras::slo_watch::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Top(Box<extras::top::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Webhooks(Box<extras::webhooks::Args>),
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Workflow(Box<extras::workflow::Args>),
    /// Print the completions of a shell, for it to read at its start
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
}

/// What can be measured.
#[derive(Debug, Subcommand)]
pub enum Bench {
    #[expect(missing_docs, reason = "the settings' own docs are what --help shows")]
    Kv(Box<extras::kv_bench::Args>),
}

/// Who makes orders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Orders {
    /// Waves of synthetic orders: calm, peak, calm, silence.
    Bursty,
    /// Nobody: send your own.
    None,
}

/// The settings of `up`.
#[derive(Debug, Clone, Args)]
pub struct UpArgs {
    /// Folder for everything that is kept; it survives restarts
    #[arg(long, env = "DATA_DIR", default_value = "./data", value_name = "FOLDER")]
    pub data_dir: PathBuf,

    /// An etcd to use instead of kvstores, etcd://a:2379,b:2379,c:2379. The variable BACKENDS counts too if it names one
    #[arg(long, value_parser = etcd, value_name = "URL")]
    pub backends: Option<String>,

    /// Run only the key-value store. The distributor and the workflow service accept a restore, and do nothing else
    #[arg(long)]
    pub kv_only: bool,

    /// Start in the city of this file: GeoJSON, ED-269 or ED-318; repeat it for several. See docs/city.md
    #[arg(long, value_name = "FILE", conflicts_with = "kv_only")]
    pub city: Vec<PathBuf>,

    /// Synthetic orders
    #[arg(long, env = "ORDERS", default_value = "bursty", value_enum, value_name = "KIND")]
    pub orders: Orders,

    /// Simulated drones; 0 runs no simulator, for a fleet of real drones
    #[arg(long, env = "DRONE_POOL_MAX", default_value = "18", value_parser = simulated_drones, value_name = "N")]
    pub drones: u32,

    /// Gateways behind the load balancer
    #[arg(long, env = "GATEWAYS", default_value = "3", value_parser = gateways, value_name = "N")]
    pub gateways: usize,

    /// A RabbitMQ to use instead of the in-process bus, amqp://host:port/vhost; several are separated by commas
    #[arg(long, env = "RABBIT_URL", value_name = "URL", hide_env_values = true)]
    pub rabbit_url: Option<String>,

    /// Who logs in there, and which queues are used
    #[command(flatten)]
    pub broker: bus::BrokerArgs,

    /// Moves every port: gateways at N, lb at N+80, dispatcher at N+100, drones at N+200, distributor at N+300, workflow at N+400, kvfront at N+1000, kvstores after it;
    /// 0 takes free ports
    #[arg(long, env = "PORT_BASE", default_value_t = 8_000, value_name = "N", value_parser = clap::value_parser!(u16).range(..=64_000))]
    pub port_base: u16,

    /// Address to listen on; 0.0.0.0 opens every service to the network
    #[arg(long, env = "BIND_ADDR", default_value = "127.0.0.1", value_name = "ADDRESS")]
    pub bind: IpAddr,

    /// Who is let in.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Lets the dashboard stop, pause, isolate, slow and wipe services, to see what the others do about it; for demonstrations (1 or 0)
    #[arg(long, env = "CHAOS", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true, action = ArgAction::Set, value_parser = switch, value_name = "1|0")]
    pub chaos: bool,

    /// What is logged: a level (error, warn, info, debug, trace) or a filter such as `warn,kvfront=debug`
    #[arg(long, env = "LOG", default_value = "warn", value_name = "FILTER")]
    pub log: String,

    /// How log lines look
    #[arg(long, env = "LOG_FORMAT", default_value = "text", value_enum, value_name = "FORMAT")]
    pub log_format: LogFormat,
}

impl UpArgs {
    /// The etcd to use, if any. A `BACKENDS` that lists kvstores is ignored, because it is meant for a standalone
    /// kvfront.
    #[must_use]
    pub fn etcd(&self) -> Option<String> {
        self.backends
            .clone()
            .or_else(|| etcd(&std::env::var("BACKENDS").ok()?).ok())
    }
}

fn etcd(text: &str) -> Result<String, String> {
    match text.trim().split_once("://") {
        Some(("etcd" | "etcds", _)) => Ok(text.to_owned()),
        _ => Err(
            "etcd://host:port,host:port or etcds://… is expected; without this flag the process runs its own kvstores"
                .to_owned(),
        ),
    }
}

/// Most gateways in one process. More would reach the load balancer's port.
const MAX_GATEWAYS: usize = 80;

fn gateways(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(n @ 1..=MAX_GATEWAYS) => Ok(n),
        _ => Err(format!("a whole number from 1 to {MAX_GATEWAYS} is expected")),
    }
}

fn simulated_drones(text: &str) -> Result<u32, String> {
    let most = drone_sim::DRONE_POOL_LIMIT;
    let drones = text.trim().parse().ok().filter(|drones| *drones <= most);
    drones.ok_or_else(|| format!("a whole number from 0 to {most} is expected"))
}
