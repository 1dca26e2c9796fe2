//! The CSV of a report about orders: one row for each.

use distributor_api::report_file::FILE_MAX_BYTES;
use distributor_api::subscription::ReportType;
use domain::delivery::{DeliveryStatus, HistoryEntry};
use domain::order::due_at;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::Value;
use service::auth::DEFAULT_TENANT;

use super::local_time::with_offset;
use super::spreadsheet::{Spreadsheet, as_text};
use crate::model::events::order::timestamp;
use crate::model::messages::presentation::Presentation;

/// Spreadsheets and programs rely on the positions, so a new column goes last.
const COLUMNS: [&str; 17] = [
    "order_id",
    "reference",
    "status",
    "placed_at",
    "assigned_at",
    "picked_up_at",
    "delivered_at",
    "failed_at",
    "cancelled_at",
    "deadline",
    "late",
    "minutes_to_a_drone",
    "minutes_to_the_customer",
    "drone_id",
    "weight_kg",
    "reason",
    "tenant",
];

/// The fields of an order's record that reports use. Times are Unix seconds.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Order {
    pub(super) id: String,
    pub(super) status: DeliveryStatus,
    pub(super) timestamp: f64,
    pub(super) assigned_at: Option<f64>,
    pub(super) picked_up_at: Option<f64>,
    pub(super) delivered_at: Option<f64>,
    pub(super) failed_at: Option<f64>,
    pub(super) cancelled_at: Option<f64>,
    pub(super) deadline: Option<f64>,
    pub(super) not_before: Option<f64>,
    pub(super) reference: Option<String>,
    pub(super) reason: Option<String>,
    #[serde(default)]
    pub(super) history: Vec<HistoryEntry>,
    // An order counts even if one of these has an unexpected type.
    #[serde(default)]
    drone_id: Value,
    #[serde(default)]
    weight: Value,
    #[serde(default)]
    tenant: Value,
}

impl Order {
    pub(super) fn tenant(&self) -> &str {
        self.tenant.as_str().unwrap_or(DEFAULT_TENANT)
    }

    pub(super) fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| self.delivered_at > Some(deadline))
    }

    /// The minutes from when it was due until `at`.
    pub(super) fn minutes_until(&self, at: f64) -> f64 {
        (at - due_at(self.timestamp, self.not_before)) / 60.0
    }
}

/// A table that ends with the row that reaches [`FILE_MAX_BYTES`].
#[derive(Debug)]
pub(crate) struct OrderTable {
    sheet: Spreadsheet,
    zone: TimeZone,
    is_for_spreadsheets: bool,
    rows: usize,
    left_out: usize,
}

impl OrderTable {
    pub(crate) fn is_part_of(kind: ReportType) -> bool {
        matches!(kind, ReportType::Performance | ReportType::Risk | ReportType::Collected)
    }

    pub(super) fn new(presentation: &Presentation) -> Self {
        Self {
            sheet: Spreadsheet::new(COLUMNS),
            zone: presentation.zone(),
            is_for_spreadsheets: presentation.is_for_spreadsheets,
            rows: 0,
            left_out: 0,
        }
    }

    /// What counts as late depends on the report.
    pub(super) fn add(&mut self, order: &Order, is_late: bool) {
        if self.sheet.size_bytes() >= FILE_MAX_BYTES {
            self.left_out += 1;
            return;
        }
        let time = |at: Option<f64>| at.map(|at| with_offset(timestamp(at), &self.zone));
        let minutes = |at: Option<f64>| at.map(|at| format!("{:.1}", order.minutes_until(at)));
        let text = |text: &str| as_text(text, self.is_for_spreadsheets);
        let row: [Option<String>; COLUMNS.len()] = [
            Some(order.id.clone()),
            order.reference.as_deref().map(text),
            Some(order.status.name().to_owned()),
            time(Some(order.timestamp)),
            time(order.assigned_at),
            time(order.picked_up_at),
            time(order.delivered_at),
            time(order.failed_at),
            time(order.cancelled_at),
            time(order.deadline),
            Some(is_late.to_string()),
            minutes(order.assigned_at),
            minutes(order.delivered_at),
            order.drone_id.as_str().map(text),
            order.weight.as_number().map(ToString::to_string),
            order.reason.clone(),
            Some(text(order.tenant())),
        ];
        self.sheet.add(row.map(Option::unwrap_or_default));
        self.rows += 1;
    }

    /// None if it has all orders.
    pub(crate) fn warning(&self) -> Option<String> {
        let (rows, all, max_mib) = (self.rows, self.rows + self.left_out, FILE_MAX_BYTES >> 20);
        (rows < all).then(|| {
            format!("the CSV is limited to {max_mib} MiB, and has {rows} of {all} orders; choose a shorter period")
        })
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.sheet.into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_full_table_says_what_it_leaves_out() {
        let reason = "x".repeat(FILE_MAX_BYTES / 2);
        let order = json!({ "id": "a", "status": "failed", "timestamp": 1.0, "reason": reason });
        let (order, mut table) = (serde_json::from_value(order).unwrap(), OrderTable::new(&Presentation::plain()));
        table.add(&order, false);
        table.add(&order, false);
        assert_eq!(table.warning(), None);
        table.add(&order, false);
        assert!(table.warning().unwrap().contains("2 of 3 orders"));
    }
}
