//! `dronedispatch webhooks`: the distributor's destinations, messages, rules and subscriptions.
//!
//! - `destinations`, `messages`, `stored` (rules and subscriptions): the subcommands, each with its arguments
//! - `lists`: paging, and destinations by name
//! - `fields`: the flags that build a request's body; `assignment`: the paths of `--set`

mod assignment;
mod destinations;
mod fields;
mod lists;
mod messages;
mod stored;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, Subcommand};
use service::auth::ClientArgs;
use service::settings::exit_with;

use self::lists::Scope;
use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::API_V1;
use crate::output::Output;
use crate::secret::SecretSource;
use crate::{ended, run};

/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;
/// How long a response may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How a destination's signing secret begins.
const SIGNING_SECRET_PREFIX: &str = "whsec_";

/// Manage webhook destinations, rules and subscriptions, and see what was sent
///
/// Without a command it lists the destinations. See docs/webhooks/webhooks.md. Exit codes: 0 done; 1 rejected, no response, or a failed test;
/// 2 wrong arguments; 130 Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(mut_args(global_unless_listing))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,

    #[command(flatten)]
    client: ClientArgs,

    /// Print JSON
    #[arg(long, display_order = 100)]
    json: bool,

    #[command(flatten)]
    scope: Scope,

    #[command(flatten)]
    source: SecretSource,

    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(flatten)]
    Destination(Box<destinations::Action>),
    #[command(flatten)]
    Message(messages::Action),
    /// List, show, add, change or delete rules
    #[command(alias = "rule")]
    Rules(stored::Args),
    /// List, show, add, change or delete subscriptions to reports
    #[command(alias = "subscription")]
    Subscriptions(stored::Args),
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    if args.action.is_some() {
        args.scope.reject_before_command();
    }
    if args.source.starts_with(SIGNING_SECRET_PREFIX) {
        exit_with("SECRET (--secret) is the installation's secret; give a destination's in --signing-secret");
    }
    let done = run(|shutdown| async move {
        let done = shutdown.token().run_until_cancelled(Box::pin(act(args))).await;
        done.unwrap_or(Ok(INTERRUPTED))
    });
    ended(done, 1)
}

async fn act(args: &Args) -> anyhow::Result<u8> {
    let effect = match &args.action {
        None => Effect::Harmless,
        Some(Action::Destination(action)) => action.effect(),
        Some(Action::Message(action)) => action.effect(),
        Some(Action::Rules(args) | Action::Subscriptions(args)) => args.effect(),
    };
    let api = args.connection.open(&Lookup::LB_OR_FILE, &args.client, Some(&args.source), effect).await?;
    let api = &api.below(API_V1).with_timeout(RESPONSE_TIMEOUT).printing_warnings();
    let output = Output { is_json: args.json };
    match &args.action {
        None => destinations::list(api, output, &args.scope).await?,
        Some(Action::Destination(action)) => action.run(api, output).await?,
        Some(Action::Message(action)) => action.run(api, output).await?,
        Some(Action::Rules(args)) => args.run(&stored::RULES, api, output).await?,
        Some(Action::Subscriptions(args)) => args.run(&stored::SUBSCRIPTIONS, api, output).await?,
    }
    Ok(0)
}

/// The address and the key may stand before or after a command.
fn global_unless_listing(argument: Arg) -> Arg {
    let is_global = !["all_tenants", "tenant"].contains(&argument.get_id().as_str());
    argument.global(is_global)
}
