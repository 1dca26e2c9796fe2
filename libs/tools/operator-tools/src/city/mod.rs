//! `dronedispatch city`: sets, edits, checks and shows the city. [`start`] does the same for `up --city`.

mod files;
mod layers;
mod listing;
pub mod start;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{anyhow, bail};
use city_file::{Choices, Import, NoteKind, Options, Reach, Report, Role, Source};
use city_store::Status;
use clap::{Arg, ArgGroup, Subcommand};
use domain::energy::EnergyModel;
use domain::geo::Point;
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};
use http_client::Method;
use serde::Serialize;
use serde_json::json;
use service::auth::ClientArgs;
use service::clock::unix_sec;
use service::settings::{non_negative, percent};

pub use self::layers::Layers;
use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::{Gateway, Rejected};
use crate::secret::SecretSource;
use crate::{ended, run, screen};

/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;
/// How long a read may take.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a change may take, including the upload of a national file.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);
const CITY: &str = "/zones";

/// Set, check or show the city: its area, chargers and no-fly zones
///
/// Files are GeoJSON, geozones in ED-269 or ED-318, or what `city show` prints: docs/fleet/city.md. Exit codes: 0 done; 1 rejected, or no
/// response; 2 wrong arguments.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Update the city of a running system; anything not in the files is kept
    #[command(mut_group("input", |input| input.required(true)))]
    #[command(mut_args(prominent), override_usage = "dronedispatch city set [OPTIONS] [FILE]...")]
    Set(FileArgs),
    /// Report what `set` would do, and change nothing; files with an area need no running system
    #[command(mut_group("input", |input| input.required(true)))]
    #[command(mut_args(prominent), override_usage = "dronedispatch city check [OPTIONS] [FILE]...")]
    Check(CheckArgs),
    /// Add no-fly zones to the present ones; `set` keeps them
    Add(AddArgs),
    /// Remove single no-fly zones
    Remove(RemoveArgs),
    /// Show the current city, or the one that the files describe; redirected output is JSON that `set` accepts
    Show(FileArgs),
    /// Return to the default city, which the gateway's settings describe
    Reset(SystemArgs),
}

#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("input").multiple(true).args(["files", "area", "zones", "chargers", "ceiling_m", "stay_in_area"]))]
struct FileArgs {
    /// The area, chargers and zones, in one file or several; - reads standard input
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,

    #[command(flatten)]
    layers: Layers,

    /// The name of the city; by default the one in the files
    #[arg(long, value_name = "NAME", requires = "input")]
    name: Option<String>,

    /// Replace the whole city, keeping none of its current chargers or zones, not even added ones
    #[arg(long, requires = "input")]
    replace: bool,

    /// Exclude zones with this name, identifier or type, where you have permission to fly; repeatable
    #[arg(long, value_name = "ZONE", requires = "input")]
    except: Vec<String>,

    #[command(flatten)]
    system: SystemArgs,
}

#[derive(Debug, clap::Args)]
struct CheckArgs {
    #[command(flatten)]
    city: FileArgs,

    /// Percent of a battery that a kilometre takes, for the reachable share of the area
    #[arg(long, env = "BATTERY_PER_KM", default_value = "2", value_parser = non_negative, value_name = "PCT")]
    battery_per_km: f64,

    /// Percent of a battery that must be left after a flight
    #[arg(long, env = "SAFETY_MARGIN_PCT", default_value = "5", value_parser = percent, value_name = "PCT")]
    safety_margin_pct: f64,
}

#[derive(Debug, clap::Args)]
struct AddArgs {
    /// The zones; - reads standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    /// The name of the zones, by which `remove` finds them; by default those in the files
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Exclude zones of the files with this name, identifier or type; repeatable
    #[arg(long, value_name = "ZONE")]
    except: Vec<String>,

    #[command(flatten)]
    edit: EditArgs,
}

#[derive(Debug, clap::Args)]
struct RemoveArgs {
    /// The names of the zones, as `show` lists them
    #[arg(value_name = "NAME", required_unless_present = "at")]
    names: Vec<String>,

    /// Only zones that contain this place; without NAME, those that have no name
    #[arg(long, value_name = "LAT,LON", value_parser = place, allow_hyphen_values = true)]
    at: Option<Point>,

    #[command(flatten)]
    edit: EditArgs,
}

#[derive(Debug, clap::Args)]
struct EditArgs {
    /// Report what would change, and change nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    system: SystemArgs,
}

#[derive(Debug, clap::Args)]
struct SystemArgs {
    #[command(flatten)]
    connection: Connection,

    #[command(flatten)]
    client: ClientArgs,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    secret: SecretSource,
}

/// The short help describes only flags without a heading.
fn prominent(arg: Arg) -> Arg {
    if arg.get_help_heading() == Some(layers::HEADING) { arg.help_heading(None::<&str>) } else { arg }
}

fn place(text: &str) -> Result<Point, &'static str> {
    let point = text
        .split_once(',')
        .and_then(|(lat, lon)| Some(Point::new(lat.trim().parse().ok()?, lon.trim().parse().ok()?)));
    point.filter(|point| point.is_on_globe()).ok_or("expected latitude and longitude in degrees, such as 46.95,7.44")
}

