//! An order as it was at one step of its history. The KV holds only the newest record, which may be several steps ahead.

use std::borrow::Cow;

use domain::delivery::{DeliveryStatus, HistoryEntry, Leg};
use expr::Json;

/// What only the end of an order sets, and forecasts and requests, whose state may be newer than an earlier step.
const OF_THE_NEWEST_STEP: [&str; 10] = [
    "delivered_at",
    "cancelled_at",
    "failed_at",
    "reason",
    "operator_note",
    "pickup_eta",
    "delivery_eta",
    "waits_for",
    "assignment_request",
    "aborted_pickups",
];

/// The JSON of `record` at the entry `step` of its `history`. Unknown fields and the digits of numbers are kept.
pub(crate) fn record_at<'a>(record: &'a str, history: &[HistoryEntry], step: usize) -> Cow<'a, str> {
    let (past, later) = history.split_at(step + 1);
    if later.is_empty() {
        return record.into();
    }
    let Ok(Json::Object(mut fields)) = record.parse() else {
        // Only a foreign writer can store JSON that `Json` cannot represent. Its event is still sent.
        return record.into();
    };
    let entry = &history[step];
    let Some(Json::Array(entries)) = fields.get_mut("history") else {
        return record.into();
    };
    entries.truncate(past.len());
    let assignment = past.iter().rposition(|entry| entry.status == DeliveryStatus::Assigned);
    let assigned_at = assignment.map(|index| entries[index]["at"].clone());
    let stored = entries[step].clone();
    for name in ["status", "leg", "drone_id"] {
        fields.insert(name.to_owned(), stored[name].clone());
    }
    for name in OF_THE_NEWEST_STEP {
        fields.remove(name);
    }
    if entry.leg != Some(Leg::ToDestination) {
        fields.remove("picked_up_at");
    }

    // A swap keeps the time of the first assignment. Losing the drone clears it, and the next assignment sets it again.
    let kept = fields.remove("assigned_at");
    let kept = kept.filter(|at| assignment.is_some() && at.as_f64().is_some_and(|at| at <= entry.at));
    if let Some(at) = kept.or(assigned_at.filter(|_| entry.status.has_drone())) {
        fields.insert("assigned_at".to_owned(), at);
    }
    // Each swap makes the order pending again.
    let later_swaps = later.iter().filter(|entry| entry.status == DeliveryStatus::Pending);
    let swaps = fields.remove("swaps").and_then(|swaps| swaps.as_u64()).unwrap_or(0);
    let swaps = swaps.saturating_sub(later_swaps.count() as u64);
    if swaps > 0 {
        fields.insert("swaps".to_owned(), swaps.into());
    }
    Json::Object(fields).to_string().into()
}

#[cfg(test)]
mod tests {
    use domain::delivery::Delivery;
    use serde_json::{Value, json};

    use super::*;

    /// Plays the transitions, and compares each record with what the last one says about that step.
    fn check(steps: &[&str], time_of: impl Fn(f64) -> f64) {
        let point = json!({ "lat": 41.9, "lon": 12.5 });
        let mut order: Delivery = serde_json::from_value(json!({
            "id": "a", "status": "pending", "origin": point, "destination": point, "weight": 1.0, "timestamp": 0.0,
            "reference": "A-1", "history": [{ "at": 0.0, "status": "pending" }],
        }))
        .unwrap();
        let mut records = vec![order.clone()];
        for (number, step) in (1_u8..).zip(steps) {
            let now = time_of(number.into());
            let next = match *step {
                "assign" => order.assign(&format!("drone-{number}"), now),
                "move" => order.first_movement(now),
                "pick up" => order.at_origin(now),
                "arrive" => order.arrive(now),
                "swap" => order.take_back(now),
                "lose" => order.drone_lost(now),
                _ => order.cancel(now),
            };
            order = next.unwrap();
            records.push(order.clone());
        }
        let newest = serde_json::to_string(&order).unwrap();
        for (step, expected) in records.iter().enumerate() {
            let shown: Value = serde_json::from_str(&record_at(&newest, &order.history, step)).unwrap();
            assert_eq!(shown, serde_json::to_value(expected).unwrap(), "step {step} of {steps:?}");
        }
    }

    #[test]
    fn each_step_shows_the_record_of_that_time() {
        let plain = ["assign", "move", "pick up", "arrive"];
        check(&plain, |number| number);
        check(&plain, |_| 0.0);
        for steps in [
            &["assign", "move", "swap", "assign", "swap", "assign", "move", "pick up", "lose"][..],
            &["assign", "lose", "assign", "cancel"],
            &["assign", "move", "lose"],
        ] {
            check(steps, |number| number);
        }
    }
}
