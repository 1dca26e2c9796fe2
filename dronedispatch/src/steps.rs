//! `dronedispatch steps`. It has a crate of its own, which `cargo steps` builds alone.

use std::process::ExitCode;

// This type is released. It is no re-export, because cargo-semver-checks cannot follow one into another crate.
#[expect(missing_docs, reason = "clap would show a doc comment instead of the command's help")]
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(flatten)]
    command: ::steps::Args,
}

pub(crate) fn main(args: &Args) -> ExitCode {
    ::steps::main(&args.command)
}
