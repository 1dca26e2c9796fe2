//! `dronedispatch simulate`: dispatch policies side by side on the same orders.
//!
//! The worlds are those of the crate `dispatch-sim`, the policies and bounds those of `dispatch-policies`. This crate adds the command around them:
//!
//! | module | |
//! |---|---|
//! | `args` | the settings |
//! | `input` | orders from files |
//! | `origins` | depots as the origins of random orders |
//! | `scenario`, `routes` | the world that the settings and a seed make, with its no-fly zones |
//! | `benchmark` | the files of Li and Lim |
//! | `report`, [`files`], [`svg`] | results as a table, as JSON and CSV, and as a picture |
//! | `progress` | the bar on standard error, if that is a terminal |

mod args;
mod benchmark;
pub mod files;
mod input;
mod origins;
mod progress;
mod report;
mod routes;
mod scenario;
pub mod svg;

use std::fs;
use std::io::Write as _;
use std::num::NonZero;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context, bail};
use dispatch_sim::pdptw::Instance;
use dispatch_sim::{Bounds, Greedy, Matching, MatchingSettings, Optimal, OptimalSettings, Policy, world};

pub use self::args::{Args, Battery, Classes, Orders, PolicyChoice};
pub(crate) use self::origins::Origins;
pub(crate) use self::report::summaries;
pub(crate) use self::report::table;
pub use self::report::{Outcome, Run};
pub(crate) use self::scenario::Scenario;

use self::input::FileOrders;
use self::progress::Bar;
use self::scenario::OrderSource;

/// A thread reports its progress after this many deliveries.
const TELL_EVERY: usize = 64;

/// How often the bar is redrawn while no thread reports progress.
const DRAW_EVERY: Duration = Duration::from_millis(200);

/// Runs the simulation, prints the result on standard output, and writes the requested files. Shows a progress bar on standard error if
/// that is a terminal.
///
/// # Errors
/// If a policy made an infeasible plan or never served an order, if a file cannot be read or written, or if depots are combined with
/// an order file.
pub fn main(args: &Args) -> anyhow::Result<()> {
    let text = output(args)?;
    // The reader of a pipe may stop early, which is no error.
    let _ = std::io::stdout().write_all(text.as_bytes());
    Ok(())
}

/// Runs the command and returns what it prints.
fn output(args: &Args) -> anyhow::Result<String> {
    let origins = args.origins();
    let listed = match &args.orders {
        Orders::Random(..) => None,
        Orders::File(path) if origins != Origins::Uniform => {
            bail!(
                "--depots: --orders {} has its own origins; expected poisson, bursty, burst or a count",
                path.display()
            )
        }
        Orders::File(path) => {
            let (bytes, what) = (input::bytes("--orders", path)?, || format!("--orders {}", path.display()));
            let text = input::numbers(&bytes);
            if Instance::is_one(&text) {
                args.validate(true)?;
                return benchmark::main(args, &Instance::read(&text).with_context(what)?, path);
            }
            let book = input::read(&bytes).with_context(what)?;
            tell(&what(), args, &book);
            Some(book)
        }
    };
    args.validate(false)?;
    let source = listed.as_ref().map_or(OrderSource::Random(origins), OrderSource::File);
    let first = Scenario::new(args, source, args.seed)?;
    if let Some(path) = &args.write_orders {
        let instance = Instance::of_orders(
            &first.orders,
            first.starts.len(),
            args.reference(args.seed).km_per_min(),
            first.middle(),
        );
        write(path, "--write-orders", &instance.write())?;
        return Ok(String::new());
    }
    let policies = policies(args);
    let seeds = usize::try_from(args.seeds).unwrap_or(usize::MAX);
    let mut bar = Bar::new(first.orders.len().saturating_mul(policies.len()).saturating_mul(seeds));
    let runs = run(args, source, &policies, |delivered| bar.show(delivered));
    bar.clear();
    let summaries = summaries(&runs?);
    let about = report::about(args, &first);
    for (path, flag, text) in [
        (&args.report, "--report", files::json(&about, &summaries)?),
        (&args.csv, "--csv", files::csv(&summaries)),
        (&args.svg, "--svg", svg::draw(&about, &summaries)),
    ] {
        if let Some(path) = path {
            write(path, flag, &text)?;
        }
    }
    if !args.json {
        return Ok(table(&about, &summaries) + &report::legend(args, &summaries));
    }
    let lines = summaries.iter().map(|summary| serde_json::to_string(&summary.outcome));
    Ok(lines.collect::<Result<Vec<_>, _>>()?.join("\n") + "\n")
}

/// Reports on standard error what was ignored in the file, and how many orders lack both weight and class.
fn tell(what: &str, args: &Args, book: &FileOrders) {
    let mut lines = Vec::new();
    let notes = book.notes.to_string();
    if !notes.is_empty() {
        lines.push(notes);
    }
    if args.classes == Classes::Three && book.unweighed > 0 {
        let (some, all) = (book.unweighed, book.orders.len());
        lines.push(format!("{some} of {all} orders have no weight and no class: they are light"));
    }
    for line in lines {
        // Standard error may be closed, which is no error.
        let _ = writeln!(std::io::stderr(), "{what}: {line}");
    }
}

fn write(path: &Path, flag: &str, text: &str) -> anyhow::Result<()> {
    fs::write(path, text).with_context(|| format!("{flag} {}: cannot be written", path.display()))
}

