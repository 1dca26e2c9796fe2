//! The program `simulate-kv`: runs simulated clusters of registers from seeds, and checks the responses that their clients got.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::Parser;
use simulator::{
    Catalogued, Counts, Effort, Kind, LETTERS, Limits, MUTANTS, Nemeses, Runner, Spec, Sweep, TABLE_HEAD, Wrong,
};
use simulator::{explain, measure, repin, write_svg};

/// Simulate KV clusters under random faults, and check that their histories are linearizable
///
/// A world is one cluster of nodes, coordinators and clients. It runs in one thread, and the same seed always gives the same run.
#[derive(Debug, Parser)]
#[command(name = "simulate-kv", version)]
struct Options {
    /// List the kinds of worlds, the faults (nemeses) and the mutants.
    #[arg(long)]
    list: bool,
    /// Number of worlds to run in parallel; by default one per core.
    #[arg(long)]
    jobs: Option<usize>,
    /// Directory for diagrams of failed histories.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    out: PathBuf,
    /// First seed; by default derived from the clock.
    #[arg(long, help_heading = "Worlds")]
    seed: Option<u64>,
    /// Run only this kind of world (see --list).
    #[arg(long, value_parser = kind, help_heading = "Worlds")]
    kind: Option<&'static Kind>,
    /// Run only the kinds whose ring changes.
    #[arg(long, conflicts_with = "kind", help_heading = "Worlds")]
    ring_changes: bool,
    /// Faults to inject, as letters (see --list); by default chosen by the seed.
    #[arg(long, value_parser = Nemeses::parse, help_heading = "Worlds")]
    nemesis: Option<Nemeses>,
    /// Number of seeds per kind; by default 1,000, or unlimited with --sec or --operations.
    #[arg(long, help_heading = "When to stop")]
    seeds: Option<u64>,
    /// Stop after this many seconds.
    #[arg(long, help_heading = "When to stop")]
    sec: Option<u64>,
    /// Stop after this many operations.
    #[arg(long, help_heading = "When to stop")]
    operations: Option<u64>,
    /// Continue after failures, and count them.
    #[arg(long, help_heading = "When to stop")]
    keep_going: bool,
    /// Inject this deliberate bug (see --list).
    #[arg(long, value_parser = Wrong::named, help_heading = "Mutation testing")]
    mutant: Option<Wrong>,
    /// Measure how quickly each mutant (or only --mutant) is detected, in --seeds searches of up to --operations each.
    #[arg(long, help_heading = "Mutation testing")]
    mutants: bool,
    /// Update libs/kv-proof/simulator/pins.txt after a protocol change; run it from the repository root.
    #[arg(long, help_heading = "Mutation testing")]
    repin: bool,
    /// Print every event.
    #[arg(long, help_heading = "Replay (with --kind and --seed)")]
    trace: bool,
    /// Maximum number of clients.
    #[arg(long, default_value_t = u32::MAX, hide_default_value = true, help_heading = "Replay (with --kind and --seed)")]
    clients: u32,
    /// Maximum number of steps per client.
    #[arg(long, default_value_t = u32::MAX, hide_default_value = true, help_heading = "Replay (with --kind and --seed)")]
    calls: u32,
    /// Maximum number of faults.
    #[arg(long, default_value_t = u32::MAX, hide_default_value = true, help_heading = "Replay (with --kind and --seed)")]
    faults: u32,
}

/// Seeds of each kind.
const DEFAULT_SEEDS: u64 = 1_000;

#[derive(Debug, thiserror::Error)]
#[error("unknown kind of world {name:?}; see --list")]
struct UnknownKind {
    name: String,
}

fn kind(name: &str) -> Result<&'static Kind, UnknownKind> {
    Kind::named(name).ok_or_else(|| UnknownKind { name: name.to_owned() })
}

fn main() -> ExitCode {
    let options = Options::parse();
    if options.list {
        print_line(&list());
        return ExitCode::SUCCESS;
    }
    let limits = Limits { clients: options.clients, calls: options.calls, faults: options.faults };
    if let (Some(kind), Some(seed), true) = (options.kind, options.seed, options.trace || limits != Limits::NONE) {
        return run_one(
            &options,
            &Spec { kind, seed, nemeses: options.nemesis, limits, wrong: options.mutant, traced: options.trace },
        );
    }
    let seed = options.seed.unwrap_or_else(seed_from_clock);
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    if options.repin {
        return write_pins(&options, cores);
    }
    if options.mutants {
        return measure_mutants(&options, seed, cores);
    }
    let is_ended_otherwise = options.sec.is_some() || options.operations.is_some();
    let default_seeds = if is_ended_otherwise { u64::MAX } else { DEFAULT_SEEDS };
    let mut kinds = options.kind.map_or_else(Kind::all, |kind| vec![kind]);
    kinds.retain(|kind| kind.changes.is_some() || !options.ring_changes);
    let sweep = Sweep {
        seeds: options.seeds.unwrap_or(default_seeds),
        operations: options.operations.unwrap_or(u64::MAX),
        time: options.sec.map_or(Duration::MAX, Duration::from_secs),
        failures: if options.keep_going { usize::MAX } else { 1 },
        jobs: options.jobs.unwrap_or(cores).max(1),
        nemeses: options.nemesis,
        wrong: options.mutant,
        ..Sweep::new(kinds, seed)
    };
    // A panic counts as a failure of its world and is reported with it.
    std::panic::set_hook(Box::new(|_| {}));
    let swept = sweep.run();
    print_line(&format!("seeds from {seed}: {}", summary(&swept.counts, swept.took, sweep.jobs)));
    if let Some((spec, failure)) = swept.failures.first() {
        report_failure(&options, spec, failure);
    }
    for (spec, failure) in swept.failures.iter().skip(1) {
        let text = failure.to_string();
        let reason = text.lines().next().unwrap_or_default();
        print_line(&format!("{} {}: {reason}", spec.kind.name, spec.seed));
    }
    if swept.failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        print_line(&format!("{} worlds failed", swept.failures.len()));
        ExitCode::FAILURE
    }
}

