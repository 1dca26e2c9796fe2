//! `dronedispatch audit`: prints the audit log.

use std::process::ExitCode;

use http_client::Method;
use serde_json::{Value, json};
use service::settings::at_least_one;

use crate::connection::Effect;
use crate::keys::AdminArgs;
use crate::{ended, run, screen};

/// Most entries of one answer of `GET /audit`.
const PAGE: usize = 1_000;

/// Show the audit log of logins, keys, changes and denied requests, newest last
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Number of recent entries to show
    #[arg(long, default_value = "100", value_parser = at_least_one, value_name = "N")]
    limit: usize,

    #[command(flatten)]
    admin: AdminArgs,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| async move { shutdown.token().run_until_cancelled(show(args)).await.unwrap_or(Ok(1)) }), 1)
}

async fn show(args: &Args) -> anyhow::Result<u8> {
    let api = args.admin.connect(Effect::Harmless).await?;
    let (mut entries, mut after) = (Vec::new(), Some(String::new()));
    while let Some(query) = after.filter(|_| entries.len() < args.limit) {
        let path = format!("/audit?limit={}{query}", PAGE.min(args.limit - entries.len()));
        let mut page = api.call(Method::GET, &path, &Value::Null).await?;
        entries.append(&mut serde_json::from_value(page["items"].take())?);
        after = page["next"].as_str().map(|next| format!("&after={}", kv_api::encode_key(next)));
    }
    entries.reverse();
    args.admin.print(&json!(entries), &screen::table(&entries, &["at", "event", "who", "from", "status", "what"]))
}
