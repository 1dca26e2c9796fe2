//! `dronedispatch workflow`: checks, stores, starts and follows workflows.
//!
//! - `check`, `start`, `definitions`, `follow`, `control`: the subcommands, each with its arguments
//! - `source`: documents and inputs in files, and the places of their mistakes
//! - `progress`: the steps of a run as text
//! - `requests`: paths and retries

mod check;
mod control;
mod definitions;
mod follow;
mod progress;
mod requests;
mod source;
mod start;

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use service::Shutdown;
use service::auth::ClientArgs;
use service::visible::visible_in_line;

use self::requests::command;
use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::{API_V1, Gateway};
use crate::output::Output;
use crate::paths::name;
use crate::{ended, run, screen};

/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;
/// How long a response may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// For editors. It is built in, so that writing a workflow needs no server.
const SCHEMA: &str = include_str!("../../../../../docs/workflow.schema.json");

/// Check, store, start and watch workflows, and decide approvals
///
/// A workflow is a YAML or JSON document: docs/workflows/workflows.md. Exit codes: 0 done; 1 `check` has found errors,
/// or the workflow has failed or was cancelled; 2 an error; 130 Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(mut_arg("url", Connection::url_of(&Lookup::WORKFLOW)))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Print JSON
    #[arg(long, global = true, display_order = 100)]
    json: bool,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Validate documents; needs no server
    Check(check::Args),
    /// Print the JSON Schema of documents, for editors
    Schema,
    /// Start the workflow in a file or a stored definition, and watch it
    Start(start::Args),
    /// Show each step as it ends, until the workflow has ended
    Watch {
        /// The workflow
        #[arg(value_parser = name)]
        id: String,
    },
    #[command(flatten)]
    Follow(follow::Action),
    #[command(flatten)]
    Control(control::Action),
    #[command(flatten)]
    Definitions(definitions::Action),
}

/// What follows a subcommand.
enum Then {
    Exit(u8),
    Watch(Box<Gateway>, String),
}

/// Runs the tool.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| Box::pin(act_and_watch(args, shutdown))), 2)
}

async fn act_and_watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let (output, stop) = (Output { is_json: args.json }, shutdown.token());
    let Some(then) = stop.run_until_cancelled(act(args, output)).await else {
        screen::complain("interrupted; a request that was under way may have taken effect");
        return Ok(INTERRUPTED);
    };
    let (api, id) = match then? {
        Then::Exit(code) => return Ok(code),
        Then::Watch(api, id) => (api, id),
    };
    let watched = stop.run_until_cancelled(progress::watch(&api, output, &id)).await;
    watched.unwrap_or_else(|| {
        let again = command(&api, &["watch", &id]);
        screen::complain(&format!("it is still running; `{}` shows it again", visible_in_line(&again)));
        Ok(INTERRUPTED)
    })
}

async fn act(args: &Args, output: Output) -> anyhow::Result<Then> {
    let effect = match &args.action {
        Action::Control(action) => action.effect(),
        Action::Definitions(action) => action.effect(),
        Action::Check(_) | Action::Schema | Action::Start(_) | Action::Watch { .. } | Action::Follow(_) => {
            Effect::Harmless
        }
    };
    let api = async || {
        let api = args.connection.open(&Lookup::WORKFLOW, &args.client, None, effect).await?;
        anyhow::Ok(api.below(API_V1).with_timeout(RESPONSE_TIMEOUT))
    };
    Ok(Then::Exit(match &args.action {
        Action::Check(check) => check.run(output).await?,
        Action::Schema => screen::answer(SCHEMA).map(|()| 0)?,
        Action::Start(start) if start.dry_run => start.preview(&api().await?, output).await?,
        Action::Start(start) => {
            let api = api().await?;
            let id = start.run(&api, output).await?;
            if !start.detach {
                return Ok(Then::Watch(api.into(), id));
            }
            0
        }
        Action::Watch { id } => return Ok(Then::Watch(api().await?.into(), id.clone())),
        Action::Follow(action) => action.run(&api().await?, output).await.map(|()| 0)?,
        Action::Control(action) => action.run(&api().await?, output).await.map(|()| 0)?,
        Action::Definitions(action) => action.run(&api().await?, output).await.map(|()| 0)?,
    }))
}
