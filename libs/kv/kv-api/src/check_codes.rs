//! The codes of kvstore's and kvfront's checks in `/ready`. `dronedispatch doctor` decides by them.

/// A commit does not end.
pub const DISK_HANGING: &str = "disk_hanging";
/// Commits fail.
pub const DISK_FAILING: &str = "disk_failing";
/// Damaged records have yet to be restored.
pub const DAMAGED: &str = "damaged";
/// The clock is ahead of those of most coordinators, or their requests arrive late.
pub const CLOCK_AHEAD: &str = "clock_ahead";
/// The clock is behind those of most coordinators.
pub const CLOCK_BEHIND: &str = "clock_behind";
/// A node has versions that are ahead of its clock.
pub const CLOCK_SET_BACK: &str = "clock_set_back";
/// This kvfront has issued versions that are ahead of its clock.
pub const OWN_CLOCK_SET_BACK: &str = "own_clock_set_back";
/// This kvfront's clock differs from those of most nodes.
pub const OWN_CLOCK_DIFFERS: &str = "own_clock_differs";
/// Full disks or memories make requests fail, or hold up a refill.
pub const NO_ROOM: &str = "no_room";
