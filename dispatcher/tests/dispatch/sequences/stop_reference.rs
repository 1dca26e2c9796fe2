//! What docs/fleet/fleet.md promises about stops and recalls. It knows the order of the operator's requests, and no time or version.

use domain::mission::GoalAction;

use super::craft::{Craft, LOW_BATTERY, Pilot};
use super::{Verdict, require};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Recall {
    #[default]
    None,
    BeforeStop,
    Latest,
}

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Reference {
    pub(super) is_stopped: bool,
    pub(super) is_fleet_stopped: bool,
    pub(super) recall: Recall,
    /// A stop has cost it its task in the air.
    pub(super) must_reach_charger: bool,
    /// It was lost, and no round has taken its order since.
    pub(super) has_lost_order: bool,
    /// A stop has come since the dispatcher's last round, and has not marked the record.
    pub(super) has_unmarked_stop: bool,
    /// Whether the dispatcher has had a round since the last change.
    pub(super) is_dispatched: bool,
    /// A restore has stopped the fleet.
    pub(super) is_restored: bool,
    /// That stop has not ended, or no round has followed its end.
    pub(super) may_hold: bool,
    /// What operators have done since the late request was sent.
    pub(super) since_sent: Vec<Request>,
}

/// What an operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Request {
    Stop,
    Resume,
    StopFleet,
    ResumeFleet,
    Recall,
    CancelRecall,
}

/// What is around a drone when it gets a goal.
pub(super) struct Circumstances {
    pub(super) has_parcel: bool,
    pub(super) is_in_zone: bool,
    pub(super) is_lost: bool,
}

impl Reference {
    pub(super) const fn is_out_of_service(&self) -> bool {
        self.is_stopped || self.is_fleet_stopped
    }

    pub(super) fn may_get_order(&self) -> bool {
        !self.is_out_of_service() && self.recall == Recall::None
    }

    pub(super) fn note_stop(&mut self) {
        if self.recall == Recall::Latest {
            self.recall = Recall::BeforeStop;
        }
    }

    /// Judges whether the gateway may carry out a request that arrives late.
    pub(super) fn judge_late(&self, request: Request, is_carried_out: bool) -> Verdict {
        let came = |later| self.since_sent.contains(&later);
        let (has_new_stop, has_new_fleet_stop) =
            (self.is_stopped && came(Request::Stop), self.is_fleet_stopped && came(Request::StopFleet));
        let undoes_later = match request {
            Request::Resume => has_new_stop,
            Request::ResumeFleet => has_new_fleet_stop,
            Request::Recall => has_new_stop || has_new_fleet_stop || came(Request::CancelRecall),
            Request::CancelRecall => came(Request::Recall),
            Request::Stop | Request::StopFleet => false,
        };
        require(!(is_carried_out && undoes_later), "a request lifts only the stop that its sender saw")?;
        require(is_carried_out || !self.since_sent.is_empty(), "a request that nothing has overtaken is carried out")
    }

    /// Judges a goal that has a route, or has none.
    pub(super) fn judge(&self, craft: &Craft, action: GoalAction, flies: bool, now: &Circumstances) -> Verdict {
        let is_held = self.is_out_of_service() && self.recall != Recall::Latest;
        let awaits_check = is_held && self.is_restored;
        let flies_order = flies && matches!(action, GoalAction::PickUp | GoalAction::Deliver);
        require(!(awaits_check && flies_order), "after a restore, no drone flies an order")?;
        if craft.is_landed && is_held {
            let cannot_know = craft.pilot == Pilot::Simulated && self.has_unmarked_stop;
            return require(!flies || cannot_know, "only a recall after the stop makes it take off");
        }
        if flies || now.is_lost || !craft.is_at_field() {
            return Ok(());
        }
        let is_low = craft.battery <= LOW_BATTERY;
        if craft.is_landed {
            let may_start = self.is_dispatched && !now.is_in_zone && !is_low;
            require(!(may_start && self.recall == Recall::Latest), "a later recall starts it")?;
            return require(!(may_start && now.has_parcel), "a drone in service delivers its parcel");
        }
        require(!now.has_parcel || self.may_hold, "a drone in the air delivers its parcel")?;
        // A simulated drone without a task is on the ground at once.
        if craft.pilot != Pilot::Simulated {
            require(!now.is_in_zone, "a drone in the air leaves a zone")?;
            require(!is_low, "a drone that hovers with a low battery lands at a charger")?;
        }
        let is_due = self.must_reach_charger && self.is_dispatched && !self.may_hold;
        require(
            !is_due || craft.pilot == Pilot::Simulated && self.recall != Recall::None,
            "a drone that a stop leaves without a task flies to a charger",
        )
    }
}
