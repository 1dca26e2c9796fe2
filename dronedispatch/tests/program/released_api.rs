//! Code that was written against a release still compiles.

use std::process::ExitCode;
use std::sync::Arc;

use dronedispatch::chaos::control::Control;
use dronedispatch::cli::Command;
use operator_tools::{backup, doctor, fleet, workflow};
use service::Shutdown;
use service::auth::ClientArgs;

#[test]
fn arguments_keep_their_types() {
    let _: [fn(Box<backup::Args>) -> Command; 2] = [Command::Backup, Command::Restore];
    let _: [fn(&backup::Args) -> ExitCode; 2] = [backup::backup, backup::restore];
    let _: fn(doctor::Args) -> String = |args| args.host;
    let _: fn(fleet::Args) -> ClientArgs = |args| args.client;
    let _: fn(workflow::Args) -> ClientArgs = |args| args.client;
}

#[test]
fn the_chaos_control_takes_a_list_of_switches() {
    let _: fn(Control) = |control| drop(control.serve(Arc::new(Vec::new()), Shutdown::new()));
}
