//! The aircraft of the sequences about stops, and the few places at which it can be.

use domain::geo::Point;
use domain::mission::GoalAction;

pub(super) const CHARGER: Point = Point::new(41.935, 12.427_499_999_999_998);
/// Two kilometres from the charger.
pub(super) const FIELD: Point = Point::new(41.917, 12.4275);
/// A hundred metres from the field.
const BESIDE_FIELD: Point = Point::new(41.916, 12.4275);
pub(super) const ORIGIN: Point = Point::new(41.917, 12.44);
pub(super) const DESTINATION: Point = Point::new(41.917, 12.455);
/// A zone around the field.
pub(super) const ZONE: &str = "41.914,12.424 41.914,12.431 41.920,12.431 41.920,12.424";

/// Enough for the way from the field to the charger, but not for waiting. Percent.
pub(super) const LOW_BATTERY: f64 = 8.0;

/// Without `landed`, only a battery that has fallen shows a flight.
const TAKE_OFF_PCT: f64 = 2.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pilot {
    /// A real drone that reports `landed`, and lands when it has no task.
    Landing,
    /// A real drone that does not report `landed`. Anywhere but at the charger it counts as flying.
    Hovering,
    /// drone-sim, which reads only the record. It is on the ground only at a charger, and without a task.
    Simulated,
}

#[derive(Debug, Clone)]
pub(super) struct Craft {
    pub(super) pilot: Pilot,
    pub(super) pos: Point,
    pub(super) battery: f64,
    pub(super) is_landed: bool,
    /// Where its last goal leads, and whether it lands there.
    heading: Option<(Point, bool)>,
}

impl Craft {
    pub(super) const fn new(pilot: Pilot, pos: Point, is_landed: bool) -> Self {
        Self { pilot, pos, battery: 90.0, is_landed, heading: None }
    }

    pub(super) fn is_at_charger(&self) -> bool {
        self.pos == CHARGER
    }

    pub(super) const fn is_at_field(&self) -> bool {
        matches!(self.pos, FIELD | BESIDE_FIELD)
    }

    /// Takes off for `to`, or else does `action` where it is.
    pub(super) fn follow(&mut self, action: GoalAction, to: Option<Point>) {
        let lands = action == GoalAction::Stay || (action != GoalAction::Hold && self.pilot != Pilot::Simulated);
        self.heading = to.map(|to| (to, lands && action != GoalAction::Stay));
        if to.is_none() {
            self.land_if(lands);
        } else if std::mem::take(&mut self.is_landed) {
            self.battery -= TAKE_OFF_PCT;
            self.pos = if self.pos == FIELD { BESIDE_FIELD } else { FIELD };
        }
    }

    pub(super) fn arrive(&mut self) {
        if let Some((to, lands)) = self.heading.take() {
            self.pos = to;
            self.land_if(lands);
        }
    }

    /// Its crew or its failsafe brings it down.
    pub(super) fn switch_off(&mut self) {
        self.heading = None;
        self.land_if(true);
    }

    fn land_if(&mut self, lands: bool) {
        self.is_landed |= self.is_at_charger() || (lands && self.pilot != Pilot::Hovering);
    }
}
