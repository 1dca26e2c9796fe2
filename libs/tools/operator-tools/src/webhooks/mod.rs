//! `dronedispatch webhooks`: the distributor's destinations, messages, rules and subscriptions.
//!
//! - `destinations`, `messages`, `stored` (rules and subscriptions): the subcommands, each with its arguments
//! - `api`: requests and their errors
//! - `fields`: the flags that build a request's body

mod api;
mod destinations;
mod fields;
mod messages;
mod stored;

use std::process::ExitCode;

use clap::{Arg, Subcommand};
use service::auth::ClientArgs;
use service::settings::exit_with;

use self::api::{Api, Scope};
use crate::keys::SecretSource;
use crate::output::Output;
use crate::ports::{self, PortBase};
use crate::{ended, run};

/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;
/// How a destination's signing secret begins.
const SIGNING_SECRET_PREFIX: &str = "whsec_";

/// Manage webhook destinations, rules and subscriptions, and see what was sent
///
/// Without a command it lists the destinations. See docs/webhooks.md. Exit codes: 0 done; 1 rejected, no response, or a failed test;
/// 2 wrong arguments; 130 Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(mut_args(global_unless_listing))]
pub struct Args {
    /// lb or the distributor; by default lb on this machine
    #[arg(
        long,
        env = "LB_URL",
        value_name = "URL",
        hide_env_values = true,
        display_order = 100
    )]
    url: Option<String>,

    #[command(flatten)]
    port_base: PortBase,

    /// Print JSON
    #[arg(long, display_order = 100)]
    json: bool,

    #[command(flatten)]
    scope: Scope,

    #[command(flatten)]
    source: SecretSource,

    #[command(flatten)]
    client: ClientArgs,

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
#[must_use]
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
    let url = args.port_base.url(args.url.as_deref(), ports::LB)?;
    let mut credentials = args.client.credentials()?;
    args.source.authorize_if_closed(&url, &mut credentials)?;
    let (api, output) = (&Api::new(&url, &credentials)?, Output { is_json: args.json });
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
