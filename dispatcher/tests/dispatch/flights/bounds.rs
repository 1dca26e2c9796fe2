//! The faults within which no drone with an open charger in reach may run empty.

/// A battery drains faster than planned by at most this share.
pub(super) const EXTRA_DRAIN_MAX: f64 = 0.2;

/// On the way to the nearest charger, that costs at most this share of the safety margin. A drone that holds has no such bound.
pub(super) const EXTRA_MARGIN_SHARE_MAX: f64 = 0.5;

/// Together with the flight since its last response, it costs at most this share, which is what a drone keeps in flight.
pub(super) const EXTRA_WITH_GAP_SHARE_MAX: f64 = 0.8;

/// At most this share of reports or their responses is lost.
pub(super) const LOSS_MAX: f64 = 0.3;

/// Most minutes of flight between two responses to a drone.
pub(super) const GAP_MAX_MIN: f64 = 1.5;

/// What hovering costs before any extra drain, percent per minute of flight.
pub(super) const HOVER_PCT_PER_MIN: f64 = 3.0;
