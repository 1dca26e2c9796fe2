//! `dronedispatch doctor`: finds problems and says what to do about them.

mod broker;
mod city;
mod clock;
mod compose_project;
mod creators;
mod etcd;
mod failing_checks;
mod finding;
mod fsync;
mod installation;
mod location;
mod machine;
mod nodes;
mod port_conflicts;
mod scope;
mod security;
mod services;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args as ClapArgs;
use serde::Serialize;
use service::auth::ClientArgs;

use self::compose_project::Project;
pub(crate) use self::finding::Finding;
pub use self::finding::State;
use self::location::{DEFAULT_HOST, Location};
use self::scope::Scope;
use self::services::Probes;
use crate::connection::{Lookup, Target};
use crate::ports::{self, PortBase};
use crate::{COULD_NOT_RUN, compose, ended, run, screen};

/// Exit code: something must be fixed.
const EXIT_NEEDS_FIXING: u8 = 1;

/// Diagnose this machine and its services, and suggest fixes
///
/// Finds the system whether it runs in one process or in containers. Exit codes: 0 no problems, possibly with hints; 1
/// something needs fixing.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// Where the services listen; by default 127.0.0.1, or in a container of compose.yml the other containers
    #[arg(long, env = "DOCTOR_HOST", default_value = DEFAULT_HOST, hide_default_value = true, value_name = "ADDRESS")]
    pub host: String,

    /// Which ports
    #[command(flatten)]
    pub port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Folder whose disk space is checked
    #[arg(long, env = "DATA_DIR", default_value = "./data", value_name = "FOLDER")]
    pub data_dir: PathBuf,

    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

/// All findings.
#[derive(Debug, Clone, Serialize)]
struct Diagnosis {
    state: State,
    findings: Vec<Finding>,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|_| examine(args)), COULD_NOT_RUN)
}

async fn examine(args: &Args) -> anyhow::Result<u8> {
    let is_named = args.host != DEFAULT_HOST || Lookup::DOCTOR.is_set();
    let location = Location::of(is_named.then_some(args.host.as_str()));
    let lb = location.url("lb", location.port(ports::LB, args.port_base.known()?));
    let is_chosen = is_named || location == Location::Compose;
    // A stopped container has no DNS name, and the lookup can hang.
    let choose = if location == Location::Compose { Target::unresolved } else { Target::choose };
    choose(&Lookup::DOCTOR, is_chosen.then_some(lb.as_str()), args.port_base)?.announce();
    let mut findings = machine::examine(&args.data_dir, location);
    let (credentials, port_base) = (args.client.credentials()?, args.port_base.known()?);
    let mut probes = Probes::run(location, port_base, &credentials).await?;
    let running = probes.running();
    findings.extend(if running.is_empty() && location == Location::Host(DEFAULT_HOST) {
        fsync::of_folder(&args.data_dir)
    } else {
        fsync::of_nodes(location, &running, &credentials).await
    });
    let (all_containers, project) = (machine::containers(), Project::here());
    findings.extend(project.as_ref().and_then(|project| project.examine(&all_containers)));
    // Stopped containers publish no ports. So examine the containers of this folder's project, unless another system responds or the user
    // has moved the ports.
    let fallback = project.filter(|_| running.is_empty() && !args.port_base.is_moved());
    let containers = match location {
        Location::Host(host) => installation::containers(&all_containers, host, port_base, fallback.as_ref()),
        Location::Compose => Vec::new(),
    };
    probes.add_containers(&containers);
    let scope = probes.scope();
    if let Location::Host(host) = location
        && scope != Scope::KvAlone
        && compose::words().is_some()
    {
        findings.extend(port_conflicts::examine(host, &containers));
    }
    findings.extend(security::examine(&args.data_dir, &args.client.tls, &containers));
    findings.extend(probes.findings());
    findings.extend(failing_checks::examine(location, &running, &credentials).await);
    findings.extend(probes.unchecked_nodes());
    match location {
        Location::Host(host) => findings.extend(security::open_ports(host, &running).await),
        // A container cannot see which ports are published.
        Location::Compose => findings.extend(services::broker_and_standby_in_compose(scope, &credentials).await),
    }
    if let Some(problem) = broker::examine(location, &running, &containers, &credentials).await {
        findings.retain(|finding| finding.what != problem.what || finding.state != State::Ok);
        findings.push(problem);
    }
    findings.extend(city::examine(location, &running, &credentials).await);
    if scope != Scope::KvAlone {
        findings.extend(creators::examine(location, &running, &credentials).await);
    }
    let state = findings.iter().map(|finding| finding.state).max().unwrap_or(State::Ok);
    let diagnosis = Diagnosis { state, findings };
    let text = if args.json { format!("{}\n", serde_json::to_string(&diagnosis)?) } else { diagnosis.text() };
    screen::answer(&text)?;
    Ok(if state == State::Ill { EXIT_NEEDS_FIXING } else { 0 })
}

impl Diagnosis {
    fn text(&self) -> String {
        let mut text = String::new();
        for Finding { what, state, found, advice } in &self.findings {
            let mark = match state {
                State::Ok => "ok  ",
                State::Hint => "hint",
                State::Ill => "ILL ",
            };
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{mark}  {what:<12}  {found}");
            if !advice.is_empty() {
                let _ = writeln!(text, "{:20}→ {advice}", "");
            }
        }
        text.push_str(match self.state {
            State::Ok => "all is well\n",
            State::Hint => "nothing needs fixing\n",
            State::Ill => "something needs fixing\n",
        });
        text
    }
}