fn run_one(options: &Options, spec: &Spec) -> ExitCode {
    let mut runner = Runner::new();
    let result = runner.run(spec);
    print_line(runner.trace());
    match result {
        Ok(counts) => {
            print_line(&format!("passed: {counts:?}"));
            ExitCode::SUCCESS
        }
        Err(failed) => {
            report_failure(options, spec, &failed.0);
            ExitCode::FAILURE
        }
    }
}

fn report_failure(options: &Options, spec: &Spec, failure: &simulator::Failure) {
    let report = explain(spec, failure);
    print_line(&report.text);
    match write_svg(&report, spec, &options.out) {
        Ok(Some(path)) => print_line(&format!("drawn in {}", path.display())),
        Ok(None) => {}
        Err(error) => print_line(&format!("no drawing: {}: {error}", options.out.display())),
    }
}

#[expect(clippy::cast_precision_loss, reason = "for people")]
fn summary(counts: &Counts, took: Duration, jobs: usize) -> String {
    let percent = |part: u64| 100.0 * part as f64 / (counts.operations as f64).max(1.0);
    let rate = counts.operations as f64 / took.as_secs_f64();
    let changes = match (counts.ring.completed, counts.ring.abandoned.iter().sum::<u64>()) {
        (0, 0) => String::new(),
        (completed, abandoned) => format!("{completed} ring changes completed and {abandoned} abandoned, "),
    };
    format!(
        "{} worlds, {} operations ({:.1} % unknown, {:.1} % unavailable), {changes}{} faults in {:.1} s: {:.0} operations/s, {:.0} per core",
        counts.worlds,
        counts.operations,
        percent(counts.unknown),
        percent(counts.unavailable),
        counts.faults,
        took.as_secs_f64(),
        rate,
        rate / jobs as f64,
    )
}

/// Rounds and operations for measuring mutants, if the options do not say otherwise.
const MEASURE_ROUNDS: u64 = 5;
const MEASURE_OPERATIONS: u64 = 50_000_000;

fn measure_mutants(options: &Options, seed: u64, cores: usize) -> ExitCode {
    std::panic::set_hook(Box::new(|_| {}));
    let effort = Effort {
        rounds: options.seeds.unwrap_or(MEASURE_ROUNDS),
        operations: options.operations.unwrap_or(MEASURE_OPERATIONS),
        seed,
        jobs: options.jobs.unwrap_or(cores).max(1),
    };
    print_line(&format!("seed {seed}\n\n{TABLE_HEAD}"));
    let mut all_found = true;
    let is_selected = |mutant: &&Catalogued| options.mutant.is_none_or(|wrong| wrong == mutant.wrong);
    for mutant in MUTANTS.iter().filter(is_selected) {
        let measured = measure(mutant, &effort);
        all_found &= measured.found.iter().all(Option::is_some);
        print_line(&measured.row());
    }
    if all_found { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Operations to run while searching for a world that reveals a mutant, if the options do not say otherwise.
const REPIN_OPERATIONS: u64 = 2_000_000;
const PINS_FILE: &str = "libs/kv-proof/simulator/pins.txt";

fn write_pins(options: &Options, cores: usize) -> ExitCode {
    std::panic::set_hook(Box::new(|_| {}));
    let jobs = options.jobs.unwrap_or(cores).max(1);
    let (text, missing) = repin(options.operations.unwrap_or(REPIN_OPERATIONS), jobs);
    if let Err(error) = std::fs::write(PINS_FILE, text) {
        print_line(&format!("{PINS_FILE}: {error}"));
        return ExitCode::FAILURE;
    }
    let names: Vec<String> = missing.iter().map(ToString::to_string).collect();
    print_line(&format!("{PINS_FILE} is written; no world was found for: {}", names.join(", ")));
    ExitCode::SUCCESS
}

/// Prints a line. A closed pipe, as with `| head`, is no error: the exit code has the result.
fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

fn seed_from_clock() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // A run uses consecutive seeds from here, so runs that start at different times need first seeds that are far apart.
    since.as_secs() % 1_000_000_000 * 1_000_000_000
}

fn list() -> String {
    let kinds = Kind::all().into_iter().map(|kind| format!("  {:<18}{}", kind.name, kind.about));
    let letters = LETTERS.iter().map(|(letter, about)| format!("  {letter}  {about}"));
    let mutants = Wrong::all().map(|wrong| format!("  {wrong}"));
    let lines = ["kinds of worlds:".to_owned()]
        .into_iter()
        .chain(kinds)
        .chain(["nemeses:".to_owned()])
        .chain(letters)
        .chain(["mutants:".to_owned()])
        .chain(mutants);
    lines.collect::<Vec<_>>().join("\n")
}
