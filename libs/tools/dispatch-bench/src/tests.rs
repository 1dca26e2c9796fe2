//! The command, from its settings to its output.

use std::io::Write as _;
use std::path::PathBuf;

use clap::Parser;
use dispatch_sim::pdptw::{Instance, Solution};
use dispatch_sim::{Arrivals, Bounds, world};

use super::report::Summary;
use super::report::about;

use super::{
    Args, OrderSource, Orders, Origins, PolicyChoice, Run, Scenario, benchmark, files, input, output, policies,
    summaries, svg, table,
};

const UNIFORM: OrderSource<'_> = OrderSource::Random(Origins::Uniform);

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: Args,
}

fn parse(flags: &[&str]) -> Result<Args, String> {
    let all = std::iter::once("simulate").chain(flags.iter().copied());
    Cli::try_parse_from(all).map(|cli| cli.args).map_err(|error| error.to_string())
}

fn args(flags: &str) -> Args {
    parse(&flags.split_whitespace().collect::<Vec<_>>()).unwrap()
}

fn run(args: &Args) -> Vec<Run> {
    super::run(args, UNIFORM, &policies(args), |_| {}).unwrap()
}

fn depots(count: &str) -> Result<Origins, String> {
    parse(&["--depots", count]).map(|args| args.origins())
}

fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

#[test]
fn the_reference_world_can_be_asked_for() {
    let flags = "--square-km 10 --speed-kmh 30 --classes one --battery off --utilisation 0.5 --drones 5 --orders 300 --seed 7 --policy all --json";
    let args = args(flags);
    let world = args.reference(args.seed);
    assert!((world.square_km - 10.0).abs() < 1e-12 && (world.speed_kmh - 30.0).abs() < 1e-12);
    assert_eq!((world.drones, world.orders, world.seed, args.json), (5, 300, 7, true));
    assert_eq!((world.arrivals, args.policy), (Arrivals::Poisson, vec![PolicyChoice::All]));
    assert!(world.until_min.is_infinite());
}

#[test]
fn orders_come_as_they_are_asked_for() {
    let asked = |flags: &str| {
        let world = args(flags).reference(1);
        (world.arrivals, world.orders, world.until_min)
    };
    assert_eq!(asked(""), (Arrivals::Poisson, 12_000, f64::INFINITY));
    assert_eq!(asked("--orders bursty"), (Arrivals::Bursty, 12_000, f64::INFINITY));
    assert_eq!(asked("--orders burst --hours 2"), (Arrivals::Burst, 1_000_000, 120.0));
    assert_eq!(asked("--orders 50 --hours 2"), (Arrivals::Poisson, 50, 120.0));
    assert_eq!(
        args("--policy greedy,optimal,greedy").policy,
        [PolicyChoice::Greedy, PolicyChoice::Optimal, PolicyChoice::Greedy]
    );
    let names = |which: &[PolicyChoice]| {
        let args = Args { policy: which.to_vec(), ..args("") };
        policies(&args).iter().map(|(name, _)| *name).collect::<Vec<_>>()
    };
    assert_eq!(
        names(&[PolicyChoice::Optimal, PolicyChoice::All, PolicyChoice::Unmoved]),
        ["optimal", "greedy", "matching", "unmoved"]
    );
    let path = file("x");
    let orders = parse(&["--orders", path.path().to_str().unwrap()]).unwrap().orders;
    assert_eq!(orders, Orders::File(path.path().to_owned()));
}

#[test]
fn what_cannot_be_had_is_refused_by_name() {
    for (flag, value, expected) in [
        ("--classes", "four", "one or three is expected"),
        ("--battery", "low", "on or off is expected"),
        ("--square-km", "0", "above 0"),
        ("--speed-kmh", "NaN", "above 0"),
        ("--utilisation", "11", "at most 10"),
        ("--drones", "0", "from 1 to 10000"),
        ("--orders", "poison", "from 1 to 1000000"),
        ("--orders", "0", "from 1 to 1000000"),
        ("--orders", "1000001", "from 1 to 1000000"),
        ("--hours", "9000", "at most 8760"),
        ("--seed", "x", "invalid digit"),
        ("--seeds", "0", "1..=1000"),
        ("--policy", "best", "greedy"),
        ("--top-up-below", "101", "0..=100"),
        ("--decision-every-min", "61", "from 0 to 60"),
        ("--charger-slots", "0", "from 1 to 10000"),
    ] {
        let error = parse(&[flag, value]).unwrap_err();
        assert!(error.contains(flag) && error.contains(value) && error.contains(expected), "{error}");
    }
    for (flags, is_benchmark, named) in [
        ("--routes x", false, "--routes"),
        ("--policy insertion", false, "--policy insertion"),
        ("--classes three --drones 2", false, "--classes three"),
        ("--battery on", true, "--battery on"),
        ("--csv x", true, "--csv"),
        ("--routes x", true, "--policy with a single policy"),
    ] {
        let error = args(flags).validate(is_benchmark).unwrap_err().to_string();
        assert!(error.contains(named), "{flags}: {error}");
    }
}

