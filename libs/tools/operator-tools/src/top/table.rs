//! Orders and drones as rows that can be sorted and searched.

use std::cmp::Ordering;

use domain::alert::{Alert, AlertKind, Severity};
use domain::condition::Condition;
use domain::mission::{Action, Reason, Trouble};

use super::collect::{Drone, Order, Point, Snapshot};

/// Columns that every table has, and that fit a narrow terminal.
pub(super) const COLUMNS: usize = 5;

/// The name of the detail that a search looks at.
const REFERENCE: &str = "reference";

/// Which list is shown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Table {
    #[default]
    Orders,
    Drones,
}

/// An order or a drone.
#[derive(Debug, Clone)]
pub(super) struct Row {
    /// The first one is the id.
    pub(super) cells: Vec<String>,
    /// Names and values of what the cells leave out.
    pub(super) details: Vec<(&'static str, Option<String>)>,
    /// How grave its trouble is, if it has any.
    pub(super) severity: Option<Severity>,
}

impl Table {
    pub(super) fn headings(self) -> &'static [&'static str] {
        match self {
            Self::Orders => &["order", "status", "drone", "kg", "age s"],
            Self::Drones => &["drone", "status", "type", "batt", "zone", "report s", "note"],
        }
    }

    /// The column by which it is sorted at first.
    pub(super) fn usual_order(self) -> usize {
        match self {
            Self::Orders => COLUMNS - 1,
            Self::Drones => 0,
        }
    }

    pub(super) fn rows(self, snapshot: &Snapshot) -> Vec<Row> {
        let now = snapshot.stats.as_ref().map(|stats| stats.now);
        let alerts = snapshot.trouble.alerts.as_ref().map_or(&[][..], |list| &list.items);
        match self {
            Self::Orders => snapshot.known_orders().map(|order| Row::of_order(order, now)).collect(),
            Self::Drones => snapshot.drones.iter().map(|drone| Row::of_drone(drone, alerts, now)).collect(),
        }
    }
}

impl Row {
    fn of_order(record: &Order, now: Option<f64>) -> Self {
        let order = &record.order;
        let after = |at: Option<f64>| at.map(|at| format!("after {:.1} s", at - order.due_at()));
        let weight = record.weight.map(|kg| format!("{kg:.1}"));
        let age = now.map(|now| format!("{:.0}", (now - order.timestamp).max(0.0)));
        let expected = record.delivery_eta.zip(now).map(|(at, now)| format!("in {:.0} s", (at - now).max(0.0)));
        let due = now.map(|now| order.due_at() - now).filter(|sec| *sec >= 1.0).map(|sec| format!("in {sec:.0} s"));
        Self {
            cells: [Some(order.id.clone()), Some(order.status.clone()), record.drone_id.clone(), weight, age]
                .map(or_dash)
                .to_vec(),
            details: vec![
                (REFERENCE, record.reference.clone()),
                ("from", record.origin.map(place)),
                ("to", record.destination.map(place)),
                ("waits", record.waits_for.clone()),
                ("due", due),
                ("assigned", after(order.assigned_at)),
                ("picked up", after(order.picked_up_at)),
                ("arrived", after(order.delivered_at)),
                ("expected", expected),
                ("reason", order.reason.clone()),
            ],
            severity: None,
        }
    }

    fn of_drone(drone: &Drone, alerts: &[Alert], now: Option<f64>) -> Self {
        let battery = drone.battery.map(|pct| format!("{pct:.0}"));
        let report_age = drone.reported_at.zip(now).map(|(at, now)| format!("{:.0}", (now - at).max(0.0)));
        let condition = Condition::of(&drone.extra);
        let trouble = condition.trouble();
        let (notes, severities): (Vec<_>, Vec<_>) = notes(drone, trouble.as_ref(), alerts).into_iter().unzip();
        let severity = severities.into_iter().flatten().min();
        Self {
            cells: [
                Some(drone.id.clone()),
                drone.status.clone(),
                drone.kind.clone(),
                battery,
                drone.zone.clone(),
                report_age,
                Some(notes.join(", ")).filter(|notes| !notes.is_empty()),
            ]
            .map(or_dash)
            .to_vec(),
            details: vec![
                ("position", drone.pos.map(place)),
                ("order", drone.current_delivery.clone().or_else(|| condition.delivery_id().map(str::to_owned))),
                ("trouble", trouble.as_ref().map(Trouble::to_string)),
                ("telemetry", drone.telemetry_error.clone()),
                ("reason", drone.out_of_service.as_ref().and_then(|mark| mark.reason.clone())),
            ],
            severity,
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.cells[0]
    }

    /// Whether a cell or the reference contains `text`, which is in lower case.
    pub(super) fn contains(&self, text: &str) -> bool {
        let reference = self.details.iter().filter(|(name, _)| *name == REFERENCE).flat_map(|(_, value)| value);
        self.cells.iter().chain(reference).any(|cell| cell.to_lowercase().contains(text))
    }

    /// Compares one column. A number at the end of a cell counts by its value, so `drone-2` comes before `drone-10`.
    pub(super) fn compare(&self, other: &Self, column: usize) -> Ordering {
        let [(text, number), (other_text, other_number)] = [self, other].map(|row| {
            let cell = &row.cells[column];
            let text = cell.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            (text, cell[text.len()..].parse().unwrap_or(0.0_f64))
        });
        text.cmp(other_text).then(number.total_cmp(&other_number))
    }
}

/// What is special about a drone, each with its severity if it is trouble.
fn notes(drone: &Drone, trouble: Option<&Trouble>, alerts: &[Alert]) -> Vec<(String, Option<Severity>)> {
    let has = |kind| alerts.iter().any(|alert| alert.kind == kind && alert.drone_id.as_ref() == Some(&drone.id));
    let (critical, warning) = (Some(Severity::Critical), Some(Severity::Warning));
    let decision = trouble.map(|trouble| {
        // Short enough for 80 columns.
        let (action, severity) = match trouble.action {
            Action::Hold if trouble.reason == Reason::LowBattery => ("holds", critical),
            Action::Hold => ("holds", warning),
            Action::ChargeFirst => ("charges", warning),
            Action::ReturnParcel => ("returns", warning),
            Action::StayOnGround => ("grounded", warning),
        };
        (format!("{action}: {}", trouble.reason.name()), severity)
    });
    let note = |applies: bool, text: &str, severity| applies.then(|| (text.to_owned(), severity));
    let notes = [
        note(drone.silent, "silent", critical),
        note(drone.stranded, "stranded", critical),
        decision,
        note(has(AlertKind::DroneInNoFlyZone), "in a no-fly zone", critical),
        note(has(AlertKind::DroneOutsideArea), "outside the area", warning),
        note(drone.out_of_service.is_some(), "out of service", None),
    ];
    let faults = Condition::of(&drone.extra).faults();
    let faults = faults.list().map(|fault| (fault.name().to_owned(), warning));
    notes.into_iter().flatten().chain(faults).collect()
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

fn place(Point { lat, lon }: Point) -> String {
    format!("{lat:.4}, {lon:.4}")
}
