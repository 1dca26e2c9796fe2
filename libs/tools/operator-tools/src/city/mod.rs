//! `dronedispatch city`: sets, checks and shows the city. [`start`] does the same for `up --city`.

mod api;
mod files;
mod listing;
pub mod start;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;

use city_file::{Choices, Import, Options, Report, Source};
use clap::Subcommand;
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};
use serde::Serialize;
use service::auth::ClientArgs;
use service::clock::unix_sec;

use self::api::Api;
use crate::keys::SecretSource;
use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;

/// Set, check or show the city: its area, chargers and no-fly zones
///
/// Files are GeoJSON, geozones in ED-269 or ED-318, or what `city show` prints: docs/city.md. Exit codes: 0 done; 1 rejected, or no
/// response; 2 wrong arguments.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Change the city of a running system; what the files lack is kept
    #[command(mut_arg("files", |files| files.required(true)))]
    Set(FileArgs),
    /// Report what `set` would do, and change nothing; files with an area need no running system
    #[command(mut_arg("files", |files| files.required(true)))]
    Check(FileArgs),
    /// Show the current city, or the one that files would make; to a file or pipe as JSON, which `set` accepts
    Show(FileArgs),
    /// Return to the default city, which the gateway's settings describe
    Reset(SystemArgs),
}

#[derive(Debug, clap::Args)]
struct FileArgs {
    /// The area, chargers and zones, in one file or several; - reads standard input
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    /// The name of the city; by default the one in the files
    #[arg(long, value_name = "NAME", requires = "files")]
    name: Option<String>,

    /// The files are the whole city: keep no charger or zone of the current one
    #[arg(long, requires = "files")]
    replace: bool,

    /// Leave out the zones with this name, identifier or type, because you may fly there; repeat it for several
    #[arg(long, value_name = "ZONE", requires = "files")]
    except: Vec<String>,

    #[command(flatten)]
    system: SystemArgs,
}

#[derive(Debug, clap::Args)]
struct SystemArgs {
    /// Where the API is; by default lb on this machine
    #[arg(long, env = "LB_URL", value_name = "URL", hide_env_values = true)]
    url: Option<String>,

    #[command(flatten)]
    port_base: PortBase,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    secret: SecretSource,

    #[command(flatten)]
    client: ClientArgs,
}

impl SystemArgs {
    fn connect(&self) -> anyhow::Result<Api> {
        let url = self.port_base.url(self.url.as_deref(), ports::LB)?;
        let mut credentials = self.client.credentials()?;
        self.secret.authorize_if_closed(&url, &mut credentials)?;
        Ok(Api::new(&url, &credentials))
    }

    fn print(&self, json: &impl Serialize, text: &str) -> anyhow::Result<()> {
        if self.json {
            return print_json(json);
        }
        Ok(screen::answer(text)?)
    }
}

impl FileArgs {
    /// The files, and the flags as one more document.
    fn sources(&self) -> anyhow::Result<Vec<Source>> {
        let mut sources = files::read(&self.files)?;
        let choices = Choices {
            replace: self.replace,
            except: self.except.clone(),
        };
        if choices != Choices::default() {
            sources.push(Source::from(&choices));
        }
        Ok(sources)
    }

    /// The city that the files would make. Without a system they are read as a whole city.
    async fn import(&self) -> anyhow::Result<Import> {
        let sources = self.sources()?;
        let options = Options {
            name: self.name.clone(),
            now: unix_sec(),
        };
        let unavailable = match async { self.system.connect()?.city().await }.await {
            Ok(current) => return Ok(city_file::read(&sources, &current, &options)?),
            Err(error) => error,
        };
        screen::complain(&format!(
            "note: the files are read as a whole city, because the current one is unknown: {unavailable:#}"
        ));
        let default = ZonesConfig::rome(DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS)?;
        Ok(files::whole_city(sources, &default, &options)?)
    }
}

/// The command.
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    let result = run(|shutdown| async move {
        let done = shutdown.token().run_until_cancelled(act(&args.action)).await;
        done.map_or(Ok(INTERRUPTED), |result| result.map(|()| 0))
    });
    ended(result, 1)
}

async fn act(action: &Action) -> anyhow::Result<()> {
    match action {
        Action::Set(args) => {
            let body = city_file::bundle(&args.sources()?)?;
            let report = args.system.connect()?.set(body, args.name.as_deref()).await?;
            args.system.print(&report, &format!("{report}\nThe city is set.\n"))
        }
        Action::Check(args) => {
            let report = args.import().await?.report;
            let text = format!("{report}\nThe files can be used. Nothing was changed.\n");
            args.system.print(&report, &text)
        }
        Action::Show(args) => show(args).await,
        Action::Reset(system) => {
            let status = system.connect()?.reset().await?;
            system.print(&status, "The default city is in use again.\n")
        }
    }
}

async fn show(args: &FileArgs) -> anyhow::Result<()> {
    let city = if args.files.is_empty() {
        let api = args.system.connect()?;
        let city = api.city().await?;
        // Customers may read the city, but not its status.
        if let Some(problem) = api.status().await.ok().and_then(|status| status.problem) {
            screen::complain(&format!("warning: {problem}"));
        }
        city
    } else {
        let Import { city, report } = args.import().await?;
        for note in &report.notes {
            screen::complain(note.to_string().trim_end());
        }
        city
    };
    if args.system.json || !std::io::stdout().is_terminal() {
        return print_json(&city);
    }
    Ok(screen::answer(&format!("{}{}", Report::of(&city), listing::of(&city)))?)
}

fn print_json(value: &impl Serialize) -> anyhow::Result<()> {
    Ok(screen::answer(&(serde_json::to_string_pretty(value)? + "\n"))?)
}