impl EditArgs {
    /// The gateway applies the edit to the city that it replaces, so a concurrent change is kept.
    async fn send(&self, sources: &[Source], checks_names: bool) -> anyhow::Result<()> {
        let body = city_file::bundle(sources)?;
        let api = self.system.connect(Effect::Destructive).await?;
        // Only a dry run tells a misspelt name from a request that lb has repeated.
        if self.dry_run || checks_names {
            let report = put(&api, body.clone(), "?dry_run=true").await?;
            if let Some(note) = report.notes.iter().find(|note| note.kind == NoteKind::RemoveUnused) {
                let unknown = note.items.join(", ");
                bail!("the city does not have {unknown}; expected zones that `city show` lists. Nothing was changed");
            }
            if self.dry_run {
                return self.system.print(&report, &format!("{report}\nNothing was changed.\n"));
            }
        }
        let report = put(&api, body, "").await?;
        self.system.print(&report, &format!("{report}\nThe city is set.\n"))
    }
}

async fn put(api: &Gateway, body: String, query: &str) -> anyhow::Result<Report> {
    let request = api.request(Method::PUT, &format!("{CITY}{query}"));
    request.json_text(body).send().await.map_err(with_advice)
}

impl SystemArgs {
    async fn connect(&self, effect: Effect) -> anyhow::Result<Gateway> {
        let api = self.connection.open(&Lookup::LB_OR_FILE, &self.client, Some(&self.secret), effect).await?;
        Ok(api.with_timeout(match effect {
            Effect::Harmless => READ_TIMEOUT,
            Effect::Destructive => CHANGE_TIMEOUT,
        }))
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
        let mut sources = self.layers.sources(&self.files)?;
        let choices = Choices { replace: self.replace, except: self.except.clone() };
        if choices != Choices::default() {
            sources.push(Source::from(&choices));
        }
        Ok(sources)
    }

    /// The city that the files would make. Without a system they are read as a whole city.
    async fn import(&self, battery_per_km: f64) -> anyhow::Result<Import> {
        let sources = self.sources()?;
        let options = Options { name: self.name.clone(), now: unix_sec(), ..Options::default() };
        let current = async { self.system.connect(Effect::Harmless).await?.get::<ZonesConfig>(CITY).await };
        let unavailable = match current.await {
            Ok(current) => {
                return Ok(city_file::read(&sources, &current, &options, battery_per_km)?);
            }
            Err(error) => error,
        };
        screen::complain(&format!(
            "note: the files are read as a whole city, because the current one is unknown: {unavailable:#}"
        ));
        let default = ZonesConfig::rome(DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS)?;
        Ok(files::whole_city(sources, &default, &options, battery_per_km)?)
    }
}

/// The command.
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
            let query = args.name.as_ref().map(|name| format!("?name={}", kv_api::encode_key(name)));
            let body = city_file::bundle(&args.sources()?)?;
            let api = args.system.connect(Effect::Destructive).await?;
            let report = put(&api, body, &query.unwrap_or_default()).await?;
            // The report lacks the rules. The city is set even if they cannot be read.
            let city = api.get::<ZonesConfig>(CITY).await;
            let summary = listing::summary(&report, &city.as_ref().map(listing::rules).unwrap_or_default());
            args.system.print(&report, &format!("{summary}\nThe city is set.\n"))
        }
        Action::Check(args) => check(args).await,
        Action::Add(args) => {
            let mut sources = files::read_as(&args.files, Role::Zone)?;
            sources.push(files::of_flags(&json!({"add": true, "zone_name": args.name})));
            sources.push(files::of_flags(&json!({"except": args.except})));
            args.edit.send(&sources, false).await
        }
        Action::Remove(args) => {
            let names = args.names.iter().map(Some).chain(args.names.is_empty().then_some(None));
            let zones: Vec<_> = names.map(|name| json!({"name": name, "at": args.at})).collect();
            args.edit.send(&[files::of_flags(&json!({"remove": zones}))], true).await
        }
        Action::Show(args) => show(args).await,
        Action::Reset(system) => {
            let api = system.connect(Effect::Destructive).await?.printing_warnings();
            let status: Status = api.delete(CITY).await.map_err(with_advice)?;
            system.print(&status, "The default city is in use again.\n")
        }
    }
}

/// Says how to find out an unknown outcome.
fn with_advice(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(Rejected { body, .. }) if body["outcome"] == "unknown" => {
            anyhow!("{error}; `city show` tells whether the city has changed")
        }
        _ => error,
    }
}

async fn check(args: &CheckArgs) -> anyhow::Result<()> {
    #[derive(Serialize)]
    struct Checked {
        #[serde(flatten)]
        report: Report,
        #[serde(flatten)]
        reach: Reach,
    }
    let Import { city, report, .. } = args.city.import(args.battery_per_km).await?;
    let energy = EnergyModel { battery_per_km: args.battery_per_km, safety_margin_pct: args.safety_margin_pct };
    let (reach, rules) = (Reach::of(&city, energy, unix_sec()), listing::rules(&city));
    let summary = listing::summary(&report, &format!("{rules}{reach}"));
    let text = format!("{summary}\nThe files can be used. Nothing was changed.\n");
    args.city.system.print(&Checked { report, reach }, &text)
}

async fn show(args: &FileArgs) -> anyhow::Result<()> {
    let city = if args.files.is_empty() && args.layers.is_empty() {
        let api = args.system.connect(Effect::Harmless).await?;
        let city = api.get(CITY).await?;
        // Customers may read the city, but not its status.
        let status = api.get::<Status>(&format!("{CITY}/status")).await;
        if let Some(problem) = status.ok().and_then(|status| status.problem) {
            screen::complain(&format!("warning: {problem}"));
        }
        city
    } else {
        let Import { city, report, .. } = args.import(files::DEFAULT_BATTERY_PER_KM).await?;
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
