//! `dronedispatch fleet`: takes drones out of service and back, recalls them, and ends orders after their pick-up.

mod api;
mod report;

use std::process::ExitCode;

use clap::{Subcommand, ValueEnum};
use domain::control::requests::{
    ChargerChoice, EndRequest, Ending, Note, OutOfServiceRequest, ParcelChoice, RecallRequest,
};
use domain::geo::Point;
use http_client::Method;
use kv_api::encode_key;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use service::auth::ClientArgs;

use self::api::Api;
use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// The path of the stop of the whole fleet.
const FLEET: &str = "/fleet/out-of-service";

/// Take drones out of service and back, call one back to a charger, or end an order after its pick-up
///
/// See docs/fleet.md. Exit codes: 0 done; 1 rejected, or no response; 2 wrong arguments.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Where the API is; by default lb on this machine
    #[arg(long, env = "LB_URL", value_name = "URL", global = true, hide_env_values = true)]
    url: Option<String>,

    /// Where it is looked for.
    #[command(flatten)]
    port_base: PortBase,

    /// Print the response as JSON
    #[arg(long, global = true)]
    json: bool,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show what is out of service or recalled (the default)
    Status,
    /// Take a drone or the whole fleet out of service; parcels on board are still delivered
    #[command(visible_alias = "out-of-service")]
    Stop {
        #[command(flatten)]
        target: Target,
        /// Why, for other operators
        #[arg(long, value_name = "TEXT")]
        reason: Option<Note>,
    },
    /// Put a drone or the fleet back in service; a drone that was taken out by itself must be put back by itself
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
    /// End an order whose parcel is on board, as failed, and free its drone
    End {
        /// The order's id
        order: String,
        /// Why; the customer can read it
        #[arg(long, value_name = "TEXT")]
        reason: Note,
        /// End it as delivered, because the parcel was handed over by hand
        #[arg(long)]
        delivered: bool,
    },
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
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    let tool = |shutdown: service::Shutdown| async move {
        let result = shutdown.token().run_until_cancelled(act(args)).await;
        result.unwrap_or(Ok(1))
    };
    ended(run(tool), 1)
}

async fn act(args: &Args) -> anyhow::Result<u8> {
    let url = args.port_base.url(args.url.as_deref(), ports::LB)?;
    let api = Api::new(&url, &args.client.credentials()?);
    match args.action.as_ref().unwrap_or(&Action::Status) {
        Action::Status => args.print(&api.status().await?, report::status),
        Action::Stop { target, reason } => {
            let request = OutOfServiceRequest { reason: reason.clone() };
            args.print_service(target, &api.send(Method::PUT, &target.path(), &request).await?)
        }
        Action::Resume { target } => args.print_service(target, &api.call(Method::DELETE, &target.path()).await?),
        Action::Recall {
            drone, cancel: true, ..
        } => args.print(&api.call(Method::DELETE, &recall_path(drone)).await?, report::drone),
        Action::Recall {
            drone,
            charger,
            parcel,
            reason,
            ..
        } => {
            let request = RecallRequest {
                charger: charger.as_deref().map(charger_choice),
                parcel: parcel.map(ParcelChoice::from),
                reason: reason.clone(),
            };
            args.print(
                &api.send(Method::POST, &recall_path(drone), &request).await?,
                report::drone,
            )
        }
        Action::End {
            order,
            reason,
            delivered,
        } => {
            let status = if *delivered { Ending::Delivered } else { Ending::Failed };
            let (path, reason) = (format!("/deliveries/{}/end", encode_key(order)), reason.clone());
            let response = api.send(Method::POST, &path, &EndRequest { status, reason }).await?;
            args.print(&response, report::order)
        }
    }
}

impl Args {
    /// Prints a response, as it is or in words.
    fn print<T: DeserializeOwned>(&self, response: &impl Serialize, in_words: fn(&T) -> String) -> anyhow::Result<u8> {
        let response = serde_json::to_value(response)?;
        let text = if self.json {
            format!("{response}\n")
        } else {
            in_words(&T::deserialize(response)?)
        };
        screen::answer(&text)?;
        Ok(0)
    }

    fn print_service(&self, target: &Target, response: &Value) -> anyhow::Result<u8> {
        if target.all {
            self.print(response, report::fleet)
        } else {
            self.print(response, report::drone)
        }
    }
}

impl Target {
    fn path(&self) -> String {
        let of_drone = |id: &str| format!("/drones/{}/out-of-service", encode_key(id));
        self.drone.as_deref().map_or_else(|| FLEET.to_owned(), of_drone)
    }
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
