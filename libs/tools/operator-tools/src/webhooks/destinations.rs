//! Lists, shows, adds, changes and deletes destinations, and rotates their secrets.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use distributor_api::destination::{DeletedDestination, DestinationWithSecret, Protocol};
use distributor_api::secret::{OLD_SECRET_VALID_SEC_MAX, Rotation};
use expr::Json;
use http_client::Method;
use service::secrets::Hidden;

use super::fields::{self, Body, Fields};
use super::lists::{Scope, destination_id, destinations};
use crate::connection::Effect;
use crate::gateway::Gateway;
use crate::output::{Column, OWNER, Output, details, inline, table};
use crate::paths::with_query;
use crate::screen;

const COLUMNS: [Column; 7] = [
    ("name", "/name"),
    ("status", "/status"),
    ("health", "/delivery_health/state"),
    ("backlog", "/delivery_health/backlog"),
    ("endpoint", "/endpoint"),
    ("failing_since", "/delivery_health/failing_since"),
    ("last_error", "/delivery_health/last_error"),
];

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// List the destinations, with their health
    List(Scope),
    /// Show a destination, with its secrets masked
    Show {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
        /// Its tenant, if that is not the key's (for staff of the tenant `default`)
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
    },
    /// Register a destination, and print its signing secret
    Add {
        /// Letters, digits, _ and -
        name: String,
        /// The same as --endpoint
        #[arg(conflicts_with = "endpoint", value_name = "URL")]
        address: Option<String>,
        #[command(flatten)]
        settings: Settings,
        #[command(flatten)]
        secret: SigningSecret,
    },
    /// Update a destination; other settings and its secrets are kept
    Change {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
        /// Rename it
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        settings: Settings,
    },
    /// Delete a destination; its pending messages fail
    Delete {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
    },
    /// Replace a destination's signing secret, and print the new one
    RotateSecret {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
        /// How long the old secret still signs; 0 ends it now
        #[arg(long, default_value = "24h", value_parser = overlap_sec, value_name = "TIME")]
        overlap: u32,
        #[command(flatten)]
        secret: SigningSecret,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Settings {
    /// Where messages go: a URL, or the address of another protocol
    #[arg(long, value_name = "ADDRESS")]
    endpoint: Option<String>,

    /// Comma-separated event types to receive; * is a wildcard, and "" selects none
    #[arg(long, value_delimiter = ',', value_name = "TYPES")]
    events: Option<Vec<String>>,

    /// Protocol; REST by default for a new destination. See docs/webhooks/channels.md
    #[arg(long, value_parser = protocol, value_name = "NAME")]
    protocol: Option<Protocol>,

    /// A header of its requests, "Name: value"; "Name:" removes it; repeatable
    #[arg(long, value_parser = header, value_name = "HEADER")]
    header: Vec<(String, Option<String>)>,

    /// With maintenance its messages wait, with inactive they fail, and with deprecated it gets no new ones
    #[arg(long, value_parser = ["active", "maintenance", "inactive", "deprecated"], value_name = "STATUS")]
    status: Option<String>,

    /// Your own note
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,

    /// With customer, the tenant's customers can manage the destination, and it receives no staff events
    #[arg(long, value_parser = ["customer", "staff"], value_name = "WHO")]
    creator: Option<String>,

    #[command(flatten)]
    fields: Fields,
}

impl Settings {
    async fn body(&self, stored: &Json) -> anyhow::Result<Body> {
        let mut body = self.fields.body(stored).await?;
        body.set_text("configuration.endpoint", self.endpoint.as_deref());
        body.set_text("protocol", self.protocol.map(Protocol::name));
        body.set_text("status", self.status.as_deref());
        body.set_text("description", self.description.as_deref());
        body.set_text("creator", self.creator.as_deref());
        if let Some(events) = &self.events {
            let events = events.iter().map(|event| event.trim()).filter(|event| !event.is_empty());
            body.set(["configuration", "events"], Json::Array(events.map(Json::from).collect()));
        }
        for (name, value) in &self.header {
            body.set(["configuration", "headers", name], value.clone().into());
        }
        Ok(body)
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct SigningSecret {
    /// A signing secret of your own, whsec_ and base64; by default a random one
    #[arg(long, conflicts_with = "signing_secret_file", value_name = "SECRET")]
    signing_secret: Option<Hidden>,

    /// A file with that secret, which `ps` does not show; - is standard input
    #[arg(long, value_name = "FILE")]
    signing_secret_file: Option<PathBuf>,
}

impl SigningSecret {
    async fn read(&self) -> anyhow::Result<Option<String>> {
        match &self.signing_secret_file {
            Some(file) => fields::read("--signing-secret-file", file).await.map(Some),
            None => Ok(self.signing_secret.clone().map(|secret| secret.0)),
        }
    }
}

impl Action {
    pub(super) fn effect(&self) -> Effect {
        match self {
            Self::List(_) | Self::Show { .. } | Self::Add { .. } => Effect::Harmless,
            Self::Change { .. } | Self::Delete { .. } | Self::RotateSecret { .. } => Effect::Destructive,
        }
    }

    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        match self {
            Self::List(scope) => list(api, output, scope).await,
            Self::Show { destination, tenant } => {
                let id = destination_id(api, destination, tenant.as_deref()).await?;
                let path = with_query(&format!("/destinations/{id}"), &[("tenant", tenant.as_deref())]);
                show(output, &api.get(&path).await?)
            }
            Self::Add { name, address, settings, secret } => {
                let mut body = settings.body(&Json::Null).await?;
                body.set_text("name", Some(name));
                body.set_text("configuration.endpoint", address.as_deref());
                body.set_text("secret", secret.read().await?.as_deref());
                add(api, output, body).await
            }
            Self::Change { destination, name, settings } => {
                let path = path_of(api, destination).await?;
                let mut body = settings.body(&api.get(&path).await?).await?;
                body.set_text("name", name.as_deref());
                show(output, &api.send(Method::PATCH, &path, &body.into_change()).await?)
            }
            Self::Delete { destination } => {
                let response: Json = api.delete(&path_of(api, destination).await?).await?;
                let deleted: DeletedDestination = response.deserialize_into()?;
                let failed = match deleted.failed_messages {
                    0 => String::new(),
                    count => format!("; waiting messages that have failed: {count}"),
                };
                output.print(&response, &format!("deleted {}{failed}", inline(&response["name"])))
            }
            Self::RotateSecret { destination, overlap, secret } => {
                let rotation = Json::from_serialize(&Rotation {
                    secret: secret.read().await?,
                    old_secret_valid_sec: Some(*overlap),
                })?;
                let path = format!("{}/rotate-secret", path_of(api, destination).await?);
                print_secret(output, &api.send(Method::POST, &path, &rotation).await?)
            }
        }
    }
}

pub(super) async fn list(api: &Gateway, output: Output, scope: &Scope) -> anyhow::Result<()> {
    let rows = destinations(api, scope).await?;
    let owner = if scope.is_given() { &OWNER[..] } else { &[] };
    let text = table("destinations", &rows, &[owner, &COLUMNS].concat());
    output.print(&Json::object([("destinations", rows.into())]), &text)
}

pub(super) async fn path_of(api: &Gateway, destination: &str) -> anyhow::Result<String> {
    let id = destination_id(api, destination, None).await?;
    Ok(format!("/destinations/{id}"))
}

fn show(output: Output, destination: &Json) -> anyhow::Result<()> {
    let first = ["name", "destination_id", "status", "delivery_health", "protocol", "configuration"];
    // `configuration` has the first two as well, and warnings have gone to standard error.
    let omitted = ["endpoint", "events", "warnings"];
    output.print(destination, &details(destination, &first, &omitted))
}

async fn add(api: &Gateway, output: Output, mut body: Body) -> anyhow::Result<()> {
    if !body.has("protocol") {
        body.set_text("protocol", Some(Protocol::default().name()));
    }
    if !body.has("configuration") {
        // The error then names the endpoint.
        body.set(["configuration", "endpoint"], Json::Null);
    }
    let body = body.into_json();
    let registered: Json = api.send(Method::POST, "/destinations/register", &body).await?;
    if body["configuration"]["events"].is_null() {
        screen::complain("warning: without --events, it receives only the messages that name it");
    }
    print_secret(output, &registered)
}

/// Prints the secret alone on standard output, so that a script can keep it.
fn print_secret(output: Output, response: &Json) -> anyhow::Result<()> {
    let DestinationWithSecret { name, secret, .. } = response.deserialize_into()?;
    screen::complain(&format!("the signing secret of {name:?}: save it now, it is not shown again"));
    output.print(response, &secret)
}

/// Value parser: a protocol, in any case.
fn protocol(text: &str) -> Result<Protocol, String> {
    Protocol::from_name(&text.to_ascii_uppercase()).ok_or_else(|| {
        let names: Vec<_> = Protocol::ALL.iter().map(|protocol| protocol.name()).collect();
        format!("one of {} is expected", names.join(", "))
    })
}

/// Value parser: a header, as curl takes it.
fn header(text: &str) -> Result<(String, Option<String>), &'static str> {
    let (name, value) = text.split_once(':').ok_or("\"Name: value\" is expected")?;
    let value = Some(value.trim().to_owned()).filter(|value| !value.is_empty());
    Ok((name.trim().to_owned(), value))
}

/// Value parser: the time for which an old secret still signs.
fn overlap_sec(text: &str) -> Result<u32, String> {
    let time = text::duration::duration_ms(text).ok().and_then(|ms| Duration::try_from_secs_f64(ms / 1e3).ok());
    let sec = time.and_then(|time| u32::try_from(time.as_secs()).ok());
    sec.filter(|sec| *sec <= OLD_SECRET_VALID_SEC_MAX).ok_or_else(|| {
        let days = OLD_SECRET_VALID_SEC_MAX / 86_400;
        format!("a time such as 0, 30m or 12h, up to {days}d, is expected")
    })
}