#[test]
fn json_has_exactly_the_promised_fields_and_sane_figures() {
    let args = args("--orders 400 --utilisation 0.5 --policy all");
    let mut told = Vec::new();
    let runs = super::run(&args, UNIFORM, &policies(&args), |delivered| told.push(delivered)).unwrap();
    let summaries = summaries(&runs);
    let outcomes: Vec<_> = summaries.iter().map(|summary| summary.outcome).collect();
    let names: Vec<&str> = outcomes.iter().map(|outcome| outcome.policy).collect();
    assert_eq!(names, ["greedy", "matching", "optimal"]);
    assert!(told.is_sorted() && told.iter().all(|delivered| *delivered <= 3 * 400));
    for outcome in &outcomes {
        let json = serde_json::to_string(outcome).unwrap();
        let keys: Vec<&str> = json.split('"').skip(1).step_by(2).filter(|word| *word != outcome.policy).collect();
        assert_eq!(
            keys,
            [
                "policy",
                "mean_delivery_min",
                "p95_delivery_min",
                "max_delivery_min",
                "mean_pickup_min",
                "lower_bound_min",
                "stable"
            ]
        );
        assert!(outcome.lower_bound_min <= outcome.mean_delivery_min, "{outcome:?}");
        assert!(outcome.mean_pickup_min < outcome.mean_delivery_min, "{outcome:?}");
        assert!(outcome.p95_delivery_min <= outcome.max_delivery_min, "{outcome:?}");
        assert!((outcome.lower_bound_min - outcomes[0].lower_bound_min).abs() < 1e-12);
    }
    let scenario = Scenario::new(&args, UNIFORM, 1).unwrap();
    let text = table(&about(&args, &scenario), &summaries);
    assert!(names.iter().all(|name| text.contains(name)), "{text}");
    // The same seed gives the same figures.
    assert_eq!(runs, run(&args));
}

#[test]
fn each_row_names_its_settings_and_the_default_is_first() {
    let text = output(&args("--orders 20")).unwrap();
    let legend = "settings of the dispatcher\n\
        unmoved   POLICY=optimal REPOSITION=0 (the default)\n\
        greedy    POLICY=greedy\n\
        matching  none: simulation only\n\
        optimal   POLICY=optimal REPOSITION=1\n";
    assert!(text.ends_with(legend), "{text}");
    let text = output(&args("--orders 20 --policy optimal --battery on --top-up-below 0")).unwrap();
    assert!(text.contains("REPOSITION=1 TOP_UP_BELOW=0\nFor the dispatcher's default"), "{text}");
}

#[test]
fn drones_top_up_also_where_slots_are_scarce() {
    for chargers in ["", "--charger-slots 1 --charge-per-min 5"] {
        let [without, with] = [0, 80].map(|pct| {
            let flags =
                format!("--orders 300 --utilisation 0.3 --battery on --policy unmoved --top-up-below {pct} {chargers}");
            summaries(&run(&args(&flags))).remove(0)
        });
        assert!(with.charging_stays > without.charging_stays && with.least_battery_pct > 4.9);
        assert!(with.to_deliver_min.mean < without.to_deliver_min.mean, "{chargers}");
    }
}

#[test]
fn repositioning_without_top_ups_parks_no_drone_nearly_empty() {
    let flags = "--orders 300 --utilisation 0.3 --battery on --top-up-below 0 --policy unmoved,optimal";
    let summaries = summaries(&run(&args(flags)));
    assert!(summaries[1].to_deliver_min.mean < 0.95 * summaries[0].to_deliver_min.mean);
}

