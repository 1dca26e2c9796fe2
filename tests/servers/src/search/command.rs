//! Runs seeds on all cores, and reports those that fail.

use std::io::{Write, stdout};
use std::num::NonZeroUsize;
use std::process::exit;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;
use std::{env, fmt, thread};

use clap::Parser;
use virtual_time::child::{LogFilter, Runner};

use super::plan::{Dice, Plan};
use super::report::Report;

/// A test program takes no arguments of its own, so they come in this variable.
const ARGUMENTS_VARIABLE: &str = "SIMULATE_SERVERS";
const DEFAULT_SEEDS: u64 = 100;
/// One in so many seeds runs twice. A seed that does not repeat itself could not replay a failure either.
const REPEAT_EVERY: u64 = 16;
const LOGGING_CRATES: [&str; 5] = ["kvfront", "kvstore", "service", "http_client", "servers"];

/// Runs the real kvfronts and kvstores under simulated faults, and checks their guarantees (docs/kv/server-simulation.md)
#[derive(Parser)]
#[command(bin_name = "scripts/simulate-servers", no_binary_name = true)]
struct Args {
    /// The first seed [default: a fresh one]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// How many seeds to run; a single one prints its events [default: 100, 1 with --seed, unlimited with --sec]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Start no further seed after this many seconds
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..))]
    sec: Option<u64>,
    /// Seeds that run at once [default: one for each core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Skip the seeds whose first ring has no availability zones
    #[arg(long)]
    zones: bool,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    /// Add logs to the events of a single or failed seed, such as `info`, `kvfront=debug` or, for the clients' requests, `servers=debug`
    #[arg(long, value_name = "FILTER", value_parser = log_filter)]
    log: Option<String>,
    /// Also list the lines of kvfront's background jobs, ring changes, scans and watches that no seed has reached; needs llvm-tools
    #[arg(long)]
    coverage: bool,
}

fn log_filter(text: &str) -> Result<String, String> {
    let LogFilter(targets) = text.parse()?;
    let is_known = |target: &str| LOGGING_CRATES.iter().any(|name| target.split("::").next() == Some(name));
    match targets.iter().find(|(target, _)| !is_known(target)) {
        Some((target, _)) => Err(format!("got {target:?}; expected one of {}", LOGGING_CRATES.join(", "))),
        None => Ok(text.to_owned()),
    }
}

/// Ends the search if nobody reads its output any more, as after `| head`.
fn print(text: impl fmt::Display) {
    if write!(stdout(), "{text}").is_err() {
        exit(1);
    }
}

pub fn search(runner: &Runner) {
    let words = env::var(ARGUMENTS_VARIABLE).unwrap_or_else(|_| "--seeds 2".to_owned());
    let args = Args::parse_from(words.split_whitespace());
    let first = args.seed.unwrap_or_else(|| rand::random_range(0..1 << 40));
    let count = args.seeds.or(args.sec.and(Some(u64::MAX))).or(args.seed.and(Some(1))).unwrap_or(DEFAULT_SEEDS);
    print(format_args!("starting at seed {first}\n"));
    let (began, started, failed) = (Instant::now(), AtomicU64::new(0), Mutex::new(Vec::new()));
    let is_included = |seed: &u64| !args.zones || !Plan::draw(&Dice::new(*seed)).zone_sizes.is_empty();
    let seeds = Mutex::new((0..).map(|number| first.wrapping_add(number)).filter(is_included));
    let next_seed = || {
        let is_wanted = args.sec.is_none_or(|sec| began.elapsed().as_secs() < sec)
            && (args.keep_going || failed.lock().unwrap().is_empty());
        let number =
            started.try_update(Ordering::Relaxed, Ordering::Relaxed, |n| (is_wanted && n < count).then_some(n + 1));
        number.ok().and_then(|_| seeds.lock().unwrap().next())
    };
    let report = Mutex::new(Report::default());
    let work = || {
        while let Some(seed) = next_seed() {
            let result = match runner.run(seed, args.log.as_deref()) {
                Ok(output) if seed % REPEAT_EVERY == 0 => runner.repeat(seed, output, None),
                result => result,
            };
            match result.map(|output| report.lock().unwrap().take_from(&output)) {
                Ok(events) if count == 1 => print(events),
                Ok(_) => {}
                Err(events) => {
                    print(format_args!(
                        "\nseed {seed}:\n{events}error: seed {seed} fails; replay: scripts/simulate-servers --seed {seed}\n"
                    ));
                    failed.lock().unwrap().push(seed);
                }
            }
        }
    };
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = args.jobs.map_or(cores, usize::from);
    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));
    let failed = failed.into_inner().unwrap();
    // It would push the only failure off the screen.
    if failed.is_empty() || args.keep_going {
        print(report.into_inner().unwrap());
    }
    print(format_args!("seeds: {} run in {:.0?}, {} failed\n", started.into_inner(), began.elapsed(), failed.len()));
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}
