//! Compares what drones report with what they were told to do, and derives their [`Faults`]. No I/O and no clock.
//!
//! Time counts only from one report of a drone to its next, and a gap at most as [`GAP_SHARE`] of a limit. So silence, outages and clock
//! jumps cause no fault. A restart resets the counts, and the faults stay in the records.

use std::collections::HashMap;

use domain::drone::{Drone, DroneStatus, HEARTBEAT_SEC, Sign};
use domain::energy::FULL_PCT;
use domain::faults::Faults;
use domain::geo::Point;
use domain::mission::{Action, Reason};

use crate::rules::Rules;
use crate::silence::GAP_SHARE;
use crate::state::progress::{Progress, Task};

/// Flight minutes that a drone has for its checks and its take-off.
const STALL_MIN: f64 = 5.0;

/// The least time for that in a fast simulation, unless a silent drone is lost sooner. Seconds.
const STALL_FLOOR_SEC: f64 = 20.0;

/// A real drone has moved once it is this far away. Less may be the jitter of its position.
const MOVED_KM: f64 = 0.1;

/// Charging has stalled if the time that is planned for this many percent brings nothing. Real batteries charge slowly when nearly full.
const PLANNED_GAIN_PCT: f64 = 10.0;

/// The least rise beyond the noise of the readings that counts as charging, percent.
const GAIN_PCT: f64 = 0.1;

/// Readings of an unchanged battery differ by at most this, percent.
const JITTER_PCT: f64 = 2.0;

/// A drone whose charge has ended may be sent to charge again after this many times the limit, because the charger may be repaired.
const RETRY_FACTOR: f64 = 3.0;

/// A drone that uses the report API announces its next report within this time. No gateway shows it as silent sooner by default.
const REPORT_DUE_SEC: f64 = 4.0;

/// The same for a drone that only has to send heartbeats.
const HEARTBEAT_DUE_SEC: f64 = HEARTBEAT_SEC + 1.5;

/// The recent behaviour of each drone.
#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    tracks: HashMap<String, Track>,
}

impl Watchdog {
    /// Notes a record from a scan at `now`, Unix seconds. `target` is where its order leads. Returns its faults if they must change.
    pub(crate) fn observe(&mut self, drone: &Drone, target: Option<Point>, now: f64, rules: &Rules) -> Option<Faults> {
        let Some(track) = self.tracks.get_mut(&drone.id) else {
            self.tracks.insert(drone.id.clone(), Track::new(drone, now));
            return None;
        };
        let gap_sec = track.note_report(drone, now);
        if gap_sec > 0.0 {
            track.progress.note(task(drone, target, rules), drone, now, rules);
        }
        let mut faults = drone.faults();
        track.follow_record(drone, &faults);
        track.check_movement(drone, must_fly(drone, target, rules), gap_sec, rules, &mut faults);
        track.check_charging(drone, gap_sec, rules, &mut faults);
        (faults != track.faults).then_some(faults)
    }

    /// Forgets the drones that have left the fleet.
    pub(crate) fn retain(&mut self, is_there: impl Fn(&str) -> bool) {
        self.tracks.retain(|id, _| is_there(id));
    }

    /// For how many seconds `drone` had not reported at the last scan. 0 if it sends no heartbeats.
    pub(crate) fn quiet_sec(&self, drone: &Drone) -> f64 {
        let track = drone.seen_at.and_then(|_| self.tracks.get(&drone.id));
        let unchanged = track.filter(|track| track.sign == drone.sign());
        unchanged.map_or(0.0, |track| track.scanned_at - track.heard_at)
    }

    /// The share of its planned speed at which `drone` flies or charges.
    pub(crate) fn rate(&self, drone: &Drone) -> f64 {
        self.tracks.get(&drone.id).map_or(1.0, |track| track.progress.rate)
    }

    /// Whether the last report of `drone` is known to be recent. True if it sends no heartbeats.
    pub(crate) fn has_fresh_report(&self, drone: &Drone) -> bool {
        drone.seen_at.is_none()
            || (self.tracks.get(&drone.id).is_some_and(|track| track.is_dated) && !self.is_overdue(drone))
    }

    /// Whether the next report of `drone` is late.
    pub(crate) fn is_overdue(&self, drone: &Drone) -> bool {
        let due_sec = if drone.self_reporting { REPORT_DUE_SEC } else { HEARTBEAT_DUE_SEC };
        self.quiet_sec(drone) > due_sec
    }
}

#[derive(Debug)]
struct Track {
    sign: Sign,
    heard_at: f64,
    /// Whether `heard_at` is the time of a report, and not only of the first scan.
    is_dated: bool,
    progress: Progress,
    scanned_at: f64,
    /// The faults in its record.
    faults: Faults,
    /// The place that it has not left for `still_sec`.
    anchor: Point,
    still_sec: f64,
    /// The battery level that it has not exceeded for `flat_sec`.
    peak_pct: f64,
    flat_sec: f64,
    last_pct: f64,
    /// The largest fall between two readings of this charge. A rise of that size shows nothing.
    noise_pct: f64,
}

