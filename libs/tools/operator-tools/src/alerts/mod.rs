//! `dronedispatch alerts`: lists what is wrong, and acknowledges lost parcels.

pub(crate) mod summary;

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Arg, Subcommand};
use domain::alert::{Alert, AlertKind, AlertList, Severity};
use http_client::Method;
use kv_api::encode_key;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::auth::ClientArgs;

use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::Gateway;
use crate::secret::SecretSource;
use crate::{ended, run, screen};

/// Most alerts of one kind in a response.
const LIMIT_MAX: u16 = 1_000;
/// The arguments that only the list has.
const LIST_ARGUMENTS: [&str; 3] = ["kind", "ended", "limit"];

/// List active alerts, or acknowledge lost parcels
///
/// See docs/fleet/alerts.md. Exit codes: 0 done; 1 rejected, or no response; 2 wrong arguments.
#[derive(Debug, clap::Args)]
#[command(mut_args(global_unless_listing))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,

    #[command(flatten)]
    client: ClientArgs,

    /// Only alerts of this kind, such as parcel_lost
    #[arg(long, value_parser = kind, value_name = "KIND")]
    kind: Option<AlertKind>,

    /// List the alerts that ended in the last 30 days instead
    #[arg(long)]
    ended: bool,

    /// Maximum alerts of each kind, up to 1000
    #[arg(long, default_value = "20", value_parser = clap::value_parser!(u16).range(..=i64::from(LIMIT_MAX)), value_name = "N")]
    limit: u16,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    source: SecretSource,

    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Confirm that a lost parcel is being dealt with, which ends its alert
    #[command(visible_alias = "ack")]
    Acknowledge {
        /// The ids of the orders
        #[arg(required_unless_present = "all", value_name = "ID")]
        ids: Vec<String>,
        /// All lost parcels
        #[arg(long, conflicts_with = "ids")]
        all: bool,
    },
}

/// An alert as a row of the table.
#[derive(Serialize)]
struct Row<'a> {
    id: &'a str,
    kind: AlertKind,
    severity: Severity,
    began_at: Option<u64>,
    ended_at: Option<u64>,
    acknowledged_by: Option<&'a str>,
    message: &'a str,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    let done = run(|shutdown| async move { shutdown.token().run_until_cancelled(act(args)).await.unwrap_or(Ok(1)) });
    ended(done, 1)
}

async fn act(args: &Args) -> anyhow::Result<u8> {
    let effect = match args.action {
        None => Effect::Harmless,
        Some(Action::Acknowledge { .. }) => Effect::Destructive,
    };
    let api = args.connection.open(&Lookup::LB_OR_FILE, &args.client, Some(&args.source), effect).await?;
    match &args.action {
        None => list(&api, args).await?,
        Some(Action::Acknowledge { all: true, .. }) => acknowledge_all(&api, args.json).await?,
        Some(Action::Acknowledge { ids, .. }) => {
            for id in ids {
                acknowledge(&api, id, args.json).await?;
            }
        }
    }
    Ok(0)
}

async fn fetch(api: &Gateway, kind: Option<AlertKind>, limit: u16, has_ended: bool) -> anyhow::Result<AlertList> {
    let kind = kind.map(|kind| format!("&kind={}", kind.name())).unwrap_or_default();
    api.get(&format!("/alerts?limit={limit}&ended={has_ended}{kind}")).await
}

async fn list(api: &Gateway, args: &Args) -> anyhow::Result<()> {
    let list = fetch(api, args.kind, args.limit, args.ended).await?;
    if args.json {
        return Ok(screen::answer(&format!("{}\n", serde_json::to_string(&list)?))?);
    }
    if list.count == 0 {
        return Ok(screen::answer("no alerts\n")?);
    }
    screen::answer(&table(&list.items, args.ended)?)?;
    if list.items.len() < list.count {
        let (shown, count) = (list.items.len(), list.count);
        screen::complain(&format!("{shown} of {count} alerts are shown; --limit shows more"));
    }
    Ok(())
}

async fn acknowledge(api: &Gateway, id: &str, is_json: bool) -> anyhow::Result<()> {
    let path = format!("/alerts/{}/acknowledge", encode_key(id));
    let response = api.call(Method::POST, &path, &Value::Null).await?;
    if is_json {
        return Ok(screen::answer(&format!("{response}\n"))?);
    }
    let acknowledged = Alert::deserialize(response)?.acknowledged;
    let acknowledged = acknowledged.context("the response has no acknowledgement")?;
    let at = text::time::show(whole_sec(acknowledged.at).saturating_mul(1_000)).replace(".000", "");
    let (id, by) = (screen::name(id), screen::name(&acknowledged.by));
    Ok(screen::answer(&format!("{id} acknowledged by {by} at {at}\n"))?)
}

async fn acknowledge_all(api: &Gateway, is_json: bool) -> anyhow::Result<()> {
    loop {
        // Not filtered by kind, because during an outage of the KV an empty list would mean nothing.
        let list = fetch(api, None, LIMIT_MAX, false).await?;
        let outage = list.items.iter().find(|alert| alert.kind == AlertKind::KvUnavailable);
        outage.map_or(Ok(()), |outage| Err(anyhow::anyhow!("{}", outage.message)))?;
        let parcels = list.items.iter().filter(|alert| alert.kind == AlertKind::ParcelLost);
        for alert in parcels {
            acknowledge(api, &alert.id.0, is_json).await?;
        }
        if list.counts.get(&AlertKind::ParcelLost).is_none_or(|count| *count <= usize::from(LIMIT_MAX)) {
            return Ok(());
        }
    }
}

fn table(alerts: &[Alert], has_ended: bool) -> serde_json::Result<String> {
    let row = |alert: &Alert| {
        serde_json::to_value(Row {
            id: &alert.id.0,
            kind: alert.kind,
            severity: alert.kind.severity(),
            began_at: alert.since.map(whole_sec),
            ended_at: alert.ended_at.map(whole_sec),
            acknowledged_by: alert.acknowledged.as_ref().map(|acknowledged| acknowledged.by.as_str()),
            message: &alert.message,
        })
    };
    let columns: &[&str] = if has_ended {
        &["id", "kind", "began_at", "ended_at", "acknowledged_by", "severity", "message"]
    } else {
        &["id", "kind", "began_at", "severity", "message"]
    };
    let rows: Vec<Value> = alerts.iter().map(row).collect::<Result<_, _>>()?;
    Ok(screen::table(&rows, columns))
}

fn whole_sec(unix_sec: f64) -> u64 {
    std::time::Duration::try_from_secs_f64(unix_sec).map_or(0, |time| time.as_secs())
}

/// The address and the key may stand before or after `acknowledge`.
fn global_unless_listing(argument: Arg) -> Arg {
    let is_global = !LIST_ARGUMENTS.contains(&argument.get_id().as_str());
    argument.global(is_global)
}

/// Value parser: a kind.
fn kind(text: &str) -> Result<AlertKind, String> {
    let found = AlertKind::ALL.into_iter().find(|kind| kind.name() == text);
    found.ok_or_else(|| format!("one of {} is expected", AlertKind::ALL.map(AlertKind::name).join(", ")))
}
