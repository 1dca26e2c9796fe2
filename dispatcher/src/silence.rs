//! Which drones have fallen silent, and which are heard of again.
//!
//! A drone is *heard of* when a field changes that only its simulator or autopilot writes ([`Drone::sign`]): place, battery, or the heartbeat of one that
//! stands. What the dispatcher writes does not count, nor does an invalid record.
//!
//! **Silence is measured against the other drones.** Time counts only while some drone is heard of. If the simulator, the KV, the network
//! or the dispatcher is down, all drones are silent and none is lost. The only drone of a fleet is never lost. A gap between two signs of
//! life counts as at most [`GAP_SHARE`] of the limit. So after an outage, the first drone to report leaves the others time to follow. Clock
//! jumps do not matter, and a restart resets the count.
//!
//! **Limits.** A drone that flies an order is lost after `DRONE_LOST_SEC`. Any other drone's record may change only at heartbeats, so it
//! must also miss [`BEATS`] of them. It is never lost if its record has no heartbeats, as when a script wrote it. A drone that gets an
//! order has `DRONE_LOST_SEC` from then on to report, unless it misses its heartbeats first: until then it was allowed to be quiet.
//!
//! **Work on the ground.** No silence counts while a drone [may be switched off](Drone::may_be_switched_off). One that stands at a charger
//! with a parcel has time for a battery swap even if nobody has stopped it.

use std::collections::HashMap;

use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC, Sign};
use domain::geo::Point;

use crate::fleet::{Change, DroneChange};

/// A silence of the whole fleet counts as at most this share of `DRONE_LOST_SEC`.
pub(crate) const GAP_SHARE: f64 = 1.0 / 3.0;

/// Heartbeats that a standing drone may miss.
pub(crate) const BEATS: f64 = 3.0;

/// Seconds that a crew has to swap the battery of a drone with a parcel, without stopping it.
const BATTERY_SWAP_SEC: f64 = 15.0 * 60.0;

/// When each drone was last heard of.
#[derive(Debug, Default)]
pub struct Silence {
    /// The clock that silence is measured on, in seconds. It advances only when some drone is heard of.
    clock_sec: f64,
    /// When any drone was last heard of, Unix seconds.
    last_report_at: Option<f64>,
    heard: HashMap<String, Contact>,
}

#[derive(Debug)]
struct Contact {
    /// `None` until a valid record is seen.
    sign: Option<Sign>,
    at_sec: f64,
    /// The drone gave a sign of life since the last look at the fleet.
    is_new: bool,
    was_lost: bool,
    /// The drone gave a sign of life since it was lost.
    is_back: bool,
    /// When it became busy, on the clock of silence; `None` while it is not.
    busy_at_sec: Option<f64>,
    has_heartbeats: bool,
}

impl Contact {
    /// Whether it got its order less than `limit_sec` ago, and would not be lost yet without that order.
    fn is_starting(&self, clock_sec: f64, limit_sec: f64) -> bool {
        let missed_beats = self.has_heartbeats && clock_sec - self.at_sec >= BEATS * HEARTBEAT_SEC;
        !missed_beats && self.busy_at_sec.is_some_and(|since| clock_sec - since < limit_sec)
    }
}

impl Silence {
    /// Takes note of a record that was read. The first sight of a drone is no sign of life.
    pub fn note(&mut self, drone: &Drone) {
        self.note_sign(&drone.id, Some(drone.sign()), drone.status == DroneStatus::Lost);
        if let Some(heard) = self.heard.get_mut(&drone.id) {
            let since = heard.busy_at_sec.unwrap_or(self.clock_sec);
            heard.busy_at_sec = (drone.status == DroneStatus::Busy).then_some(since);
            heard.has_heartbeats = drone.seen_at.is_some();
            if may_be_silent(drone) {
                // Once resumed, it has the whole limit to start up.
                heard.at_sec = self.clock_sec;
            }
        }
    }

    /// Takes note of an invalid record, which is no sign of life.
    pub(crate) fn note_invalid(&mut self, id: &str, is_lost: bool) {
        self.note_sign(id, None, is_lost);
    }

