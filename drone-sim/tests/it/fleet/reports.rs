//! The fleet with a report interval.

use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;
use kv_client::testing::{Call, Fault};

use super::{KM_PER_SEC, PER_KM, TICK_SEC, World, loaded, medium, zones};

const REPORT_SEC: f64 = 5.0;
const FROM: Point = Point::new(41.89, 12.40);
const TO: Point = Point::new(41.89, 12.56);
const WALL: &str = "41.87,12.48 41.87,12.50 41.92,12.50 41.92,12.48";

impl World {
    /// Sets the interval, and waits for the scan that follows the opening of the watch.
    async fn reporting(mut self) -> Self {
        // A missing city is looked for by scans too.
        self.kv.set(keys::ZONES_CONFIG, &zones());
        self.simulator = self.simulator.reporting_every(REPORT_SEC);
        self.until(|world, _| world.kv.count(Call::Scan) >= 2).await;
        self
    }

    /// Ticks without moving the clock until `is_done`, which gets the number of drones.
    async fn until(&mut self, is_done: impl Fn(&Self, usize) -> bool) {
        test_support::until("the fleet's state", async || {
            let drones = self.tick_after(0.0).await.unwrap().drones;
            is_done(self, drones)
        })
        .await;
    }

    /// Waits until the watch has brought all changes so far, by adding a real drone behind them.
    async fn catch_up(&mut self) {
        let count = self.kv.with(|store| store.keys(keys::DRONE_PREFIX).len());
        let marker = Drone { id: format!("marker-{count}"), self_reporting: true, ..medium(FROM) };
        self.kv.set(&keys::drone(&marker.id), &marker);
        self.until(|_, drones| drones == count + 1).await;
    }

    /// The records that `ticks` ticks write.
    async fn run(&mut self, ticks: u32) -> usize {
        let mut written = 0;
        for _ in 0..ticks {
            written += self.tick().await.written;
        }
        written
    }

    /// Flies to [`TO`]. Returns the ticks, and the places that were stored.
    async fn arrive(&mut self) -> (u32, Vec<Point>) {
        let mut places = vec![self.drone(1).pos];
        for ticks in 1..500 {
            if self.tick().await.written > 0 {
                places.push(self.drone(1).pos);
            }
            if places.last() == Some(&TO) {
                return (ticks, places);
            }
        }
        panic!("{places:?}");
    }
}

#[tokio::test]
async fn a_flight_takes_the_same_time_and_battery_with_few_requests() {
    let mut often = loaded(FROM, TO, 100.0).await;
    often.tick_after(0.0).await.unwrap();
    let (ticks, _) = often.arrive().await;
    for (has_pulse, writes) in [(false, 4), (true, 9)] {
        let mut world = loaded(FROM, TO, 100.0).await;
        if has_pulse {
            world.simulator = world.simulator.with_pulse();
        }
        let mut world = world.reporting().await;
        assert_ne!(world.drone(1).pos, FROM, "the take-off is reported at once");
        assert_eq!(world.arrive().await.0, ticks);
        assert!((world.drone(1).battery - often.drone(1).battery).abs() < 0.01);
        assert!(world.kv.count(Call::Batch) <= 2 * (writes + 1), "a read and a write for each report");
        assert_eq!((world.kv.count(Call::Scan), world.metrics.conflicts.get()), (2, 0));
        assert_eq!(world.drone(1).report_sec.get(), Some(&REPORT_SEC));
    }
}

#[tokio::test]
async fn a_new_zone_changes_the_course_at_once_and_its_corners_are_reported() {
    let mut world = loaded(FROM, TO, 100.0).await.reporting().await;
    let city = zones().with_no_fly(WALL.parse().unwrap()).unwrap();
    world.kv.set(keys::ZONES_CONFIG, &city);
    assert_eq!(world.run(12).await, 1);
    let (_, places) = world.arrive().await;
    let way = city.way(FROM, TO);
    assert_eq!(way.bends().len(), 2);
    for corner in way.bends() {
        assert!(places.iter().any(|at| at.distance_km(*corner) <= KM_PER_SEC * TICK_SEC * 1.01), "{places:?}");
    }
    assert!(places.len() < 10, "{places:?}");
}

