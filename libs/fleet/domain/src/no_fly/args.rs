//! The setting `NO_FLY_ZONES`, for all programs that take it.

use clap::Args;

use super::NoFly;

/// To be flattened into a program's settings.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct NoFlyArgs {
    /// No-fly zones, in which orders cannot start or end either. Corners are "lat,lon" in degrees, separated by spaces;
    /// zones are separated by semicolons. ordergen avoids them. A gateway that starts with a new value replaces the zones of the
    /// former value, and keeps all others
    #[arg(
        long,
        env = "NO_FLY_ZONES",
        default_value = "",
        hide_default_value = true,
        value_name = "ZONES",
        help_heading = "City"
    )]
    pub no_fly_zones: NoFly,
}
