//! The table `alerts_followed`: which events of each alert exist.

use api_common::TenantId;
use clock::Timestamp;
use db::{Transaction, params};
use distributor_api::Creator;
use domain::alert::AlertId;

use super::Result;
use crate::model::events::alert::Progress;

/// The tenants whose staff may want alerts.
pub(crate) fn audiences(tx: &mut dyn Transaction, now: Timestamp) -> Result<Vec<TenantId>> {
    tx.query_as(
        "SELECT owner FROM destinations WHERE creator IS DISTINCT FROM $1
         UNION SELECT owner FROM report_subscriptions WHERE creator IS DISTINCT FROM $1
         UNION SELECT owner FROM streams WHERE open_until > $2",
        params![Creator::Customer, now],
    )
}

/// Locks an alert against other distributors until the commit.
pub(crate) fn lock(tx: &mut dyn Transaction, id: &AlertId) -> Result<Progress> {
    tx.query_one(
        "INSERT INTO alerts_followed (alert_id, has_begun) VALUES ($1, 0)
         ON CONFLICT (alert_id) DO UPDATE SET alert_id = excluded.alert_id RETURNING has_begun, ended_at",
        params![id],
    )
}

/// Records that the alert's start is an event, and with `ended_at` also its end.
pub(crate) fn advance(tx: &mut dyn Transaction, id: &AlertId, ended_at: Option<Timestamp>) -> Result<()> {
    let update = "UPDATE alerts_followed SET has_begun = 1, ended_at = $2 WHERE alert_id = $1";
    tx.send(update, params![id, ended_at])
}