#[test]
fn batched_decisions_delay_an_assignment_by_at_most_their_interval() {
    let flags = "--orders 50 --utilisation 0.1 --policy greedy";
    let batched = args(&format!("{flags} --decision-every-min 0.1"));
    let longest_wait_min = |args: &Args| summaries(&run(args))[0].to_assign_min.max;
    assert!(longest_wait_min(&args(flags)) < 1e-9);
    assert!((0.05..=0.1).contains(&longest_wait_min(&batched)));
    assert!(output(&batched).unwrap().contains(", decisions every 0.1 min, seed 1"));
}

#[test]
fn seeds_are_summed_up() {
    let args = args("--orders 200 --seeds 3 --seed 5 --policy optimal,unmoved --drones 6");
    let runs = run(&args);
    let seen: Vec<_> = runs.iter().map(|run| (run.policy, run.seed)).collect();
    let expected = [("optimal", 5), ("optimal", 6), ("optimal", 7), ("unmoved", 5), ("unmoved", 6), ("unmoved", 7)];
    assert_eq!(seen, expected);
    let summaries = summaries(&runs);
    let means: Vec<f64> = runs[..3].iter().map(|run| run.report.to_deliver.mean).collect();
    let optimal = &summaries[0];
    assert!((optimal.outcome.mean_delivery_min - means.iter().sum::<f64>() / 3.0).abs() < 1e-9);
    let (least, most) = (means.iter().copied().fold(f64::MAX, f64::min), means.iter().copied().fold(0.0, f64::max));
    assert!((optimal.spread_min - (most - least) / 2.0).abs() < 1e-9 && most > least);
    let longest = runs[..3].iter().map(|run| run.report.to_deliver.max).fold(0.0, f64::max);
    assert!((optimal.outcome.max_delivery_min - longest).abs() < 1e-12);
    // The optimal policy repositions idle drones, and the other one does not.
    assert!(optimal.moves_km_per_order > 0.0 && summaries[1].moves_km_per_order <= 0.0);
    assert!(optimal.to_pickup_min.mean < summaries[1].to_pickup_min.mean);
}

fn batteries() -> (String, Vec<Summary>) {
    let args = args(
        "--orders 300 --classes three --battery on --charger-slots 1 --charge-per-min 5 --utilisation 0.6 --policy greedy,optimal",
    );
    let scenario = Scenario::new(&args, UNIFORM, 1).unwrap();
    (about(&args, &scenario), summaries(&run(&args)))
}

#[test]
fn batteries_and_classes_are_played_and_told() {
    let (about, summaries) = batteries();
    assert!(about.contains("three classes, batteries, chargers of 1 slots, seed 1"), "{about}");
    for summary in &summaries {
        assert!(summary.charging_stays > 30.0 && summary.charging_queued > 0.0, "{summary:?}");
        assert!(summary.least_battery_pct >= 5.0 - 1e-6 && summary.charging_wait_min.max > 0.0);
        assert!(summary.gap_pct > 0.0);
    }
    assert!(summaries[1].to_deliver_min.mean < summaries[0].to_deliver_min.mean);
    let text = table(&about, &summaries);
    assert!(text.contains("waited for a charger") && text.contains("least battery"), "{text}");
}

#[test]
fn everything_is_written_as_json_csv_and_svg() {
    let (about, summaries) = batteries();
    let json: serde_json::Value = serde_json::from_str(&files::json(&about, &summaries).unwrap()).unwrap();
    let optimal = &json["policies"][1];
    assert_eq!(optimal["policy"], "optimal");
    for field in ["to_assign_min", "to_pickup_min", "to_deliver_min", "charging_wait_min"] {
        for part in ["mean", "p50", "p95", "max"] {
            assert!(optimal[field][part].is_f64(), "{field}.{part}: {optimal}");
        }
    }
    assert!(optimal["gap_pct"].is_f64() && optimal["empty_km_per_order"].is_f64());
    let csv = files::csv(&summaries);
    let widths: Vec<usize> = csv.lines().map(|line| line.split(',').count()).collect();
    assert!(widths.len() == 3 && widths.iter().all(|width| *width == 31), "{csv}");
    assert!(csv.starts_with("policy,seed,") && csv.lines().nth(1).unwrap().starts_with("greedy,1,300,"));
    let svg = svg::draw("a < b & c", &summaries);
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n") && svg.contains("a &lt; b &amp; c"));
    assert_eq!(svg.matches("<polyline").count(), 2);
    assert!(!svg.contains("NaN") && !svg.contains("inf"), "{svg}");
}

