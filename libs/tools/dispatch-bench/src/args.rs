//! The settings of `dronedispatch simulate`.

use std::num::NonZero;
use std::path::PathBuf;

use anyhow::bail;
use clap::builder::TypedValueParser as _;
use clap::{Args as ClapArgs, ValueEnum};
use dispatch_sim::{Arrivals, Reference};
use domain::no_fly::NoFlyArgs;

use crate::origins::Origins;

/// Most drones.
const DRONES_MAX: usize = 10_000;

/// Most orders.
pub(crate) const ORDERS_MAX: usize = 1_000_000;

/// The number of random orders, unless a number or `--hours` is given.
const ORDERS: usize = 12_000;

/// Drones unless a number or a benchmark file says otherwise.
const DRONES: usize = 18;

/// Speed unless it is given, km/h.
const SPEED_KMH: f64 = 60.0;

/// The default of the dispatcher's `TOP_UP_BELOW`.
pub(crate) const TOP_UP_BELOW_PCT: u8 = 80;

/// Most seeds in one run.
const SEEDS_MAX: u64 = 1_000;

/// Most depots. More are as good as uniform origins.
const DEPOTS_MAX: i64 = 1_000;

/// Longest simulated time: a year.
const HOURS_MAX: f64 = 8_760.0;

/// Highest utilisation: far beyond what any policy can serve.
const UTILISATION_MAX: f64 = 10.0;

/// Longest side of the square, km, and highest speed, km/h.
const SIZE_MAX: f64 = 10_000.0;

/// Which policies are played.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PolicyChoice {
    /// Oldest order first, nearest idle drone (POLICY=greedy)
    Greedy,
    /// Exact least-cost matching with look-ahead and swaps (simulation only)
    Matching,
    /// Matching that also anticipates future orders (POLICY=optimal REPOSITION=1)
    Optimal,
    /// Optimal without repositioning of idle drones: the dispatcher's default
    Unmoved,
    /// Greedy, matching and optimal, on the same orders
    All,
    /// For benchmark files only: insertion of requests that are all known in advance
    Insertion,
}

/// Weight classes of drones and parcels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Classes {
    /// Any drone carries any parcel.
    One,
    /// Light, medium, heavy, as the product has them.
    Three,
}

/// Where orders come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Orders {
    /// At random, at most so many, at a steady rate or not.
    Random(Arrivals, usize),
    /// From a file.
    File(PathBuf),
}

/// Compare dispatch policies on the same orders, under a virtual clock
///
/// By default, equally fast drones serve random orders between uniformly distributed points in a square. The same
/// settings and seed give the same orders and results on every machine.
#[derive(Debug, Clone, PartialEq, ClapArgs)]
pub struct Args {
    /// Side of the square, km
    #[arg(long, default_value = "20", value_parser = size, value_name = "KM")]
    pub square_km: f64,

    /// Drone speed, km/h [default: 60, or that of the benchmark file]. With three classes, light drones fly 1.2 times
    /// and heavy ones 0.8 times as fast
    #[arg(long, value_parser = size, value_name = "KMH")]
    pub speed_kmh: Option<f64>,

    /// Weight classes: one or three. With one, any drone carries any parcel. With three, drones and parcels are light,
    /// medium or heavy, and a heavier drone may carry a lighter parcel, except under greedy
    #[arg(long, default_value = "one", value_parser = classes, value_name = "one|three")]
    pub classes: Classes,

    /// Battery simulation: on or off. When on, a drone uses 2 % per km, goes to one of four chargers at 30 %, and
    /// charges to 95 %
    #[arg(long, default_value = "off", value_parser = battery, value_name = "on|off")]
    pub battery: Battery,

    /// Slots at each of the four chargers, 1 to 10000
    #[arg(long, default_value = "4", value_parser = drones, value_name = "N", help_heading = "Chargers")]
    pub charger_slots: usize,

    /// How fast drones charge, % per minute
    #[arg(long, default_value = "28.6", value_parser = size, value_name = "PCT", help_heading = "Chargers")]
    pub charge_per_min: f64,

