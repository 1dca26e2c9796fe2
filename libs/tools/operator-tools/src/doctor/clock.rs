//! The remedies for a clock that has jumped.

use kv_api::check_codes::{CLOCK_SET_BACK, OWN_CLOCK_DIFFERS, OWN_CLOCK_SET_BACK};

const NODE_SET_BACK: &str = "nothing is lost, so wipe no node. If the clock is wrong now, correct it. Otherwise a single node is \
    refilled while all others vote; with more, or the only one, wait until that time, or set the clock forward again by that much and \
    let NTP slew it back (docs/operations/operations.md, \"A clock was ahead\")";

/// The remedy, if this error code of a kvfront or a kvstore reports a clock fault.
pub(super) fn advice(code: &str) -> Option<&'static str> {
    match code {
        CLOCK_SET_BACK => Some(NODE_SET_BACK),
        OWN_CLOCK_SET_BACK => Some("restart this kvfront; nothing is lost"),
        OWN_CLOCK_DIFFERS => Some("correct the wrong clock (NTP), and keep a majority of the nodes up"),
        _ => None,
    }
}
