//! Warns of event patterns that match nothing, or probably not what their author meant.

use api_common::nearest;
use distributor_api::subscription::ReportType;
use distributor_api::{Creator, LABEL_MAX};
use service::http::Warnings;

use crate::model::alert::ALERT_EVENTS;
use crate::model::delivery_health::DESTINATION_EVENTS;
use crate::model::event::{REPORT_DISTRIBUTED, matches};

/// The steps of an order.
const ORDER_EVENTS: [&str; 7] = [
    "delivery_pending",
    "delivery_assigned",
    "delivery_in_flight",
    "delivery_picked_up",
    "delivery_completed",
    "delivery_cancelled",
    "delivery_failed",
];
/// What the workflow service submits.
const WORKFLOW_EVENTS: [&str; 5] = [
    "workflow_completed",
    "workflow_failed",
    "workflow_cancelled",
    "workflow_approval",
    "workflow_needs_decision",
];
/// Characters that have a meaning in regular expressions, shell patterns, routing keys or lists, but none here.
const FOREIGN_SYNTAX: &str = "?[]{}()|,^$+\\#%";

/// The events that patterns are compared with.
#[derive(Debug, Clone, Copy)]
pub(super) enum Events {
    /// Those that a report lists: the steps of orders.
    Orders,
    /// Those that a destination, subscription or rule of this creator receives.
    Published(Creator),
    /// Those in the stream of this reader, which has reports too.
    Stream(Creator),
}

impl Events {
    /// The types that DroneDispatch itself makes.
    fn built_in(self) -> Vec<&'static str> {
        let mut names = ORDER_EVENTS.to_vec();
        if !matches!(self, Self::Orders) {
            names.push(REPORT_DISTRIBUTED);
            names.extend(DESTINATION_EVENTS);
        }
        if matches!(self, Self::Stream(_)) {
            names.extend(ReportType::ALL.iter().map(|kind| kind.name()));
        }
        if self.has_submissions() {
            names.extend(WORKFLOW_EVENTS);
            names.extend(ALERT_EVENTS);
        }
        names
    }

    /// Whether they include submissions, which can have any type.
    fn has_submissions(self) -> bool {
        matches!(self, Self::Published(creator) | Self::Stream(creator) if !creator.is_customer())
    }
}

/// Adds a warning for each doubtful pattern in `field`.
pub(super) fn warn(field: &str, patterns: &[String], events: Events, warnings: &Warnings) {
    for pattern in patterns {
        if let Some(doubt) = doubt(pattern, events) {
            warnings.add(format!("{field}: {pattern:?} {doubt}"));
        }
    }
}

fn doubt(pattern: &str, events: Events) -> Option<String> {
    let built_in = events.built_in();
    if built_in.iter().any(|name| matches(pattern, name)) {
        return None;
    }
    if !events.has_submissions() {
        return Some(format!("never matches; the events here are {}", built_in.join(", ")));
    }
    if pattern.chars().filter(|letter| *letter != '*').count() > LABEL_MAX {
        return Some(format!("never matches; a type has at most {LABEL_MAX} characters"));
    }
    let only = "matches only submissions of that data_type";
    if pattern.contains(|letter| FOREIGN_SYNTAX.contains(letter))
        || pattern.starts_with(".*")
        || pattern.trim() != pattern
    {
        return Some(format!("{only}; all characters but * stand for themselves"));
    }
    let lower = pattern.to_lowercase();
    let families = [
        ("deliver", &ORDER_EVENTS[..]),
        ("workflow", &WORKFLOW_EVENTS[..]),
        ("alert_", &ALERT_EVENTS[..]),
        ("destination_", &DESTINATION_EVENTS[..]),
    ];
    for (family, names) in families {
        let is_ending = names.iter().any(|name| name.ends_with(&format!("_{lower}")));
        if lower.starts_with(family) || is_ending || nearest(pattern, names).is_some() {
            return Some(format!("{only}; the built-in events are {}", names.join(", ")));
        }
    }
    let other_case = built_in.iter().find(|name| matches(&lower, &name.to_lowercase()))?;
    Some(format!("{only}; did you mean {other_case:?}?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_doubtful_patterns_are_warned_of() {
        let staff = Events::Published(Creator::Staff);
        for pattern in [
            "*",
            "delivery_*",
            "*_failed",
            "workflow_*",
            "alert_*",
            "report",
            "invoice.paid",
            "order_*",
            "*_report",
        ] {
            assert_eq!(doubt(pattern, staff), None, "{pattern}");
        }
        let long = "x".repeat(LABEL_MAX + 1);
        for pattern in [
            "delivery.*",
            "delivery_delivered",
            "Delivery_*",
            "dlivery_failed",
            "completed",
            "workflow_done",
            "drone_lost",
            "a,b",
            ".*",
            "invoice ",
            "REPORT_DISTRIBUTED",
            &long,
        ] {
            assert!(doubt(pattern, staff).is_some(), "{pattern}");
        }
        for events in [Events::Orders, Events::Published(Creator::Customer)] {
            assert_eq!(doubt("delivery_failed", events), None);
            assert!(doubt("workflow_*", events).unwrap().starts_with("never matches"));
        }
        assert_eq!(doubt("RISK_REPORT", Events::Stream(Creator::Customer)), None);
    }
}
