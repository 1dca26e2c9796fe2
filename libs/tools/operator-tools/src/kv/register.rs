//! `dronedispatch kv register KEY VALUE -- CMD`: keeps a key in the KV while a command runs.
//!
//! An outage does not end the command: the key may expire, and is registered again afterwards. Only another writer's value
//! in the key is a loss.

use std::time::Duration;

use clap::Args as ClapArgs;
use kv_client::{Kv, KvError, RawValue, Refreshed, Registration};
use serde_json::json;
use service::Shutdown;
use service::settings::{non_negative_sec, positive_sec};
use text::shorten;

use super::supervisor::{self, Format, Lease, MisplacedCommand, OnLost, Policy, Renewal, TAKEN, Terms};
use super::waiting::{self, Attempt};
use super::{INTERRUPTED, NewValue};
use crate::screen;

/// By default the wait is this much longer than the time to live, so that the key of a crashed predecessor has expired.
const WAIT_MARGIN_SEC: f64 = 1.0;
/// How much of another writer's value a message repeats, in characters.
const SHOWN: usize = 100;

/// The settings of `kv register`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// The key
    pub key: String,
    /// What is written
    #[command(flatten)]
    pub new: NewValue,
    /// Time to live: the key stays up to this long after this process dies, seconds
    #[arg(long, default_value = "15", value_parser = positive_sec, value_name = "SEC")]
    pub ttl: f64,
    /// Seconds to wait if the key exists; by default --ttl plus one
    #[arg(long, value_parser = non_negative_sec, value_name = "SEC")]
    pub wait: Option<f64>,
    /// What to do if another writer takes the key while the command runs
    #[arg(long, value_enum, default_value = "kill")]
    pub on_lost: OnLost,
    #[command(flatten)]
    misplaced: MisplacedCommand,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    pub command: Vec<String>,
}

pub(super) async fn main(kv: &Kv, args: &Args, format: Format<'_>, shutdown: &Shutdown) -> anyhow::Result<u8> {
    let terms = Terms {
        label: format!("key {:?}", args.key),
        ttl: supervisor::ttl(args.ttl)?,
        policy: Policy::OnLost(args.on_lost),
        renewal_timeout: None,
        command: &args.command,
        format,
        shutdown,
    };
    let mut registration = kv.registration(&args.key, &args.new.json()?, terms.ttl)?;
    let (label, wait_sec) = (&terms.label, args.wait.unwrap_or(args.ttl + WAIT_MARGIN_SEC));
    let mut occupant = None;
    let attempt = async |_| {
        let Refreshed::Taken { current } = registration.refresh().await? else {
            return Ok(Attempt::Granted(()));
        };
        if occupant.is_none() && wait_sec > 0.0 {
            screen::complain(&format!("{label}: {}; waiting up to {wait_sec} s", taken(&current)));
        }
        occupant = Some(current);
        Ok(Attempt::Taken)
    };
    let granted = waiting::until_granted(label, Some(wait_sec), shutdown, attempt).await;
    if granted == Ok(Some(())) {
        return supervisor::run(registration, &terms, &[], json!({"key": args.key, "registered": true})).await;
    }
    // An attempt with unknown outcome may have written the key. If this fails, it expires.
    let _ = registration.remove().await;
    granted?;
    let Some(current) = occupant.filter(|_| !shutdown.is_stopping()) else {
        return Ok(INTERRUPTED);
    };
    terms.print_result(&json!({"key": args.key, "registered": false}));
    screen::complain(&format!("{label}: it is not registered: {}", taken(&current)));
    Ok(TAKEN)
}

fn taken(current: &RawValue) -> String {
    let shown = shorten::to_chars(current.get(), SHOWN);
    format!("another writer has set it to {shown}")
}

impl Lease for Registration {
    fn remaining(&self) -> Option<Duration> {
        None
    }

    async fn renew(&mut self, terms: &Terms<'_>) -> Result<Renewal, KvError> {
        match self.refresh().await? {
            Refreshed::Taken { current } => return Ok(Renewal::Lost(taken(&current))),
            Refreshed::Created => screen::complain(&format!("{}: it was gone, and is registered again", terms.label)),
            Refreshed::Renewed => {}
        }
        Ok(Renewal::Kept)
    }

    async fn end(self) -> Result<(), KvError> {
        self.remove().await
    }
}