#[test]
fn a_file_of_orders_is_played_and_its_faults_are_named() {
    let mut text = "time,origin_lat,origin_lon,destination_lat,destination_lon,class\n".to_owned();
    for order in 0..40_u32 {
        let lat = 41.80 + f64::from(order % 7) / 50.0;
        text += &format!("{},{lat},12.4,41.9,12.5,{}\n", order * 60, if order % 2 == 0 { "light" } else { "heavy" });
    }
    let folder = tempfile::tempdir().unwrap();
    let (orders, report) = (file(&text), folder.path().join("report.json"));
    let mut args =
        parse(&["--orders", orders.path().to_str().unwrap(), "--classes", "three", "--battery", "on"]).unwrap();
    args.report = Some(report.clone());
    output(&args).unwrap();
    let json: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&report).unwrap()).unwrap();
    assert!(json["world"].as_str().unwrap().contains("40 orders"), "{json}");
    let half = Args { hours: Some(1.0 / 3.0), ..args.clone() };
    let listed = input::read(text.as_bytes()).unwrap();
    assert_eq!(Scenario::new(&half, OrderSource::File(&listed), 1).unwrap().orders.len(), 21);
    let bad = file(&text.replacen("12.5,heavy", "12.5,huge", 1));
    let told =
        format!("{:#}", output(&Args { orders: Orders::File(bad.path().to_owned()), ..args.clone() }).unwrap_err());
    assert!(told.contains("line 3, class: \"huge\""), "{told}");
    let far = file("time,origin_x,origin_y,destination_x,destination_y\n0,0,0,90,0\n");
    let told = format!("{:#}", output(&Args { orders: Orders::File(far.path().to_owned()), ..args }).unwrap_err());
    assert!(told.contains("--battery on: order 0"), "{told}");
}

/// Writes an instance for other solvers, reads it back, solves it, and checks the solution.
#[test]
fn benchmarks_of_li_and_lim_go_both_ways() {
    let folder = tempfile::tempdir().unwrap();
    let (orders, routes) = (folder.path().join("ours.txt"), folder.path().join("routes.txt"));
    let written = Args { write_orders: Some(orders.clone()), ..args("--orders 40 --drones 6") };
    output(&written).unwrap();
    let instance = Instance::read(&std::fs::read_to_string(&orders).unwrap()).unwrap();
    assert_eq!((instance.vehicles, instance.tasks.len()), (6, 81));
    for policy in ["greedy", "matching", "optimal", "unmoved", "insertion"] {
        let mut args = args(&format!("--policy {policy}"));
        (args.orders, args.routes) = (Orders::File(orders.clone()), Some(routes.clone()));
        output(&args).unwrap();
        let solution = Solution::read(&std::fs::read_to_string(&routes).unwrap()).unwrap();
        let (cost, faults) = instance.check(&solution);
        assert!(faults.is_empty() && cost.vehicles <= 6, "{policy}: {faults:?}");
        (args.check, args.routes) = (Some(routes.clone()), None);
        let text = benchmark::main(&args, &instance, &PathBuf::from("ours.txt")).unwrap();
        assert!(text.contains("allowed: capacity") && text.contains(&format!("{:.2}", cost.distance)), "{text}");
        std::fs::write(&routes, "Route 1 : 2 1\n").unwrap();
        let error = benchmark::main(&args, &instance, &PathBuf::from("ours.txt")).unwrap_err().to_string();
        assert!(error.contains("not allowed") && error.contains("task 2 is delivered there before"), "{error}");
    }
    let text = {
        let mut args = args("--policy all,insertion");
        args.orders = Orders::File(orders);
        benchmark::main(&args, &instance, &PathBuf::from("ours.txt")).unwrap()
    };
    assert!(["greedy", "matching", "optimal", "insertion"].iter().all(|name| text.contains(name)), "{text}");
}

/// A wall through the middle of the area, from its southern edge to nearly its northern one; it keeps off the chargers.
const WALL: &str = "41.79,12.48 41.79,12.49 41.96,12.49 41.96,12.48";

