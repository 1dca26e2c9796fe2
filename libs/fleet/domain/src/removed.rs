//! Counts of the ended orders that were removed from the KV. A *sweep* is one pass that removes them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::delivery::DeliveryStatus;

/// The value of [`crate::keys::REMOVED_DELIVERIES`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Removed {
    /// Orders that were delivered.
    pub delivered: u64,
    /// Orders that failed.
    pub failed: u64,
    /// Orders that were cancelled.
    pub cancelled: u64,
    /// The highest id among them.
    pub through: String,
    /// The latest end among them, in Unix seconds.
    pub last_end: f64,
    /// Orders that are counted here although their records may still exist: status and version, by id.
    pub deleting: BTreeMap<String, (DeliveryStatus, String)>,
    /// When a sweep last wrote this, in Unix seconds; `None` once that sweep has ended.
    pub sweeping_at: Option<f64>,
}

impl Removed {
    /// Changes the count of a final status.
    pub fn add(&mut self, status: DeliveryStatus, orders: i64) {
        let count = match status {
            DeliveryStatus::Delivered => &mut self.delivered,
            DeliveryStatus::Failed => &mut self.failed,
            DeliveryStatus::Cancelled => &mut self.cancelled,
            DeliveryStatus::Pending | DeliveryStatus::Assigned | DeliveryStatus::InFlight => return,
        };
        *count = count.saturating_add_signed(orders);
    }

    /// Whether a sweep is under way, and has written this within `silence_sec`.
    #[must_use]
    pub fn is_sweeping(&self, now: f64, silence_sec: f64) -> bool {
        self.sweeping_at.is_some_and(|at| (now - at).abs() < silence_sec)
    }
}
