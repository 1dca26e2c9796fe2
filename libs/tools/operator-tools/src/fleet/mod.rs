//! `dronedispatch fleet`: takes drones out of service and back, recalls them, and ends orders.

mod kind;
mod lift;
mod report;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{anyhow, bail};
use clap::{Subcommand, ValueEnum};
use domain::control::OutOfService;
use domain::control::requests::{ChargerChoice, EndRequest, Ending, Note, ParcelChoice, RecallRequest};
use domain::fleet_kind::{FleetKind, KindResponse};
use domain::geo::Point;
use http_client::{Method, StatusCode};
use kv_api::encode_key;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::auth::ClientArgs;
use service::visible::visible_in_line;
use tokio::time::{Instant, sleep};

use self::lift::Seen;
use self::report::{DroneState, Status};
use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::{Gateway, Rejected};
use crate::{ended, run, screen};

/// How long a response may take. A recall makes several writes, each within two seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// No further attempt to stop begins later than this after the first.
const STOP_RETRY_FOR: Duration = Duration::from_secs(20);
/// The pause between two such attempts.
const STOP_RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The path of the stop of the whole fleet.
const FLEET: &str = "/fleet/out-of-service";

/// Stop, resume or recall drones, or end an order
///
/// See docs/fleet/fleet.md. A stop is retried for 20 s. Exit codes: 0 done; 1 rejected, not confirmed, or no response; 2 wrong arguments.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connection: Connection,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Print the response as JSON
    #[arg(long, global = true)]
    json: bool,

    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show what is out of service or recalled (the default)
    Status,
    /// Take a drone or the whole fleet out of service; drones on the ground stay there, and those in the air deliver only a parcel on board
    #[command(visible_alias = "out-of-service")]
    Stop {
        #[command(flatten)]
        target: Target,
        /// Reason, shown to other operators
        #[arg(long, value_name = "TEXT", num_args = 0..=1, allow_hyphen_values = true, value_parser = stop_reason)]
        reason: Option<String>,
    },
    /// Put a drone or the fleet back in service; a drone that was stopped individually must be resumed individually
    #[command(visible_alias = "in-service")]
    Resume {
        #[command(flatten)]
        target: Target,
    },
    /// Call a drone back to a charger
    Recall {
        /// The drone's id
        drone: String,
        /// A charger's name, or LAT,LON; by default the nearest
        #[arg(long, value_name = "CHARGER", allow_hyphen_values = true)]
        charger: Option<String>,
        /// What happens to a parcel on board; required if there is one
        #[arg(long, value_enum, value_name = "WHAT")]
        parcel: Option<Parcel>,
        /// Why a returned parcel's order fails; the customer can read it
        #[arg(long, value_name = "TEXT", requires = "parcel")]
        reason: Option<Note>,
        /// Cancel the drone's recall instead
        #[arg(long, conflicts_with_all = ["charger", "parcel"])]
        cancel: bool,
    },
    /// End an order and free its drone: as failed if its parcel is on board, or as delivered
    End {
        /// The order's id
        order: String,
        /// Reason, visible to the customer
        #[arg(long, value_name = "TEXT")]
        reason: Note,
        /// End it as delivered, even before its pick-up: the parcel was handed over by hand, or has arrived since a restored backup
        #[arg(long)]
        delivered: bool,
    },
    /// Make real data a demo again. It deletes the records of your own drones, which must be switched off
    Demo {
        /// Do it although orders are open; simulated drones then report them as delivered
        #[arg(long)]
        simulate_open_orders: bool,
    },
    /// Make the data real now: simulated drones are deleted, and made-up orders fail
    Real,
}

/// A reason may begin with a hyphen, as in `-5 °C`. But a flag that was taken for one, such as `--url=…`, could stop another fleet.
fn stop_reason(text: &str) -> Result<String, &'static str> {
    if text.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic)) {
        return Err("expected a text instead of a flag; nothing was stopped");
    }
    Ok(text.to_owned())
}

// The whole fleet must be named, so that an empty variable in a script does not stop it.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Target {
    /// The drone's id
    drone: Option<String>,
    /// The whole fleet
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Parcel {
    /// The drone delivers it first
    Deliver,
    /// The drone brings it to the charger and stays out of service; the order fails
    Return,
}

impl From<Parcel> for ParcelChoice {
    fn from(parcel: Parcel) -> Self {
        match parcel {
            Parcel::Deliver => Self::Deliver,
            Parcel::Return => Self::Return,
        }
    }
}

/// Runs the tool.
pub fn main(args: &Args) -> ExitCode {
    let tool = |shutdown: service::Shutdown| async move {
        let result = shutdown.token().run_until_cancelled(act(args)).await;
        result.unwrap_or(Ok(1)).map_err(with_flag)
    };
    ended(run(tool), 1)
}

