//! `dronedispatch kv explain KEY`: shows which nodes store a key, the version on each node, and pending hints.
//!
//! The data comes from kvfront's `/explain/{key}`, which changes nothing. A quorum read follows, and repairs stale copies like any other
//! read. `--copies-only` leaves it out.

use std::fmt::Write as _;

use anyhow::ensure;
use clap::Args as ClapArgs;
use http_client::Credentials;
use kv_api::{check_key, encode_key};
use kv_client::{Kv, KvError, RawValue};
use serde::{Deserialize, Serialize};

use crate::gateway::Gateway;
use crate::screen;

/// The settings of `kv explain`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The key
    pub key: String,
    /// Show each copy with its value, and skip the quorum read, which repairs stale copies. Exits with 1 if it finds no
    /// copy, or the newest is deleted
    #[arg(long)]
    copies_only: bool,
}

/// The value that a quorum returns for a key, and the versions on its nodes.
#[derive(Serialize)]
pub(super) struct Explanation {
    #[serde(flatten)]
    journey: KvfrontAnswer,
    #[serde(flatten)]
    read: Option<QuorumRead>,
}

/// The result of the quorum read.
#[derive(Serialize)]
struct QuorumRead {
    quorum_version: Option<String>,
    value: Option<Box<RawValue>>,
    quorum_error: Option<String>,
}

/// The answer of kvfront's `/explain/{key}`.
#[derive(Deserialize, Serialize)]
struct KvfrontAnswer {
    key: String,
    partition: usize,
    epoch: String,
    nodes: Vec<Copy>,
}

/// The copy on one node.
#[derive(Deserialize, Serialize)]
struct Copy {
    name: String,
    url: String,
    role: String,
    state: String,
    has: String,
    version: Option<String>,
    written_at: Option<f64>,
    deleted: bool,
    value_bytes: Option<usize>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    value: Option<Box<RawValue>>,
    hint_for: Option<String>,
    error: Option<String>,
}

/// Keeps a stored `null` apart from a missing value.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

pub(super) async fn main(
    kv: &Kv,
    urls: &str,
    credentials: &Credentials,
    args: &Args,
    json: bool,
) -> anyhow::Result<u8> {
    let explained = explain(kv, urls, credentials, args).await?;
    let text = if json { format!("{}\n", serde_json::to_string(&explained)?) } else { explained.text() };
    screen::answer(&text)?;
    Ok(u8::from(!explained.is_found()))
}

/// Asks the first kvfront that answers.
pub(super) async fn explain(
    kv: &Kv,
    urls: &str,
    credentials: &Credentials,
    args: &Args,
) -> anyhow::Result<Explanation> {
    check_key(&args.key).map_err(KvError::from)?;
    let query = if args.copies_only { "?values=true" } else { "" };
    let path = format!("/explain/{}{query}", encode_key(&args.key));
    let mut asked = Err(anyhow::anyhow!("no kvfront is named"));
    for url in urls.split(',').map(|url| url.trim().trim_end_matches('/')) {
        asked = match Gateway::new(url, credentials) {
            Ok(front) => front.get::<KvfrontAnswer>(&path).await,
            Err(error) => Err(error),
        };
        if asked.is_ok() {
            break;
        }
    }
    let journey = asked?;
    ensure!(journey.key == args.key, "kvfront returned another key, {:?}", journey.key);
    if args.copies_only {
        return Ok(Explanation { journey, read: None });
    }
    // The command is also useful when no quorum answers, so this is not an error.
    let (found, quorum_error) = match kv.get::<Box<RawValue>>(&args.key).await {
        Ok(found) => (found, None),
        Err(error) => (None, Some(error.to_string())),
    };
    let (quorum_version, value) = found.map(|found| (found.version.0, found.value)).unzip();
    Ok(Explanation { journey, read: Some(QuorumRead { quorum_version, value, quorum_error }) })
}

impl Explanation {
    fn is_found(&self) -> bool {
        match &self.read {
            Some(read) => read.quorum_version.is_some(),
            None => self.journey.nodes.iter().any(|copy| copy.has == "newest" && !copy.deleted),
        }
    }

    pub(super) fn text(&self) -> String {
        let journey = &self.journey;
        let mut text = format!(
            "key {}: partition {} of the ring {}\n",
            screen::name(&journey.key),
            journey.partition,
            journey.epoch
        );
        // Writing to a String cannot fail.
        if let Some(read) = &self.read {
            let _ = match (&read.value, &read.quorum_version, &read.quorum_error) {
                (Some(value), Some(version), _) => writeln!(text, "a quorum says: {} (version {version})", value.get()),
                (_, _, Some(error)) => writeln!(text, "no quorum: {error}"),
                _ => writeln!(text, "a quorum says: there is no such key"),
            };
        }
        let _ = writeln!(text, "{:<14} {:<6} {:<10} {:<8} version", "node", "role", "state", "has");
        for copy in &journey.nodes {
            let _ = write!(
                text,
                "{:<14} {:<6} {:<10} {:<8} {}",
                copy.name,
                copy.role,
                copy.state,
                copy.has,
                copy.version.as_deref().unwrap_or("-")
            );
            if let Some(value) = &copy.value {
                let _ = write!(text, " = {}", value.get());
            }
            if copy.deleted {
                text.push_str(", deleted");
            }
            if let Some(home) = &copy.hint_for {
                let _ = write!(text, ", a hint for {home}");
            }
            if let Some(error) = &copy.error {
                let _ = write!(text, "  {error}");
            }
            text.push('\n');
        }
        text
    }
}
