//! Keeps the event types of a new release from receivers that were stored before it.
//!
//! A shop that subscribed to `*` expects the events that existed then. So each release that adds types adds one [`Family`] to [`ADDED`],
//! and a destination, subscription or rule records the generation in which its patterns were last changed. It gets no later family.

use distributor_api::Creator;
use serde::{Deserialize, Serialize};
use workflow_api::progress::ProgressType;

use super::alert::{ALERT_EVENTS, FLIGHT_ALERT_EVENTS, ORDER_ALERT_EVENTS};
use super::event::matches;
use crate::model::destinations::delivery_health::DESTINATION_EVENTS;

/// The event types that one release added.
#[derive(Debug)]
pub(crate) struct Family {
    generation: Generation,
    /// What all their names begin with.
    pub(crate) prefix: &'static str,
    pub(crate) names: &'static [&'static str],
    /// Whether customers never receive them, not even by a rule of the staff.
    pub(crate) is_for_staff: bool,
    /// Whether only a pattern that begins with `prefix` selects them, however new its row is.
    pub(crate) is_opt_in: bool,
}

/// All later families, oldest first. A released entry never changes.
pub(crate) const ADDED: [Family; 5] = [
    Family { generation: Generation(1), prefix: "alert_", names: &ALERT_EVENTS, is_for_staff: true, is_opt_in: false },
    Family {
        generation: Generation(2),
        prefix: "destination_",
        names: &DESTINATION_EVENTS,
        is_for_staff: false,
        is_opt_in: false,
    },
    Family {
        generation: Generation(3),
        // `workflow_*` means the ends of workflows and what needs a person.
        prefix: "workflow_st",
        names: &ProgressType::NAMES,
        is_for_staff: true,
        is_opt_in: true,
    },
    Family {
        generation: Generation(4),
        prefix: "alert_",
        names: &FLIGHT_ALERT_EVENTS,
        is_for_staff: true,
        is_opt_in: false,
    },
    Family {
        generation: Generation(5),
        prefix: "alert_",
        names: &ORDER_ALERT_EVENTS,
        is_for_staff: true,
        is_opt_in: false,
    },
];

/// The family that added an event type. `None` for the first types, and for those of submissions.
pub(crate) fn family_of(kind: &str) -> Option<&'static Family> {
    ADDED.iter().find(|family| family.names.contains(&kind))
}

/// Which event types exist. The default has none of [`ADDED`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Generation(u32);

impl Generation {
    pub(crate) const CURRENT: Self = ADDED[ADDED.len() - 1].generation;

    /// The generation of a row of `creator` after `sender` has stored it. `kept` is the earlier one, if the patterns are the same.
    pub(crate) fn assign(kept: Option<Self>, sender: Creator, creator: Creator) -> Self {
        // Customers can change a row without a creator, and it receives the staff's events. They must not add more of those.
        let may_grow = !sender.is_customer() || creator.is_customer();
        kept.unwrap_or(if may_grow { Self::CURRENT } else { Self::default() })
    }

    /// Whether a row of this generation with these patterns may receive events of this type.
    pub(crate) fn admits(self, kind: &str, patterns: &[String]) -> bool {
        let Some(family) = family_of(kind) else { return true };
        let is_known = family.generation <= self;
        let opts_in = |pattern: &String| {
            pattern == kind || (is_known && pattern.starts_with(family.prefix) && matches(pattern, kind))
        };
        if family.is_opt_in { patterns.iter().any(opts_in) } else { is_known }
    }

    /// The types that a row of `creator` would receive in the current generation, but not in this one.
    pub(crate) fn missed(self, creator: Creator, patterns: &[String]) -> impl Iterator<Item = &'static str> {
        let is_missed = move |kind: &&str| {
            let is_matched = patterns.iter().any(|pattern| matches(pattern, kind));
            is_matched && Self::CURRENT.admits(kind, patterns) && !self.admits(kind, patterns)
        };
        ADDED
            .iter()
            .filter(move |family| !(family.is_for_staff && creator.is_customer()))
            .flat_map(|family| family.names.iter().copied())
            .filter(is_missed)
    }
}

#[cfg(test)]
mod tests {
    use super::Creator::{Customer, Staff, Unknown};
    use super::*;

    #[test]
    fn families_are_in_order_and_have_their_prefix() {
        assert!(ADDED.is_sorted_by(|a, b| a.generation < b.generation));
        for family in &ADDED {
            assert!(family.names.iter().all(|name| name.starts_with(family.prefix)));
        }
    }

    #[test]
    fn only_changed_patterns_move_a_row_on_and_customers_move_only_their_own() {
        let (first, current) = (Generation::default(), Generation::CURRENT);
        for (kept, sender, creator, expected) in [
            (Some(first), Staff, Staff, first),
            (Some(current), Customer, Unknown, current),
            (None, Staff, Unknown, current),
            (None, Customer, Customer, current),
            (None, Customer, Unknown, first),
        ] {
            assert_eq!(Generation::assign(kept, sender, creator), expected);
        }
        let admitted = ["delivery_failed", "alert_of_my_own", "alert_ended"].map(|kind| first.admits(kind, &[]));
        assert_eq!(admitted, [true, true, false]);
    }

    #[test]
    fn only_those_who_name_the_progress_of_workflows_get_it() {
        for (patterns, expected) in [
            (&[][..], [false, false]),
            (&["*", "workflow_*", "*_failed", "workflow_started"], [false, false]),
            (&["workflow_step_*"], [false, true]),
            (&["workflow_step_failed"], [true, true]),
        ] {
            let patterns: Vec<String> = patterns.iter().map(ToString::to_string).collect();
            let admits = |generation: Generation| generation.admits("workflow_step_failed", &patterns);
            assert_eq!([Generation(2), Generation::CURRENT].map(admits), expected, "{patterns:?}");
        }
    }
}
