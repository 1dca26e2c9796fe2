//! `dronedispatch steps`: runs a scenario and prints its transcript.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use scenario::{Catalog, MAX_SCRIPT_BYTES, Switch, Trace, VerdictKind};

/// The exit code of an error. 1 is that of a wrong history.
const FAILED: u8 = 2;

/// Step through the KV's protocol, message by message
///
/// Runs a lesson or your own scenario on three simulated nodes, and checks the responses. It needs no running system.
/// The exit code is 0 for a linearizable history, 1 for a wrong one, and 2 for an error. To write a scenario, start from
/// `dronedispatch steps write-back --script`; docs/learn/scenarios.md describes the language.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A file, a lesson's name, or - for standard input; without it, lessons and rules are listed
    scenario: Option<PathBuf>,

    /// Remove this rule from the protocol
    #[arg(long, value_name = "RULE", requires = "scenario")]
    without: Option<Switch>,

    /// Print the trace as JSON
    #[arg(long, requires = "scenario")]
    json: bool,

    /// Print the script instead of running it
    #[arg(long, requires = "scenario", conflicts_with_all = ["without", "json"])]
    script: bool,
}

pub(crate) fn main(args: &Args) -> ExitCode {
    operator_tools::ended(run(args, &mut io::stdout().lock()), FAILED)
}

fn run(args: &Args, out: &mut dyn Write) -> anyhow::Result<u8> {
    let catalog = scenario::catalog();
    let Some(path) = &args.scenario else {
        list(&catalog, out)?;
        return Ok(0);
    };
    let name = || path.display().to_string();
    let script = load(path, &catalog).with_context(name)?;
    let trace = scenario::run(&script, args.without).with_context(name)?;
    if args.script {
        write!(out, "{script}")?;
        return Ok(0);
    }
    if args.json {
        writeln!(out, "{}", serde_json::to_string(&trace)?)?;
    } else {
        write!(out, "{trace}")?;
        list_rules_used(&trace, &catalog, out)?;
    }
    match (trace.stopped, trace.verdict.kind) {
        (Some(error), _) => Err(error).with_context(name),
        (None, VerdictKind::Linearizable) => Ok(0),
        (None, VerdictKind::Violation) => Ok(1),
        (None, VerdictKind::Undecided) => Ok(FAILED),
    }
}

/// A file takes precedence over a lesson of the same name.
fn load(path: &Path, catalog: &Catalog) -> anyhow::Result<String> {
    let bytes = match catalog.lessons.iter().find(|lesson| path == lesson.name) {
        Some(lesson) if !path.is_file() => return Ok(lesson.script.to_owned()),
        _ if path == "-" => text::read_all(io::stdin(), MAX_SCRIPT_BYTES)?,
        _ if path.try_exists()? => text::read_all(File::open(path)?, MAX_SCRIPT_BYTES)?,
        _ => bail!("no such file or lesson; `dronedispatch steps` lists the lessons"),
    };
    Ok(text::decode(&bytes, MAX_SCRIPT_BYTES)?.into_owned())
}

fn list(catalog: &Catalog, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "Lessons (dronedispatch steps LESSON):")?;
    for lesson in &catalog.lessons {
        writeln!(out, "  {:<17}{}", lesson.name, lesson.title.en)?;
    }
    writeln!(out, "\nRules to remove, each with the lesson that then goes wrong:")?;
    for rule in catalog.rules {
        if let Some(lesson) = rule.lesson {
            writeln!(
                out,
                "  {:<36}{}",
                format!("{lesson} --without {}", rule.name),
                rule.title.en
            )?;
        }
    }
    Ok(())
}

fn list_rules_used(trace: &Trace, catalog: &Catalog, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out)?;
    for rule in catalog.rules {
        if trace.steps.iter().any(|step| step.rule == Some(rule.name)) {
            writeln!(
                out,
                "[{}] {}: `{}` in {}",
                rule.name, rule.title.en, rule.function, rule.file
            )?;
        }
    }
    Ok(())
}