#[tokio::test]
async fn a_new_target_is_flown_from_the_record_and_other_changes_cost_no_distance() {
    let mut world = loaded(FROM, TO, 100.0).await.reporting().await;
    assert_eq!(world.run(20).await, 0);
    world.kv.set("drone:drone-1", &Drone { feas_miss: 1, ..world.drone(1) });
    world.catch_up().await;
    assert_eq!(world.run(20).await, 1);
    let stored = world.drone(1);
    assert!(stored.pos.distance_km(FROM) > 3.0 && stored.feas_miss == 1, "{stored:?}");

    world.kv.set("drone:drone-1", &stored.release("d").unwrap().charge(None).unwrap());
    world.catch_up().await;
    let km = world.drone(1).pos.distance_km(stored.pos);
    assert!((km - KM_PER_SEC * TICK_SEC).abs() < 1e-3, "{km}");
    assert!((stored.battery - world.drone(1).battery - km * PER_KM).abs() < 1e-6);
}

#[tokio::test]
async fn changes_in_a_gap_of_the_watch_and_deletions_are_found() {
    let mut world = World::with(&[medium(FROM)]).await.reporting().await;
    world.kv.with(|store| {
        store.cut_watches();
        store.set("drone:drone-2", &Drone::new(2, &zones()));
        store.forget_changes();
    });
    world.until(|_, drones| drones == 2).await;
    world.kv.with(|store| store.remove("drone:drone-2"));
    world.kv.set("drone:drone-1", "no drone");
    world.until(|_, drones| drones == 0).await;
}

#[tokio::test]
async fn without_a_watch_the_fleet_is_scanned() {
    let mut world = World::with(&[medium(FROM)]).await;
    world.kv.fail_next(Call::Watch, 1_000, Fault::Unavailable);
    world.simulator = world.simulator.reporting_every(REPORT_SEC);
    world.tick().await;
    world.kv.set("drone:drone-1", &medium(FROM).charge(None).unwrap());
    assert_eq!(world.run(12).await, 1);
}

#[tokio::test]
async fn drones_that_start_together_stagger_their_reports() {
    let fleet: Vec<Drone> = (1..=100).map(|number| Drone::new(number, &zones())).collect();
    let mut world = World::with(&fleet).await.reporting().await;
    for _ in 0..20 {
        let written = world.run(10).await;
        assert!((7..=13).contains(&written), "{written} heartbeats in a second");
    }
}

#[tokio::test]
async fn a_slot_passes_on_when_the_battery_is_full_and_waiting_charges_nothing() {
    let low = |number| Drone::new(number, &zones()).moved(zones().zones[0].charge, 10.0, true).charge(None).unwrap();
    let mut world = World::with_slots(&[low(1), low(2)], 1).await.reporting().await;
    let written = world.run(19).await;
    let (first, second) = (world.drone(1), world.drone(2));
    assert!(first.battery >= 100.0 && written < 9, "{first:?} {written}");
    assert!(second.charge_queue == Some(0) && second.battery < 21.0, "{second:?}");
}

#[tokio::test]
async fn an_arrival_is_repeated_on_the_bus_without_a_write() {
    let mut world = loaded(TO, TO, 100.0).await.reporting().await;
    assert_eq!((world.run(25).await, world.telemetry.len()), (0, 3));
}

#[tokio::test]
async fn a_stall_makes_a_report_late_but_no_drone_jump() {
    let mut world = loaded(FROM, TO, 100.0).await.reporting().await;
    for (sec, late) in [(3.5, 0), (60.0, 1)] {
        let before = world.drone(1).pos;
        assert_eq!(world.tick_after(sec).await.unwrap().written, 1);
        world.simulator.measure_reports(world.now.steady_sec);
        assert!(world.registry.render().contains(&format!("reports_late_total {late}\n")));
        assert!(world.drone(1).pos.distance_km(before) <= (REPORT_SEC + 1.0) * KM_PER_SEC);
    }
}
