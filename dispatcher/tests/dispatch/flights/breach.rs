//! The ways in which a run fails.

use std::fmt::Debug;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Breach {
    RanEmpty,
    Stranded,
    SentIntoZone,
    TookOffInZone,
    TwoDronesForParcel,
    TwoParcelsOnDrone,
    /// A pickup or delivery was recorded for a drone that was not there.
    ParcelTeleported,
    OrderWaitsUnexplained,
    DroneHoldsUnexplained,
    OrderNeverEnds,
    TookOffWhileStopped,
    LostDuringSwap,
    OrderEndedByClosure,
    /// It was left in the air, or ran empty, although a zone's notice allowed the flight to a charger.
    NoticeUnused,
    SentIntoPublishedZone,
    StuckUnnoticed,
    ChargesForEver,
    MisledByGlitch,
}

#[derive(Debug)]
pub(crate) struct Violation {
    pub(super) breach: Breach,
    pub(super) evidence: String,
}

impl Breach {
    pub(super) fn unless(self, is_fine: bool, evidence: &dyn Debug) -> Result<(), Violation> {
        if is_fine {
            return Ok(());
        }
        Err(Violation { breach: self, evidence: format!("{evidence:?}") })
    }
}
