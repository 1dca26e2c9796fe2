//! `dronedispatch steps`: runs a scenario and prints its transcript, or grades submissions.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use scenario::{Catalog, Switch, Trace, VerdictKind};

use crate::files::{load, load_challenge};
use crate::grade::Grades;

/// The exit code of an error. 1 is that of a wrong history.
const FAILED: u8 = 2;

/// Step through the KV's protocol, message by message
///
/// Runs a lesson or your own scenario on three simulated nodes, and checks the responses. It needs no running system.
/// The exit code is 0 for a linearizable history or a solved challenge, 1 for a wrong history or an unsolved challenge, and 2 for
/// an error or no verdict. To write a scenario, start from
/// `dronedispatch steps write-back --script`; docs/learn/scenarios.md describes the language.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("input").args(["scenario", "grade"]))]
pub struct Args {
    /// A file, the name of a lesson or challenge, or - for standard input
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

    /// List the lessons, challenges and rules
    #[arg(long, exclusive = true)]
    list: bool,

    /// Grade a folder, such as an unpacked download from Moodle or Canvas, or one file, and print a CSV table
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["without", "json", "script"])]
    grade: Option<PathBuf>,

    /// With --grade, print one row for each student, with a total
    #[arg(long, requires = "grade", conflicts_with = "scenario")]
    totals: bool,

    /// Check against this challenge, a name or a file; --grade takes several, and by default all built-in ones
    #[arg(long, requires = "input", conflicts_with_all = ["without", "script"])]
    challenge: Vec<PathBuf>,
}

/// Runs the command.
pub fn main(args: &Args) -> ExitCode {
    exit_code(run(args, &mut io::stdout().lock()))
}

/// Prints an error, unless it only says that a reader such as `head` has closed the output.
pub fn exit_code(result: anyhow::Result<u8>) -> ExitCode {
    match result {
        Ok(code) => code.into(),
        Err(error) if error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::BrokenPipe) => ExitCode::SUCCESS,
        Err(error) => {
            drop(writeln!(io::stderr(), "error: {}", format!("{error:#}").replace(char::is_control, " ")));
            FAILED.into()
        }
    }
}

fn run(args: &Args, out: &mut dyn Write) -> anyhow::Result<u8> {
    let catalog = scenario::catalog();
    let mut challenges: Vec<scenario::Challenge> = Vec::new();
    for path in &args.challenge {
        let challenge = load_challenge(path, &catalog)?;
        if challenges.iter().any(|other| other.name == challenge.name) {
            bail!("--challenge {}: expected distinct names, found {} twice", path.display(), challenge.name);
        }
        challenges.push(challenge);
    }
    if let Some(folder) = &args.grade {
        let graded = if challenges.is_empty() { &catalog.challenges } else { &challenges };
        let grades = Grades::of(folder, graded).with_context(|| format!("--grade {}", folder.display()))?;
        if args.totals {
            grades.write_totals(out)?;
        } else {
            grades.write_solutions(out)?;
        }
        for warning in &grades.warnings {
            writeln!(io::stderr(), "warning: {warning}")?;
        }
        return Ok(0);
    }
    let Some(path) = &args.scenario else {
        list(&catalog, out)?;
        return Ok(0);
    };
    let name = || path.display().to_string();
    let script = load(path, &catalog).with_context(name)?;
    let trace = match challenges.as_slice() {
        [] => scenario::run(&script, args.without),
        [challenge] => scenario::attempt(challenge, &script),
        several => bail!("expected one --challenge for a scenario, found {}", several.len()),
    };
    let trace = trace.with_context(name)?;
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
    if let Some(error) = trace.stopped {
        return Err(error).with_context(name);
    }
    Ok(match (trace.challenge, trace.verdict.kind) {
        (Some(challenge), _) => u8::from(!challenge.solved),
        (None, VerdictKind::Linearizable) => 0,
        (None, VerdictKind::Violation) => 1,
        (None, VerdictKind::Undecided) => FAILED,
    })
}

fn list(catalog: &Catalog, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "Lessons (pass a name to run it):")?;
    for lesson in &catalog.lessons {
        writeln!(out, "  {:<17}{}", lesson.name, lesson.title.en)?;
    }
    writeln!(out, "\nChallenges (save NAME --script as a file, add your moves, and run it):")?;
    for challenge in &catalog.challenges {
        writeln!(out, "  {:<17}{}", challenge.name, challenge.title.en)?;
    }
    writeln!(out, "\nRules to remove, each with the lesson that then goes wrong:")?;
    for rule in catalog.rules {
        if let Some(lesson) = rule.lesson {
            writeln!(out, "  {:<36}{}", format!("{lesson} --without {}", rule.name), rule.title.en)?;
        }
    }
    Ok(())
}

fn list_rules_used(trace: &Trace, catalog: &Catalog, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out)?;
    for rule in catalog.rules {
        if trace.steps.iter().any(|step| step.rule == Some(rule.name)) {
            writeln!(out, "[{}] {}: `{}` in {}", rule.name, rule.title.en, rule.function, rule.file)?;
        }
    }
    Ok(())
}