    fn note_sign(&mut self, id: &str, sign: Option<Sign>, is_lost: bool) {
        let Some(known) = self.heard.get_mut(id) else {
            let heard = Contact {
                sign,
                at_sec: self.clock_sec,
                is_new: false,
                was_lost: is_lost,
                is_back: false,
                busy_at_sec: None,
                has_heartbeats: false,
            };
            self.heard.insert(id.to_owned(), heard);
            return;
        };
        if sign.is_some() && known.sign != sign {
            known.is_back |= known.was_lost;
            known.is_new = true;
            known.sign = sign;
        }
        known.is_back &= is_lost;
        known.was_lost = is_lost;
    }

    /// Records a complete scan of the fleet at `now` (Unix seconds). `is_there` tells whether an id is still in the fleet.
    pub fn looked(&mut self, now: f64, lost_sec: f64, is_there: impl Fn(&str) -> bool) {
        self.heard.retain(|id, _| is_there(id));
        if !self.heard.values().any(|heard| heard.is_new) {
            return;
        }
        let gap_sec = self.last_report_at.map_or(0.0, |before| now - before);
        self.clock_sec += gap_sec.clamp(0.0, GAP_SHARE * lost_sec);
        self.last_report_at = Some(now);
        for heard in self.heard.values_mut().filter(|heard| heard.is_new) {
            heard.is_new = false;
            heard.at_sec = self.clock_sec;
        }
    }

    /// The last valid position of the drone `id`, if it is lost.
    #[must_use]
    pub(crate) fn lost_at(&self, id: &str) -> Option<Point> {
        Some(self.heard.get(id).filter(|heard| heard.was_lost)?.sign?.pos)
    }

    /// Whether the drone `id` has been silent for at least `limit_sec`, and has had its time to start a new order.
    #[must_use]
    pub(crate) fn has_lasted(&self, id: &str, limit_sec: f64) -> bool {
        let heard = self.heard.get(id);
        heard.is_some_and(|heard| {
            !heard.is_new && self.clock_sec - heard.at_sec >= limit_sec && !heard.is_starting(self.clock_sec, limit_sec)
        })
    }

    /// The drones that are lost now, and those that are found again.
    pub fn plan<'a>(&self, drones: impl Iterator<Item = &'a Drone>, lost_sec: f64) -> Vec<DroneChange> {
        let change = |drone: &Drone| {
            let heard = self.heard.get(&drone.id)?;
            if drone.status == DroneStatus::Lost {
                return heard.is_back.then_some((Change::Found, "reporting again"));
            }
            let swap_sec = if is_swapping_battery(drone) { BATTERY_SWAP_SEC } else { 0.0 };
            let limit_sec = limit_sec(drone.status, drone.seen_at.is_some(), lost_sec)?.max(swap_sec);
            let is_lost = self.has_lasted(&drone.id, limit_sec);
            is_lost.then_some((Change::Lose { last: heard.sign? }, "silent for too long"))
        };
        drones
            .filter_map(|drone| {
                let (change, why) = change(drone)?;
                Some(DroneChange { drone_id: drone.id.clone(), change, why })
            })
            .collect()
    }
}

/// Whether `drone` may be switched off. A recall ends that only with its next report, because until then it knows of none.
pub(crate) fn may_be_silent(drone: &Drone) -> bool {
    let has_missed_recall = (drone.recall.zip(drone.seen_at)).is_some_and(|(recall, seen_at)| seen_at < recall.since);
    drone.may_be_switched_off() || (has_missed_recall && drone.recall_cancelled().may_be_switched_off())
}

/// Whether a battery swap would explain the silence of `drone`: it has landed at a charger with its parcel.
pub(crate) fn is_swapping_battery(drone: &Drone) -> bool {
    drone.is_at_its_charger() && drone.keeps_parcel() && drone.landed() != Some(false)
}