#[test]
fn no_fly_zones_are_flown_round_and_the_bounds_hold() {
    let flags = ["--no-fly-zones", WALL, "--orders", "400", "--utilisation", "0.3"];
    for more in [&[][..], &["--classes", "three", "--battery", "on"]] {
        let args = parse(&[&flags, more].concat()).unwrap();
        let scenario = Scenario::new(&args, UNIFORM, 1).unwrap();
        assert!(about(&args, &scenario).contains(", 1 no-fly zone, "));
        let settings = scenario.settings();
        let bound_min = Bounds::of_world(&scenario.orders, scenario.starts.len(), &settings).best_min();
        for (name, policy) in policies(&args) {
            let played = world::run(policy.as_ref(), &scenario.orders, &scenario.starts, &settings);
            let (report, trips) = played.unwrap();
            assert!(report.to_deliver.mean >= bound_min, "{name}");
            assert!(more.is_empty() || report.charging.least_battery_pct > 4.9, "{name}: {:?}", report.charging);
            let mut longer = 0;
            for (order, trip) in scenario.orders.iter().zip(&trips) {
                let km_per_min = settings
                    .classes
                    .map_or(settings.km_per_min, |classes| classes.km_per_min[usize::from(classes.drones[trip.drone])]);
                let loaded_km = (trip.delivered_min - trip.picked_up_min) * km_per_min;
                let way_km = settings.ways.km(order.origin, order.destination);
                assert!((loaded_km - way_km).abs() < 1e-6, "{name}: {loaded_km} instead of {way_km} km");
                longer += u32::from(way_km > 1.05 * order.direct_km());
            }
            assert!(longer > 50, "{longer} of 400 orders go round the wall");
        }
    }
}

#[test]
fn no_fly_zones_that_do_not_fit_are_named() {
    let error = |flags: &[&str]| {
        let args = parse(flags).unwrap();
        Scenario::new(&args, UNIFORM, 1).unwrap_err().to_string()
    };
    let everywhere = "41,12 41,13 43,13 43,12";
    let text = error(&["--no-fly-zones", everywhere]);
    assert!(text.contains("--no-fly-zones: of 1000 places none is outside"), "{text}");
    let charger = "41.84,12.42 41.84,12.44 41.85,12.44 41.85,12.42";
    assert!(Scenario::new(&parse(&["--no-fly-zones", charger]).unwrap(), UNIFORM, 1).is_ok());
    let closing = parse(&["--no-fly-zones", charger, "--battery", "on", "--orders", "5"]).unwrap();
    Scenario::new(&closing, UNIFORM, 1).unwrap();
    let text = error(&["--no-fly-zones", "41.83,12.41 41.83,12.57 41.95,12.57 41.95,12.41", "--battery", "on"]);
    assert!(text.contains("--no-fly-zones: they close all chargers"), "{text}");
    // Longitude first, as GeoJSON has it.
    let exchanged = ["--no-fly-zones", "12.47,41.89 12.49,41.89 12.48,41.91"];
    let text = error(&exchanged);
    assert!(text.contains("--no-fly-zones") && text.contains("latitude first"), "{text}");
    let header = "time,origin_lat,origin_lon,destination_lat,destination_lon";
    let file = |row: &str| input::read(format!("{header}\n0,{row}").as_bytes()).unwrap();
    let in_rome =
        Scenario::new(&parse(&exchanged).unwrap(), OrderSource::File(&file("41.8,12.4,41.95,12.5")), 1).unwrap_err();
    assert!(in_rome.to_string().contains("latitude first"), "{in_rome}");
    let paris = ["--no-fly-zones", "48.85,2.35 48.85,2.36 48.86,2.35"];
    assert!(Scenario::new(&parse(&paris).unwrap(), OrderSource::File(&file("48.8,2.3,48.9,2.4")), 1).is_ok());
    let text = Scenario::new(&parse(&[]).unwrap(), OrderSource::File(&file("12.4,41.9,12.5,41.9")), 1)
        .unwrap_err()
        .to_string();
    assert!(text.contains("--orders: the origin of order 0") && text.contains("exchanged"), "{text}");
    let text = parse(&["--no-fly-zones", "41.9"]).unwrap_err();
    assert!(text.contains("--no-fly-zones") && text.contains("no_fly[0].vertices[0] is"), "{text}");
    let book =
        input::read(b"time,origin_lat,origin_lon,destination_lat,destination_lon\n0,41.9,12.4,41.9,12.485").unwrap();
    let args = parse(&["--no-fly-zones", WALL]).unwrap();
    let text = Scenario::new(&args, OrderSource::File(&book), 1).unwrap_err().to_string();
    assert!(
        text.contains("--orders: the destination of order 0, by time from 0, is inside no_fly[0]; expected"),
        "{text}"
    );
    let text = args.validate(true).unwrap_err().to_string();
    assert!(text.contains("--no-fly-zones"), "{text}");
}