    /// Battery level below which an idle drone charges under optimal and unmoved, percent; 0 disables top-ups
    #[arg(long, default_value_t = TOP_UP_BELOW_PCT, value_parser = clap::value_parser!(u8).range(0..=100), value_name = "PCT",
        help_heading = "Chargers")]
    pub top_up_below: u8,

    /// What has to be flown round
    #[command(flatten)]
    pub no_fly: NoFlyArgs,

    /// Load on the fleet, which saturates at about 1. It is arrival rate × mean direct flight time × 1.25 ÷ drones;
    /// above 0, at most 10. Ignored with an order file
    #[arg(long, default_value = "0.7", value_parser = utilisation, value_name = "SHARE")]
    pub utilisation: f64,

    /// Number of drones, 1 to 10000 [default: 18, or the vehicles of the benchmark file]
    #[arg(long, value_parser = drones, value_name = "N")]
    pub drones: Option<usize>,

    /// Source of orders: a count, poisson, bursty, burst or a file. A count (1 to 1000000) has Poisson arrivals; bursty
    /// is a 56-minute cycle of calm, peak, calm and silence; burst places all at once. A file is JSON lines or CSV with
    /// time, origin, destination and weight or class, or a Li and Lim benchmark, of at most 512 MiB
    #[arg(long, default_value = "poisson", value_parser = orders, value_name = "poisson|bursty|burst|N|FILE")]
    pub orders: Orders,

    /// Number of depots at which random orders start, 1 to 1000 [default: orders start anywhere]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=DEPOTS_MAX).try_map(NonZero::<u16>::try_from), value_name = "N")]
    pub depots: Option<NonZero<u16>>,

    /// Hours during which orders are placed, at most 8760 [default: 12000 orders, or the whole file]
    #[arg(long, value_parser = hours, value_name = "H")]
    pub hours: Option<f64>,

    /// Seed for orders and initial drone positions, 0 to 2^64 - 1
    #[arg(long, default_value = "1", value_name = "SEED")]
    pub seed: u64,

    /// Number of seeds to run, starting at --seed, 1 to 1000; reports mean and spread
    #[arg(long, default_value = "1", value_parser = clap::value_parser!(u64).range(1..=SEEDS_MAX), value_name = "N")]
    pub seeds: u64,

    /// Policies to compare, comma-separated
    #[arg(long, default_value = "unmoved,all", value_enum, value_delimiter = ',', value_name = "POLICY,…")]
    pub policy: Vec<PolicyChoice>,

    /// Flight minutes that reassigning an order before pick-up must save, from 0 to 10000 (never) [default: 0.3 for
    /// optimal and unmoved, 0.1 for matching]
    #[arg(long, value_parser = gain, value_name = "MIN")]
    pub swap_gain_min: Option<f64>,

    /// Minutes between decisions, at most 60. With 0, policies plan at every event; 0.1 is much faster for thousands of
    /// drones
    #[arg(long, default_value = "0", value_parser = interval, value_name = "MIN")]
    pub decision_every_min: f64,

    /// Print one JSON object per policy and line, instead of a table
    #[arg(long)]
    pub json: bool,

    /// Write all results to this file as JSON
    #[arg(long, value_name = "FILE", help_heading = "Output files")]
    pub report: Option<PathBuf>,

    /// Write all results to this file as CSV, one row per policy and seed
    #[arg(long, value_name = "FILE", help_heading = "Output files")]
    pub csv: Option<PathBuf>,

    /// Plot the delivery times in this file
    #[arg(long, value_name = "FILE", help_heading = "Output files")]
    pub svg: Option<PathBuf>,

    /// Export the first seed's orders to this file as a Li and Lim benchmark for other solvers, without simulating
    #[arg(long, value_name = "FILE", help_heading = "Li and Lim benchmarks")]
    pub write_orders: Option<PathBuf>,

    /// With a benchmark file and one policy: write its routes to this file, in the format of published solutions
    #[arg(long, value_name = "FILE", help_heading = "Li and Lim benchmarks")]
    pub routes: Option<PathBuf>,

    /// With a benchmark file: check the solution in this file, without simulating
    #[arg(long, value_name = "FILE", help_heading = "Li and Lim benchmarks")]
    pub check: Option<PathBuf>,
}

/// Whether batteries run down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Battery {
    /// They never run down.
    Off,
    /// They do, and are charged.
    On,
}

impl Args {
    /// Where random orders start.
    pub(crate) fn origins(&self) -> Origins {
        self.depots.map_or(Origins::Uniform, Origins::Depots)
    }

    /// The world that the settings describe, with random orders.
    #[must_use]
    pub(crate) fn reference(&self, seed: u64) -> Reference {
        let (arrivals, orders) = match self.orders {
            Orders::Random(arrivals, orders) => (arrivals, orders),
            Orders::File(_) => (Arrivals::Poisson, ORDERS),
        };
        // With `--hours`, the default number of orders does not limit the run.
        let is_ended_by_hours = self.hours.is_some() && orders == ORDERS;
        Reference {
            square_km: self.square_km,
            speed_kmh: self.speed_kmh.unwrap_or(SPEED_KMH),
            drones: self.drones.unwrap_or(DRONES),
            utilisation: self.utilisation,
            orders: if is_ended_by_hours { ORDERS_MAX } else { orders },
            until_min: self.hours.map_or(f64::INFINITY, |hours| hours * 60.0),
            arrivals,
            seed,
        }
    }

    /// The seeds that are played.
    pub(crate) fn seeds(&self) -> impl Iterator<Item = u64> {
        (0..self.seeds).map(|offset| self.seed.wrapping_add(offset))
    }

