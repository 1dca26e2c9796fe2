//! What the queue knows about messages that have not ended.

use std::collections::HashMap;

use db::{Transaction, sql};
use distributor_api::DeliveryId;

use super::Result;
use super::lookup::{by_ids, id_list};
use crate::model::messages::waiting::Circumstances;

/// The circumstances of those of the messages that have a job.
pub(super) fn circumstances(tx: &mut dyn Transaction, ids: &[&str]) -> Result<HashMap<DeliveryId, Circumstances>> {
    // A receiver that is not registered has no row for its error, so that is taken from a job that waits for a retry.
    // Naming all priorities lets the index find one.
    let query = sql!(
        "SELECT q.id, q.state, q.due_at, q.error, t.status AS destination_status, nullif(l.paused_until, 0) AS paused_until,
             CASE WHEN l.paused_until > 0 THEN coalesce(t.last_error, q.error, (
                 SELECT other.error FROM jobs AS other
                 WHERE other.state = 'waiting' AND other.lane = q.lane AND other.priority IN (0, 1, 2, 3) AND other.is_retry = 1
                 LIMIT 1)) END AS lane_error,
             s.suspended_at, s.suspension_reason, (r.last_slot_us + r.interval_us + 999) / 1000 AS next_slot_at,
             CASE WHEN d.ordering_key IS NOT NULL THEN (
                 SELECT e.id FROM distribution_deliveries AS e JOIN distribution_jobs AS ej ON ej.id = e.distribution_id
                 WHERE e.ordering_key = d.ordering_key AND e.destination_id = d.destination_id AND e.completed_at IS NULL
                 ORDER BY ej.sequence, e.id LIMIT 1) END AS first_in_line
         FROM jobs AS q JOIN distribution_deliveries AS d ON d.id = q.id JOIN distribution_jobs AS j ON j.id = d.distribution_id
         LEFT JOIN tenant_settings AS s ON s.tenant = j.owner LEFT JOIN lane_limits AS r ON r.lane = q.lane
         LEFT JOIN lanes AS l ON l.lane = q.lane LEFT JOIN destinations AS t ON t.id = q.lane
         WHERE q.id IN ({})",
        id_list()
    );
    let parse = |row: &db::Row| row.parse().map(|found: Circumstances| (found.id.clone(), found));
    by_ids(tx, query, ids)?.iter().map(parse).collect()
}