/// After how many seconds of silence a drone is lost; `None` for one that may be silent.
pub(crate) fn limit_sec(status: DroneStatus, has_heartbeats: bool, lost_sec: f64) -> Option<f64> {
    match status {
        DroneStatus::Busy => Some(lost_sec),
        DroneStatus::Idle | DroneStatus::Charging | DroneStatus::Retiring => {
            has_heartbeats.then(|| lost_sec.max(BEATS * HEARTBEAT_SEC))
        }
        DroneStatus::Inactive | DroneStatus::Lost => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use domain::drone::{Drone, DroneStatus};
    use domain::geo::Point;
    use domain::mission::{Action, Reason, Trouble};

    use super::Silence;
    use crate::testing::drone;

    const LOST_SEC: f64 = 30.0;

    struct Watched {
        silence: Silence,
        fleet: Vec<Drone>,
        now: f64,
        lost_sec: f64,
    }

    impl Watched {
        fn new(fleet: Vec<Drone>) -> Self {
            let mut watched = Self { silence: Silence::default(), fleet, now: 1_000.0, lost_sec: LOST_SEC };
            watched.look();
            watched
        }

        fn look(&mut self) {
            for drone in &self.fleet {
                self.silence.note(drone);
            }
            let fleet = &self.fleet;
            self.silence.looked(self.now, self.lost_sec, |id| fleet.iter().any(|drone| drone.id == id));
        }

        /// Lets `seconds` pass, with a scan every half second. The drones in `beating` send heartbeats.
        fn pass(&mut self, seconds: f64, beating: &[usize]) {
            let end = self.now + seconds;
            while self.now < end {
                self.now += 0.5;
                for &index in beating {
                    self.fleet[index].seen_at = Some(self.now);
                }
                self.look();
            }
        }

        fn planned(&self) -> Vec<(String, &'static str)> {
            let plan = self.silence.plan(self.fleet.iter(), self.lost_sec);
            plan.into_iter().map(|change| (change.drone_id, change.change.name())).collect()
        }
    }

    fn fleet() -> Vec<Drone> {
        let at = |number| Drone { seen_at: Some(1.0), ..drone(number, Point::new(41.9, 12.5), 80.0) };
        vec![at(1).take("d").unwrap(), at(2), at(3)]
    }

    fn lose(id: &str) -> Vec<(String, &'static str)> {
        vec![(id.to_owned(), "lose")]
    }

    #[test]
    fn a_drone_is_lost_if_it_is_silent_while_others_report() {
        let mut watched = Watched::new(fleet());
        watched.pass(29.0, &[1, 2]);
        assert_eq!(watched.planned(), []);
        watched.pass(2.0, &[1, 2]);
        assert_eq!(watched.planned(), lose("drone-1"));
        // One sign of life resets the silence.
        watched.pass(0.5, &[0]);
        assert_eq!(watched.planned(), []);
    }

    #[test]
    fn a_stopped_drone_may_be_switched_off_only_on_the_ground() {
        let mut drones = fleet();
        drones[1] = drones[1].with_landed(Some(true)).taken_out(None, 0.0);
        drones[2] = drones[2].taken_out(None, 0.0);
        let mut watched = Watched::new(drones);
        watched.pass(2_000.0, &[0]);
        assert_eq!(watched.planned(), lose("drone-3"));
        watched.fleet[1].out_of_service = None;
        watched.pass(28.0, &[0, 2]);
        assert_eq!(watched.planned(), []);
        watched.pass(3.0, &[0, 2]);
        assert_eq!(watched.planned(), lose("drone-2"));
    }

    #[test]
    fn a_drone_with_a_parcel_at_a_charger_has_time_for_a_battery_swap() {
        let mut trouble = Trouble::new(Action::ChargeFirst, Reason::LowBattery);
        trouble.delivery_id = Some("parcel".to_owned());
        let mut drones = fleet();
        drones[1] = drones[1].charge(None).unwrap().with_trouble(Some(&trouble));
        drones[1].at_charge = true;
        let mut watched = Watched::new(drones);
        watched.pass(890.0, &[0, 2]);
        assert_eq!(watched.planned(), []);
        watched.pass(20.0, &[0, 2]);
        assert_eq!(watched.planned(), lose("drone-2"));
    }

    #[test]
    fn an_idle_drone_has_a_longer_timeout_and_none_without_heartbeats() {
        let mut drones = fleet();
        drones[2].seen_at = None;
        let mut watched = Watched::new(drones);
        watched.pass(100.0, &[0]);
        assert_eq!(watched.planned(), lose("drone-2"));
        watched.fleet[1].status = DroneStatus::Inactive;
        assert_eq!(watched.planned(), [], "who is parked may be silent");
    }

    /// `drone-2` stands silent for `stood_sec`, gets an order and stays silent. Returns how long after that it is lost.
    fn lost_after_order(lost_sec: f64, stood_sec: f64, seen_at: Option<f64>) -> Duration {
        let mut drones = fleet();
        drones[1].seen_at = seen_at;
        let mut watched = Watched::new(drones);
        watched.lost_sec = lost_sec;
        watched.pass(0.5 + stood_sec, &[0, 2]);
        watched.fleet[1] = watched.fleet[1].take("e").unwrap();
        watched.look();
        let start = watched.now;
        while watched.planned().is_empty() && watched.now - start < 100.0 {
            watched.pass(0.5, &[0, 2]);
        }
        assert_eq!(watched.planned(), lose("drone-2"));
        Duration::from_secs_f64(watched.now - start)
    }

    #[test]
    fn an_order_does_not_make_the_time_since_the_last_heartbeat_too_long() {
        assert_eq!(lost_after_order(3.0, 9.0, Some(1.0)), Duration::from_secs(3));
        assert_eq!(lost_after_order(LOST_SEC, 3_600.0, None), Duration::from_secs(30), "a script's drone");
    }

    #[test]
    fn an_order_does_not_extend_the_time_of_a_drone_that_misses_its_heartbeats() {
        assert_eq!(lost_after_order(3.0, 29.0, Some(1.0)), Duration::from_secs(1));
        assert_eq!(lost_after_order(LOST_SEC, 20.0, Some(1.0)), Duration::from_secs(10));
        assert_eq!(lost_after_order(60.0, 20.0, Some(1.0)), Duration::from_secs(40));
    }

    #[test]
    fn when_all_are_silent_nobody_is_lost() {
        let mut watched = Watched::new(fleet());
        watched.pass(20.0, &[0, 1, 2]);
        watched.pass(1_000.0, &[]);
        assert_eq!(watched.planned(), [], "the simulator was away");
        // The simulator is back, and one drone reports first. The others still have time.
        watched.pass(15.0, &[1]);
        assert_eq!(watched.planned(), []);
        watched.pass(1.0, &[0, 2]);
        watched.pass(25.0, &[1]);
        assert_eq!(watched.planned(), []);
    }

    #[test]
    fn unobserved_time_is_not_silence() {
        let mut watched = Watched::new(fleet());
        watched.pass(5.0, &[0, 1, 2]);
        watched.now += 3_600.0;
        watched.fleet[1].seen_at = Some(watched.now);
        watched.look();
        assert_eq!(watched.planned(), [], "the dispatcher or the KV was away");
        watched.now -= 7_200.0;
        watched.look();
        watched.pass(5.0, &[0, 1, 2]);
        assert_eq!(watched.planned(), [], "nor does a clock that jumps");
    }

    #[test]
    fn a_lost_drone_is_found_when_it_reports() {
        let mut watched = Watched::new(fleet());
        let last = watched.fleet[0].sign();
        watched.fleet[0] = watched.fleet[0].lose(&last).unwrap();
        watched.pass(50.0, &[1, 2]);
        assert_eq!(watched.planned(), []);
        watched.pass(0.5, &[0]);
        assert_eq!(watched.planned(), [("drone-1".to_owned(), "found")]);
        // Also by a dispatcher that has only just started.
        let mut other = Watched::new(watched.fleet.clone());
        assert_eq!(other.planned(), []);
        other.pass(0.5, &[0]);
        assert_eq!(other.planned(), [("drone-1".to_owned(), "found")]);
        let found = watched.fleet[0].found().unwrap();
        watched.fleet[0] = found;
        watched.look();
        assert_eq!(watched.planned(), []);
    }
}
