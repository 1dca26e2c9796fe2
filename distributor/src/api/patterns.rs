//! Warns of event patterns that match nothing, or probably not what their author meant.

use std::collections::BTreeSet;

use api_common::nearest;
use distributor_api::{Creator, LABEL_MAX};
use service::http::Warnings;

use crate::model::events::event::matches;
use crate::model::events::event_types::{self, BuiltIn, Reach};
use crate::model::with_terms::Submission;

/// Most types of a batch that are compared with all registered ones.
const NEAR_TYPES_MAX: usize = 10;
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
        let is_among = |each: &&BuiltIn| match (self, each.reach) {
            (Self::Orders, _) => each.name.starts_with("delivery_"),
            (_, Reach::Published) | (Self::Stream(_), Reach::Report) => true,
            (_, Reach::PublishedToStaff) => self.has_submissions(),
            (_, Reach::Report | Reach::Addressed | Reach::AddressedByStaff) => false,
        };
        event_types::built_in().iter().filter(is_among).map(|each| each.name).collect()
    }

    /// Whether they include submissions, which can have any type.
    fn has_submissions(self) -> bool {
        matches!(self, Self::Published(creator) | Self::Stream(creator) if !creator.is_customer())
    }
}

/// Adds a warning for each doubtful pattern in `field`. `registered` are the names of the tenant's data types.
pub(super) fn warn(field: &str, patterns: &[String], events: Events, registered: &[String], warnings: &Warnings) {
    let registered = registered.iter().filter(|_| events.has_submissions());
    let registered: Vec<&str> = registered.map(String::as_str).collect();
    for pattern in patterns {
        let known = [&registered[..], &events.built_in()].concat();
        if known.iter().any(|name| matches(pattern, name)) {
            continue;
        }
        let misspelt = nearest(pattern, &registered)
            .map(|meant| format!("is not a registered data type; did you mean {meant:?}?"));
        if let Some(doubt) = misspelt.or_else(|| doubt(pattern, events)) {
            warnings.add(format!("{field}: {pattern:?} {doubt}"));
        }
    }
}

/// Warns of each `data_type` that resembles a registered one, whose schema it would escape.
pub(super) fn warn_of_near_types(submissions: &[Submission], registered: &[String], warnings: &Warnings) {
    let registered: Vec<&str> = registered.iter().map(String::as_str).collect();
    let names = submissions.iter().map(|submission| submission.data_type.as_str());
    let others: BTreeSet<&str> = names.filter(|name| !registered.contains(name)).collect();
    for name in others.into_iter().take(NEAR_TYPES_MAX) {
        if let Some(meant) = nearest(name, &registered) {
            warnings.add(format!(
                "data_type: {name:?} is not registered, so its payload is not checked; did you mean {meant:?}?"
            ));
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
    for family in ["deliver", "workflow", "alert_", "destination_"] {
        let names: Vec<&str> = built_in.iter().copied().filter(|name| name.starts_with(family)).collect();
        let is_ending = names.iter().any(|name| name.ends_with(&format!("_{lower}")));
        if lower.starts_with(family) || is_ending || nearest(pattern, &names).is_some() {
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
        for pattern in
            ["*", "delivery_*", "*_failed", "workflow_*", "alert_*", "report", "invoice.paid", "order_*", "*_report"]
        {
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