#[test]
fn orders_on_both_sides_of_the_date_line_are_neighbours() {
    let text = "time,origin_lat,origin_lon,destination_lat,destination_lon\n0,-16.8,179.95,-16.8,-179.95\n9,-16.8,-179.9,-16.9,179.9\n";
    let book = input::read(text.as_bytes()).unwrap();
    let km: Vec<f64> = book.orders.iter().map(|listed| listed.order.direct_km()).collect();
    assert!((km[0] - 10.64).abs() < 0.01 && (km[1] - 24.0).abs() < 0.1, "{km:?}");
    // Drones begin within the rectangle around the orders, which is small.
    let scenario = Scenario::new(&args("--drones 20"), OrderSource::File(&book), 1).unwrap();
    let far = |start: &dispatch_sim::Point| start.km_to(book.orders[0].order.origin);
    assert!(scenario.starts.iter().all(|start| far(start) < 30.0), "{:?}", scenario.starts);
    let place = book.frame.place(book.orders[1].order.origin);
    assert!((place.lon + 179.9).abs() < 1e-9, "{place:?}");
}

#[test]
fn a_weight_by_another_name_is_no_light_parcel() {
    let text = "time,origin_x,origin_y,destination_x,destination_y,WEIGHT\n0,0,0,1,1,8.5\n1,0,0,1,1,\n";
    for name in ["weight", "Weight", "weight_kg", "Gewicht"] {
        let book = input::read(text.replace("WEIGHT", name).as_bytes()).unwrap();
        let classes: Vec<_> = book.orders.iter().map(|listed| listed.class.name()).collect();
        assert_eq!((classes.as_slice(), book.unweighed), (&["heavy", "light"][..], 1), "{name}");
    }
    let error = input::read(text.replace("WEIGHT", "weight_lb").as_bytes()).unwrap_err();
    assert!(error.to_string().contains("line 1, weight_lb"), "{error}");
}

#[test]
fn uniform_origins_are_those_of_the_reference_world() {
    let args = args("--orders 50");
    let scenario = Scenario::new(&args, UNIFORM, 7).unwrap();
    assert_eq!((scenario.orders, scenario.starts), args.reference(7).draw());
}

#[test]
fn orders_start_at_depots_and_keep_the_utilisation() {
    for count in [1, 3] {
        let source = OrderSource::Random(depots(&count.to_string()).unwrap());
        let [first, second] = [1, 2].map(|seed| Scenario::new(&args(""), source, seed).unwrap());
        // Policies know the depots, which are the same for each seed.
        let from = |depot| second.orders.iter().filter(|order| order.origin == depot).count();
        let counts: Vec<_> = first.settings().demand.points.iter().map(|(depot, _)| from(*depot)).collect();
        assert_eq!((counts.len(), counts.iter().sum()), (count, 12_000_usize));
        assert!(counts.iter().all(|orders| orders * count > 11_000), "{counts:?}");
        let loaded_min: f64 = first.orders.iter().map(dispatch_sim::Order::direct_km).sum();
        let utilisation = loaded_min * 1.25 / 18.0 / first.orders.last().unwrap().placed_min;
        assert!((utilisation - 0.7).abs() < 0.02, "{utilisation}");
    }
}

#[test]
fn depots_avoid_no_fly_zones() {
    let args = parse(&["--no-fly-zones", WALL, "--orders", "1000"]).unwrap();
    // An origin in a zone would be an error.
    let scenario = Scenario::new(&args, OrderSource::Random(depots("100").unwrap()), 1).unwrap();
    assert!(about(&args, &scenario).contains(", 100 depots, "));
}

#[test]
fn depots_need_a_valid_count_and_random_orders() {
    for count in ["0", "1001"] {
        assert!(depots(count).unwrap_err().contains("1..=1000"));
    }
    let orders = file("");
    let args = parse(&["--orders", orders.path().to_str().unwrap(), "--depots", "3"]).unwrap();
    let error = output(&args).unwrap_err();
    assert!(error.to_string().starts_with("--depots: "), "{error}");
}