impl Track {
    fn new(drone: &Drone, now: f64) -> Self {
        // Only a gateway's time stamp is comparable with this clock.
        let stamped_at = drone.seen_at.filter(|_| drone.self_reporting);
        Self {
            sign: drone.sign(),
            heard_at: stamped_at.map_or(now, |at| at.min(now)),
            is_dated: stamped_at.is_some(),
            progress: Progress::new(Task::Rest, drone, now),
            scanned_at: now,
            faults: drone.faults(),
            anchor: drone.pos,
            still_sec: 0.0,
            peak_pct: drone.battery,
            flat_sec: 0.0,
            last_pct: drone.battery,
            noise_pct: 0.0,
        }
    }

    /// Returns the seconds since the previous report, or 0 if this is no new one.
    fn note_report(&mut self, drone: &Drone, now: f64) -> f64 {
        self.scanned_at = now;
        if self.sign == drone.sign() {
            return 0.0;
        }
        (self.sign, self.is_dated) = (drone.sign(), true);
        (now - std::mem::replace(&mut self.heard_at, now)).max(0.0)
    }

    /// Restarts the counts when a fault was set or cleared, so that this dispatcher undoes neither another's decision nor an operator's.
    fn follow_record(&mut self, drone: &Drone, faults: &Faults) {
        if faults.not_moving != self.faults.not_moving {
            (self.anchor, self.still_sec) = (drone.pos, 0.0);
        }
        if (faults.battery_limit, faults.charge_ended) != (self.faults.battery_limit, self.faults.charge_ended) {
            (self.peak_pct, self.flat_sec) = (drone.battery, 0.0);
        }
        self.faults.clone_from(faults);
    }

    fn check_movement(&mut self, drone: &Drone, must_fly: bool, gap_sec: f64, rules: &Rules, faults: &mut Faults) {
        let has_moved =
            drone.pos != self.anchor && (drone.is_of_simulator() || drone.pos.distance_km(self.anchor) > MOVED_KM);
        if faults.not_moving {
            faults.not_moving = !has_moved;
        } else if has_moved || !must_fly {
            (self.anchor, self.still_sec) = (drone.pos, 0.0);
        } else {
            let limit_sec = stall_sec(rules);
            self.still_sec += gap_sec.min(GAP_SHARE * limit_sec);
            faults.not_moving = self.still_sec > limit_sec;
        }
    }

    fn check_charging(&mut self, drone: &Drone, gap_sec: f64, rules: &Rules, faults: &mut Faults) {
        let limit_sec = stall_sec(rules).max(PLANNED_GAIN_PCT / rules.pace.charge_pct_per_sec);
        self.flat_sec += gap_sec.min(GAP_SHARE * limit_sec);
        let is_usable = drone.battery > rules.critical_battery_pct;
        let is_full = drone.battery >= rules.full_after_pct && !faults.charge_ended;
        faults.battery_limit = (faults.battery_limit).filter(|pct| drone.battery <= pct + JITTER_PCT && !is_full);
        let must_gain = must_gain(drone, rules);
        let fall_pct = std::mem::replace(&mut self.last_pct, drone.battery) - drone.battery;
        if !must_gain {
            // The fall on the last stretch to the charger is no noise.
            (self.last_pct, self.noise_pct) = (0.0, 0.0);
        } else if fall_pct <= JITTER_PCT {
            self.noise_pct = self.noise_pct.max(fall_pct);
        }
        // A battery that was swapped for an emptier one charges from there.
        let has_changed = drone.battery >= self.peak_pct + self.noise_pct + GAIN_PCT
            || drone.battery < self.peak_pct - PLANNED_GAIN_PCT;
        if faults.charge_ended {
            let is_recent = self.flat_sec < RETRY_FACTOR * limit_sec;
            faults.charge_ended = faults.battery_limit.is_some() && drone.at_charge && is_usable && is_recent;
        } else if has_changed || !must_gain {
            (self.peak_pct, self.flat_sec) = (drone.battery, 0.0);
        } else if self.flat_sec > limit_sec {
            (faults.battery_limit, faults.charge_ended) = (Some(self.peak_pct), is_usable);
        }
    }
}

fn stall_sec(rules: &Rules) -> f64 {
    rules.pace.clock_sec(STALL_MIN).max(STALL_FLOOR_SEC.min(rules.drone_lost_sec))
}

fn task(drone: &Drone, target: Option<Point>, rules: &Rules) -> Task {
    if target.is_some() || must_fly(drone, target, rules) {
        Task::Fly(target.or(drone.charge_at))
    } else if must_gain(drone, rules) {
        Task::Charge
    } else {
        Task::Rest
    }
}

fn must_fly(drone: &Drone, target: Option<Point>, rules: &Rules) -> bool {
    let has_way = match drone.status {
        DroneStatus::Busy => target.is_some_and(|target| drone.pos.distance_km(target) > rules.arrive_eps_km),
        _ => drone.is_sent_to_charge() && !drone.is_at_its_charger(),
    };
    has_way && !(drone.trouble()).is_some_and(|trouble| matches!(trouble.action, Action::Hold | Action::StayOnGround))
}

/// Whether it has a slot, and stays there for its battery's sake.
fn must_gain(drone: &Drone, rules: &Rules) -> bool {
    let wanted_pct = || match drone.trouble() {
        Some(trouble) if trouble.reason != Reason::LowBattery => rules.full_after_pct,
        _ => FULL_PCT,
    };
    drone.is_sent_to_charge()
        && drone.is_at_its_charger()
        && drone.landed() != Some(false)
        && drone.charge_queue.is_none_or(|place| place == 0)
        && drone.battery < wanted_pct()
}