/// A policy and its name.
pub type NamedPolicy = (&'static str, Box<dyn Policy + Sync>);

/// The requested policies, each once, with their names. `Insertion` is skipped, because it is not a dispatch policy.
#[must_use]
pub fn policies(args: &Args) -> Vec<NamedPolicy> {
    let gaining = |matching: MatchingSettings| MatchingSettings {
        swap_gain_min: args.swap_gain_min.unwrap_or(matching.swap_gain_min),
        ..matching
    };
    let optimal =
        OptimalSettings { matching: gaining(OptimalSettings::default().matching), ..OptimalSettings::default() };
    let mut named: Vec<NamedPolicy> = Vec::new();
    let mut add = |which: PolicyChoice| {
        let (name, policy): NamedPolicy = match which {
            PolicyChoice::Greedy => ("greedy", Box::new(Greedy)),
            PolicyChoice::Matching => {
                let settings = gaining(MatchingSettings::default());
                ("matching", Box::new(Matching { settings }))
            }
            PolicyChoice::Optimal => ("optimal", Box::new(Optimal { settings: optimal })),
            PolicyChoice::Unmoved => {
                let settings = OptimalSettings { coverage_rounds: 0, ..optimal };
                ("unmoved", Box::new(Optimal { settings }))
            }
            PolicyChoice::All | PolicyChoice::Insertion => return,
        };
        if named.iter().all(|(other, _)| *other != name) {
            named.push((name, policy));
        }
    };
    for &which in &args.policy {
        match which {
            PolicyChoice::All => {
                [PolicyChoice::Greedy, PolicyChoice::Matching, PolicyChoice::Optimal].into_iter().for_each(&mut add)
            }
            one => add(one),
        }
    }
    named
}

enum Progress {
    Delivered(usize),
    Done(usize, anyhow::Result<Box<Run>>),
}

/// Simulates every policy with every seed, on the orders of that seed. The runs are sorted by policy, then by seed. `progress` gets the
/// total number of deliveries so far.
///
/// # Errors
/// If a policy made an infeasible plan or never served an order. Both are bugs in the policy.
pub(crate) fn run(
    args: &Args,
    source: OrderSource<'_>,
    policies: &[NamedPolicy],
    mut progress: impl FnMut(usize),
) -> anyhow::Result<Vec<Run>> {
    let jobs: Vec<(&NamedPolicy, u64)> =
        policies.iter().flat_map(|policy| args.seeds().map(move |seed| (policy, seed))).collect();
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        let (tell, news) = channel();
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        for _ in 0..cores.min(jobs.len()) {
            let (tell, jobs, next) = (tell.clone(), &jobs, &next);
            scope.spawn(move || {
                while let Some((number, &(policy, seed))) = take(jobs, next) {
                    let run = play(args, source, policy, seed, &tell);
                    // The receiver is gone only if another run has failed. This result is then not needed.
                    if tell.send(Progress::Done(number, run)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(tell);
        let runs = collect(&news, jobs.len(), &mut progress);
        // After a failure, this keeps the threads from starting further jobs.
        next.store(jobs.len(), Ordering::Relaxed);
        runs
    })
}

/// Claims the next job, and returns it with its index.
fn take<'a, T>(jobs: &'a [T], next: &AtomicUsize) -> Option<(usize, &'a T)> {
    let number = next.fetch_add(1, Ordering::Relaxed);
    jobs.get(number).map(|job| (number, job))
}

fn collect(news: &Receiver<Progress>, count: usize, progress: &mut dyn FnMut(usize)) -> anyhow::Result<Vec<Run>> {
    let mut runs: Vec<Option<Box<Run>>> = (0..count).map(|_| None).collect();
    let mut delivered = 0;
    while runs.iter().any(Option::is_none) {
        match news.recv_timeout(DRAW_EVERY) {
            Ok(Progress::Delivered(more)) => delivered += more,
            Ok(Progress::Done(number, run)) => runs[number] = Some(run?),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => bail!("a policy ended without a result"),
        }
        progress(delivered);
    }
    Ok(runs.into_iter().flatten().map(|run| *run).collect())
}

fn play(
    args: &Args,
    source: OrderSource<'_>,
    (name, policy): &NamedPolicy,
    seed: u64,
    tell: &Sender<Progress>,
) -> anyhow::Result<Box<Run>> {
    let mut scenario = Scenario::new(args, source, seed)?;
    let bound_min = Bounds::of_world(&scenario.orders, scenario.starts.len(), &scenario.settings()).best_min();
    if *name == "greedy" {
        scenario = scenario.own_class_only();
    }
    let watch = |delivered: usize| {
        if delivered.is_multiple_of(TELL_EVERY) {
            let _ = tell.send(Progress::Delivered(TELL_EVERY));
        }
    };
    let top_up_below_pct = if matches!(*name, "optimal" | "unmoved") { f64::from(args.top_up_below) } else { 0.0 };
    let settings =
        world::Settings { decision_every_min: args.decision_every_min, top_up_below_pct, ..scenario.settings() };
    let (orders, starts) = (&scenario.orders, &scenario.starts);
    let (report, trips) = world::run_watched(policy.as_ref(), orders, starts, &settings, watch)
        .with_context(|| format!("the policy {name} failed with seed {seed}"))?;
    Ok(Box::new(Run::new(name, seed, report, &trips, bound_min)))
}

#[cfg(test)]
mod tests;