    /// Checks settings that depend on each other.
    ///
    /// # Errors
    /// If two settings conflict. The message names both.
    pub(crate) fn validate(&self, is_benchmark: bool) -> anyhow::Result<()> {
        let is_solution = self.routes.is_some() || self.check.is_some();
        if is_solution && !is_benchmark {
            bail!("--routes and --check: need --orders FILE with a benchmark of Li and Lim");
        }
        if self.policy.contains(&PolicyChoice::Insertion) && !is_benchmark {
            bail!(
                "--policy insertion: needs --orders FILE with a benchmark of Li and Lim; greedy, matching, optimal, unmoved or all is expected"
            );
        }
        if !is_benchmark {
            if self.classes == Classes::Three && self.drones.is_some_and(|drones| drones < 3) {
                bail!("--classes three: needs --drones 3 or more, one of each class");
            }
            return Ok(());
        }
        let is_ours = self.classes == Classes::Three
            || self.battery == Battery::On
            || self.speed_kmh.is_some()
            || self.hours.is_some();
        if is_ours {
            bail!(
                "--classes three, --battery on, --speed-kmh, --hours: a benchmark of Li and Lim has none of them, leave them out"
            );
        }
        if self.report.is_some() || self.csv.is_some() || self.svg.is_some() || self.json || self.write_orders.is_some()
        {
            bail!(
                "--json, --report, --csv, --svg, --write-orders: not with a benchmark of Li and Lim; --routes FILE writes a solution"
            );
        }
        if !self.no_fly.no_fly_zones.is_empty() {
            bail!("--no-fly-zones (NO_FLY_ZONES): a benchmark of Li and Lim has none, leave them out");
        }
        if self.routes.is_some() && (self.policy.len() != 1 || self.policy[0] == PolicyChoice::All) {
            bail!("--routes: needs --policy with a single policy, greedy, matching, optimal, unmoved or insertion");
        }
        Ok(())
    }
}

fn classes(text: &str) -> Result<Classes, String> {
    match text {
        "one" => Ok(Classes::One),
        "three" => Ok(Classes::Three),
        _ => Err("one or three is expected".to_owned()),
    }
}

fn battery(text: &str) -> Result<Battery, String> {
    match text {
        "off" => Ok(Battery::Off),
        "on" => Ok(Battery::On),
        _ => Err("on or off is expected".to_owned()),
    }
}

/// A finite number above 0, at most `max`.
fn up_to(text: &str, max: f64) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(n) if n > 0.0 && n <= max => Ok(n),
        _ => Err(format!("a number above 0, at most {max}, is expected")),
    }
}

fn size(text: &str) -> Result<f64, String> {
    up_to(text, SIZE_MAX)
}

/// The largest accepted swap gain, in minutes. It equals the cost of an unassigned order, which is more than any swap saves.
const GAIN_MAX_MIN: f64 = 10_000.0;

fn gain(text: &str) -> Result<f64, String> {
    from_zero_to(text, GAIN_MAX_MIN)
}

/// The longest time between decisions, in minutes.
const INTERVAL_MAX_MIN: f64 = 60.0;

fn interval(text: &str) -> Result<f64, String> {
    from_zero_to(text, INTERVAL_MAX_MIN)
}

fn from_zero_to(text: &str, max: f64) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(n) if (0.0..=max).contains(&n) => Ok(n),
        _ => Err(format!("a number from 0 to {max} is expected")),
    }
}

fn hours(text: &str) -> Result<f64, String> {
    up_to(text, HOURS_MAX)
}

fn utilisation(text: &str) -> Result<f64, String> {
    up_to(text, UTILISATION_MAX)
}

fn count(text: &str, max: usize) -> Option<usize> {
    text.trim().parse().ok().filter(|n| (1..=max).contains(n))
}

fn drones(text: &str) -> Result<usize, String> {
    count(text, DRONES_MAX).ok_or_else(|| format!("a whole number from 1 to {DRONES_MAX} is expected"))
}

fn orders(text: &str) -> Result<Orders, String> {
    let is_number = text.trim().parse::<f64>().is_ok();
    match text {
        "poisson" => Ok(Orders::Random(Arrivals::Poisson, ORDERS)),
        "bursty" => Ok(Orders::Random(Arrivals::Bursty, ORDERS)),
        "burst" => Ok(Orders::Random(Arrivals::Burst, ORDERS)),
        _ if is_number => count(text, ORDERS_MAX)
            .map(|count| Orders::Random(Arrivals::Poisson, count))
            .ok_or_else(|| format!("a whole number from 1 to {ORDERS_MAX} is expected")),
        _ if std::fs::metadata(text).is_ok_and(|file| !file.is_dir()) => Ok(Orders::File(PathBuf::from(text))),
        _ => Err(format!(
            "poisson, bursty, burst, a whole number from 1 to {ORDERS_MAX}, or an existing file is expected"
        )),
    }
}
