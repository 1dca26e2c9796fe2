//! Orders and drones as rows that can be sorted and searched.

use std::cmp::Ordering;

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
        match self {
            Self::Orders => snapshot.known_orders().map(|order| Row::of_order(order, now)).collect(),
            Self::Drones => snapshot.drones.iter().map(|drone| Row::of_drone(drone, now)).collect(),
        }
    }
}

impl Row {
    fn of_order(record: &Order, now: Option<f64>) -> Self {
        let order = &record.order;
        let after = |at: Option<f64>| at.map(|at| format!("after {:.1} s", at - order.due_at()));
        let weight = record.weight.map(|kg| format!("{kg:.1}"));
        let age = now.map(|now| format!("{:.0}", (now - order.timestamp).max(0.0)));
        let expected = record
            .delivery_eta
            .zip(now)
            .map(|(at, now)| format!("in {:.0} s", (at - now).max(0.0)));
        let due = now
            .map(|now| order.due_at() - now)
            .filter(|sec| *sec >= 1.0)
            .map(|sec| format!("in {sec:.0} s"));
        Self {
            cells: [
                Some(order.id.clone()),
                Some(order.status.clone()),
                record.drone_id.clone(),
                weight,
                age,
            ]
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
        }
    }

    fn of_drone(drone: &Drone, now: Option<f64>) -> Self {
        let battery = drone.battery.map(|pct| format!("{pct:.0}"));
        let report_age = drone
            .reported_at
            .zip(now)
            .map(|(at, now)| format!("{:.0}", (now - at).max(0.0)));
        let notes = [
            (drone.silent, "silent"),
            (drone.stranded, "stranded"),
            (drone.out_of_service.is_some(), "out of service"),
        ];
        let notes: Vec<_> = notes
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, note)| *note)
            .collect();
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
                ("order", drone.current_delivery.clone()),
                ("telemetry", drone.telemetry_error.clone()),
                (
                    "reason",
                    drone.out_of_service.as_ref().and_then(|mark| mark.reason.clone()),
                ),
            ],
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.cells[0]
    }

    /// Whether a cell or the reference contains `text`, which is in lower case.
    pub(super) fn contains(&self, text: &str) -> bool {
        let reference = self
            .details
            .iter()
            .filter(|(name, _)| *name == REFERENCE)
            .flat_map(|(_, value)| value);
        self.cells
            .iter()
            .chain(reference)
            .any(|cell| cell.to_lowercase().contains(text))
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

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

fn place(Point { lat, lon }: Point) -> String {
    format!("{lat:.4}, {lon:.4}")
}
