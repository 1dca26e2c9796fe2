//! The settings of `dronedispatch up`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};
use domain::fleet_kind::Simulator;
use service::origin_check::DoorArgs;
use service::settings::{LogFormat, switch};

/// Who makes orders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Orders {
    /// Waves of synthetic orders: calm, peak, calm, silence.
    Bursty,
    /// No generated orders: send your own.
    None,
}

/// The settings of `up`.
#[derive(Debug, Clone, Args)]
pub struct UpArgs {
    /// Folder for persistent data; it is created readable only by its owner
    #[arg(long, env = "DATA_DIR", default_value = "./data", value_name = "FOLDER")]
    pub data_dir: PathBuf,

    /// Use etcd instead of kvstores: etcd://a:2379,b:2379,c:2379. The variable BACKENDS also works if it holds an etcd
    /// URL
    #[arg(long, value_parser = etcd, value_name = "URL", help_heading = "Services")]
    pub backends: Option<String>,

    /// Run only the key-value store. The distributor and the workflow service accept a restore, and do nothing else
    #[arg(long, conflicts_with = "layers", help_heading = "Services")]
    pub kv_only: bool,

    /// Load the city from this file: GeoJSON, ED-269 or ED-318; repeatable. See docs/fleet/city.md
    #[arg(long, value_name = "FILE", conflicts_with = "kv_only")]
    pub city: Vec<PathBuf>,

    /// The city's files by their role, and its options.
    #[command(flatten)]
    pub layers: operator_tools::city::Layers,

    /// Synthetic orders; a real fleet never gets any [default: bursty, or none with --drones 0]
    #[arg(long, env = "ORDERS", value_enum, value_name = "KIND")]
    pub orders: Option<Orders>,

    /// Simulated drones, at most 5000; 0 runs no simulator, for a fleet of real drones
    #[arg(long, env = "DRONE_POOL_MAX", default_value = "18", value_parser = simulated_drones, value_name = "N")]
    pub drones: u32,

    /// Gateways behind the load balancer, 1 to 80
    #[arg(long, env = "GATEWAYS", default_value = "3", value_parser = gateways, value_name = "N",
        help_heading = "Services")]
    pub gateways: usize,

    /// 0 gives an order a drone only on request; charging and missions go on. Must be the same for all dispatchers. See
    /// docs/fleet/your-own-policy.md
    #[arg(long, env = "AUTO_ASSIGN", default_value = "1", value_parser = switch, action = ArgAction::Set, value_name = "1|0",
        help_heading = "Services")]
    pub auto_assign: bool,

    /// Use RabbitMQ instead of the in-process bus: comma-separated URLs, amqp://host:port/vhost
    #[arg(long, env = "RABBIT_URL", value_name = "URL", hide_env_values = true, help_heading = "Message bus")]
    pub rabbit_url: Option<String>,

    /// Who logs in there, and which queues are used
    #[command(flatten)]
    pub broker: bus::BrokerArgs,

    /// Base of all ports; gateways listen on N, lb on N+80, dispatcher on N+100, drones on N+200, distributor on N+300,
    /// workflow on N+400, kvfront on N+1000, and kvstores after it; 0 picks free ports
    #[arg(long, env = "PORT_BASE", default_value_t = 8_000, value_name = "N", value_parser = clap::value_parser!(u16).range(..=64_000))]
    pub port_base: u16,

    /// Address to listen on; 0.0.0.0 opens every service to the network
    #[arg(long, env = "BIND_ADDR", default_value = "127.0.0.1", value_name = "ADDRESS", help_heading = "Services")]
    pub bind: IpAddr,

    /// Who is let in.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Enable fault injection; every user of the dashboard can then stop, pause, isolate, slow and wipe services (1 or
    /// 0)
    #[arg(long, env = "CHAOS", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true, action = ArgAction::Set, value_parser = switch, value_name = "1|0")]
    pub chaos: bool,

    /// Log level (error, warn, info, debug, trace), or a filter such as `warn,kvfront=debug`
    #[arg(long, env = "LOG", default_value = "warn", value_name = "FILTER", help_heading = "Logging and runtime")]
    pub log: String,

    /// Log format
    #[arg(
        long,
        env = "LOG_FORMAT",
        default_value = "text",
        value_enum,
        value_name = "FORMAT",
        help_heading = "Logging and runtime"
    )]
    pub log_format: LogFormat,
}

impl UpArgs {
    pub(crate) const fn simulator(&self) -> Simulator {
        if self.drones == 0 { Simulator::Off } else { Simulator::MayRun }
    }

    /// `--orders`, or its default. Without a simulator the default is no orders, because real drones would fly them.
    pub(crate) fn orders(&self) -> Orders {
        self.orders.unwrap_or(match self.simulator() {
            Simulator::MayRun => Orders::Bursty,
            Simulator::Off => Orders::None,
        })
    }

    /// The etcd to use, if any. A `BACKENDS` that lists kvstores is ignored, because it is meant for a standalone
    /// kvfront.
    #[must_use]
    pub(crate) fn etcd(&self) -> Option<String> {
        self.backends.clone().or_else(|| etcd(&std::env::var("BACKENDS").ok()?).ok())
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
