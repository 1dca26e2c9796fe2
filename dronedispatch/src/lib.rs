//! The command `dronedispatch`.
//!
//! - `dronedispatch`, or `dronedispatch up`, runs the whole system in one process: three kvstores, two kvfronts,
//!   the gateways, lb, the dispatcher, the drones, the distributor, the workflow service and the order generator. They talk over HTTP on the
//!   loopback interface like separate programs, and use the in-process bus or RabbitMQ.
//! - `ordergen` is the program of that name. Cargo would compile its dependencies again to build it alone.
//! - `bench kv` measures the KV beside etcd and Redis (crate `kv-bench`).
//! - `simulate` compares dispatch policies under a virtual clock (crate `dispatch-bench`).
//! - `backup`, `restore`, `key`, `audit`, `alerts`, `certs`, `city`, `doctor`, `fleet`, `kv`, `receive`, `ring`, `slo`, `slo-watch`,
//!   `top`, `webhooks` and `workflow` are the operator's tools (crate `operator-tools`).
//!
//! Modules:
//! - [`system`]: starts every service, and stops them in an order that loses nothing
//! - [`ports`]: the listeners of all services
//! - [`ring`]: reads and changes the ring of the process's own KV
//! - [`new_cluster_id`]: the command of that name
//! - `check`: judges a student's coordinator
//! - [`cli`]: the settings
//! - `extras`: what the demo build lacks
//! - `security`: what `--secure` adds
//! - [`status`]: the live status line
//! - [`chaos`]: failure injection

pub mod chaos;
mod check;
pub mod cli;
mod extras;
pub mod new_cluster_id;
pub mod ports;
pub mod ring;
mod security;
pub mod status;
pub mod system;

use std::process::ExitCode;
use std::time::Duration;

use clap::CommandFactory as _;
use service::Shutdown;
use service::settings::{CommonArgs, exit_with};

use crate::cli::up::UpArgs;
use crate::cli::{Bench, Cli, Command};

/// The program.
pub fn main() -> ExitCode {
    let Cli { command, up } = service::settings::parse_with_groups(cli::COMMAND_GROUPS);
    let result = match command.unwrap_or(Command::Up(up)) {
        Command::Up(args) => run_up(&args),
        Command::NewClusterId(args) => new_cluster_id::main(&args),
        Command::Simulate(args) => extras::dispatch_bench::main(&args),
        Command::Bench(Bench::Kv(args)) => extras::kv_bench::main(&args),
        Command::Backup(args) => return extras::backup::backup(&args),
        Command::Restore(args) => return extras::backup::restore(&args),
        Command::Key(args) => return operator_tools::keys::main(&args),
        Command::Audit(args) => return extras::audit::main(&args),
        Command::Alerts(args) => return operator_tools::alerts::main(&args),
        Command::Certs(args) => return extras::certs::main(&args),
        Command::City(args) => return operator_tools::city::main(&args),
        Command::Doctor(args) => return extras::doctor::main(&args),
        Command::Fleet(args) => return operator_tools::fleet::main(&args),
        Command::Kv(args) => return operator_tools::kv::main(&args),
        Command::Receive(args) => return extras::receive::main(&args),
        Command::Ring(args) => return operator_tools::ring::main(&args),
        Command::Webhooks(args) => return extras::webhooks::main(&args),
        Command::Workflow(args) => return extras::workflow::main(&args),
        Command::Slo(args) => return extras::slo::main(&args),
        Command::SloWatch(args) => return extras::slo_watch::main(&args),
        Command::Steps(args) => return steps::main(&args),
        Command::Top(args) => return extras::top::main(&args),
        Command::Check(args) => return check::main(&args),
        Command::Ordergen(config) => return service::program::work(*config, ordergen::run_and_report),
        Command::Completions { shell } => {
            let written = std::io::Write::write_all(&mut std::io::stdout(), &completions(shell));
            return operator_tools::ended(written.map(|()| 0).map_err(anyhow::Error::from), 1);
        }
    };
    let code = match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            status::say_error(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    };
    service::logging::stderr::flush();
    code
}

/// The script of completions for a shell.
fn completions(shell: clap_complete::Shell) -> Vec<u8> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "dronedispatch", &mut text);
    text
}

fn run_up(args: &UpArgs) -> anyhow::Result<()> {
    allocator::return_memory_when_idle();
    service::memory::set_limit(args.door.service_memory);
    let common =
        CommonArgs { worker_threads: None, log: args.log.clone(), log_format: args.log_format, check_health: false };
    if let Err(error) = service::logging::stderr::init_queued(&common, Box::new(status::log_writer())) {
        exit_with(&error.to_string());
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        let shutdown = Shutdown::new();
        shutdown.on_signals()?;
        system::up(args, shutdown).await
    });
    runtime.shutdown_timeout(Duration::from_millis(300));
    result
}

/// Checks that the flags of the two spellings (`dronedispatch --x` and `dronedispatch up --x`) are the same.
#[cfg(all(test, feature = "full"))]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn up_is_what_runs_without_a_subcommand() {
        Cli::command().debug_assert();
        let parse = |args: &[&str]| Cli::from_arg_matches(&Cli::command().get_matches_from(args)).unwrap();
        let plain = parse(&["dronedispatch", "--drones", "7"]);
        assert!(plain.command.is_none());
        assert_eq!(plain.up.drones, 7);
        let Some(Command::Up(up)) = parse(&["dronedispatch", "up", "--drones", "7"]).command else { panic!("up") };
        assert_eq!((up.drones, up.gateways, up.chaos), (7, 3, false), "nothing can be broken by default");
        assert!(parse(&["dronedispatch", "--chaos"]).up.chaos && parse(&["dronedispatch", "--chaos=1"]).up.chaos);
        let bench = parse(&["dronedispatch", "bench", "kv", "--url", "http://127.0.0.1:9000"]).command;
        assert!(matches!(bench, Some(Command::Bench(Bench::Kv(args))) if args.url.is_some()));
        let simulate = parse(&["dronedispatch", "simulate", "--drones", "7", "--json"]).command;
        assert!(matches!(simulate, Some(Command::Simulate(args)) if args.drones == Some(7) && args.json));
        let from_nodes = |command| {
            Cli::command().try_get_matches_from([
                "dronedispatch",
                command,
                "-",
                "--from-nodes",
                "http://a:1,http://b:1",
            ])
        };
        let backup = from_nodes("backup").unwrap();
        assert_eq!(backup.subcommand_matches("backup").unwrap().get_raw("from_nodes").unwrap().len(), 2);
        assert!(from_nodes("restore").is_err());
        let shells = parse(&["dronedispatch", "completions", "zsh"]).command;
        assert!(matches!(shells, Some(Command::Completions { .. })));
        let slo = parse(&["dronedispatch", "slo", "-", "--follow", "--window", "15m"]).command;
        assert!(matches!(slo, Some(Command::Slo(args)) if args.follow && args.window == Some(900)));
    }

    #[test]
    fn completions_know_every_command() {
        for shell in [clap_complete::Shell::Bash, clap_complete::Shell::Zsh, clap_complete::Shell::Fish] {
            let text = String::from_utf8(completions(shell)).unwrap();
            for command in Cli::command().get_subcommands() {
                assert!(text.contains(command.get_name()), "{shell}: {}", command.get_name());
            }
        }
    }
}