async fn act(args: &Args) -> anyhow::Result<u8> {
    let action = args.action.as_ref().unwrap_or(&Action::Status);
    let effect = match action {
        Action::Status => Effect::Harmless,
        _ => Effect::Destructive,
    };
    let api = args.connection.open(&Lookup::LB_OR_FILE, &args.client, None, effect).await?;
    let api = api.with_timeout(RESPONSE_TIMEOUT).printing_warnings();
    match action {
        Action::Status => args.print(&status(&api).await?, report::status),
        Action::Stop { target, reason } => args.print_service(target, &stop(&api, target, reason.as_deref()).await?),
        Action::Resume { target } => {
            let seen = Seen::read(&api, &target.path()).await?;
            let response = seen.request(&api, Method::DELETE, &target.path()).send().await?;
            seen.name_lifted(false);
            args.print_service(target, &response)
        }
        Action::Recall { drone, cancel: true, .. } => {
            let seen = Seen::read(&api, &stop_path(drone)).await?;
            args.print(&seen.request(&api, Method::DELETE, &recall_path(drone)).send::<Value>().await?, report::drone)
        }
        Action::Recall { drone, charger, parcel, reason, .. } => {
            let request = RecallRequest {
                charger: charger.as_deref().map(charger_choice),
                parcel: parcel.map(ParcelChoice::from),
                reason: reason.clone(),
            };
            let seen = Seen::read(&api, &stop_path(drone)).await?;
            let response: Value = seen.request(&api, Method::POST, &recall_path(drone)).json(&request).send().await?;
            seen.name_lifted(true);
            args.print(&response, report::drone)
        }
        Action::End { order, reason, delivered } => {
            let status = if *delivered { Ending::Delivered } else { Ending::Failed };
            let (path, reason) = (format!("/deliveries/{}/end", encode_key(order)), reason.clone());
            let response = api.send::<Value>(Method::POST, &path, &EndRequest { status, reason }).await?;
            args.print(&response, report::order)
        }
        Action::Demo { simulate_open_orders } => {
            args.print_kind(kind::set(&api, FleetKind::Demo, *simulate_open_orders).await?)
        }
        Action::Real => args.print_kind(kind::set(&api, FleetKind::Real, false).await?),
    }
}

/// Repeats the request until the stop is confirmed, is rejected for good, or the time is up.
async fn stop(api: &Gateway, target: &Target, reason: Option<&str>) -> anyhow::Result<Value> {
    // The gateway shortens an unusable reason, which must not prevent the stop.
    let body = serde_json::json!({ "reason": reason });
    let (until, mut last_complaint) = (Instant::now() + STOP_RETRY_FOR, String::new());
    loop {
        let error = match api.request(Method::PUT, &target.path()).json(&body).send_for_status::<Value>().await {
            Ok((StatusCode::ACCEPTED, _)) => anyhow!("the stop is stored, but not confirmed"),
            Ok((_, response)) if response["out_of_service"].is_object() => return Ok(response),
            Ok(_) => bail!("the response of {} shows no stop; expected a gateway or lb", api.shown_url()),
            Err(error) => error,
        };
        if !is_transient(&error) || Instant::now() + STOP_RETRY_PAUSE >= until {
            return Err(error);
        }
        let complaint = format!("retrying for up to {} s: {error}", STOP_RETRY_FOR.as_secs());
        if complaint != last_complaint {
            screen::complain(&complaint);
            last_complaint = complaint;
        }
        sleep(STOP_RETRY_PAUSE).await;
    }
}

/// Whether a retry may help.
fn is_transient(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<Rejected>()
        .is_none_or(|rejected| rejected.status == StatusCode::TOO_MANY_REQUESTS || rejected.status.is_server_error())
}

/// The stop of the fleet, and the drones that are withheld by themselves.
async fn status(api: &Gateway) -> anyhow::Result<Status> {
    #[derive(Deserialize)]
    struct Drones {
        items: Vec<Value>,
    }
    #[derive(Deserialize)]
    struct Fleet {
        out_of_service: Option<OutOfService>,
        #[serde(default)]
        unmarked: Vec<DroneState>,
    }
    let fleet: Fleet = api.get(FLEET).await?;
    let Drones { items } = api.get("/drones").await?;
    // Drones write their records themselves, so one may be unreadable.
    let drones = items.iter().filter_map(|drone| DroneState::deserialize(drone).ok());
    Ok(Status::new(kind::get(api).await?, fleet.out_of_service, drones.collect(), fleet.unmarked))
}

/// Names the flag of a rejected field.
fn with_flag(error: anyhow::Error) -> anyhow::Error {
    let rejected = error.downcast_ref::<Rejected>();
    match rejected.and_then(|rejected| rejected.body["field"].as_str()) {
        Some(field) => anyhow!("{error} (--{})", visible_in_line(field)),
        None => error,
    }
}

impl Args {
    /// Prints a response, as it is or in words.
    fn print<T: DeserializeOwned>(&self, response: &impl Serialize, in_words: fn(&T) -> String) -> anyhow::Result<u8> {
        let response = serde_json::to_value(response)?;
        let text = if self.json { format!("{response}\n") } else { in_words(&T::deserialize(response)?) };
        screen::answer(&text)?;
        Ok(0)
    }

    fn print_kind(&self, response: KindResponse) -> anyhow::Result<u8> {
        self.print(&response, |response: &KindResponse| kind::line(response.kind))
    }

    fn print_service(&self, target: &Target, response: &Value) -> anyhow::Result<u8> {
        if target.all { self.print(response, report::fleet) } else { self.print(response, report::drone) }
    }
}

impl Target {
    fn path(&self) -> String {
        self.drone.as_deref().map_or_else(|| FLEET.to_owned(), stop_path)
    }
}

fn stop_path(drone: &str) -> String {
    format!("/drones/{}/out-of-service", encode_key(drone))
}

fn recall_path(drone: &str) -> String {
    format!("/drones/{}/recall", encode_key(drone))
}

fn charger_choice(text: &str) -> ChargerChoice {
    let position = text.split_once(',').and_then(|(lat, lon)| {
        let point = Point::new(lat.trim().parse().ok()?, lon.trim().parse().ok()?);
        point.is_on_globe().then_some(point)
    });
    position.map_or_else(|| ChargerChoice::Name(text.to_owned()), ChargerChoice::Position)
}
