//! The setting `AUTO_ASSIGN`.

use clap::{ArgAction, Parser};
use service::settings::{SettingError, added, switch};

/// The setting, which the single process offers too.
#[derive(Debug, Parser)]
pub struct AssignmentArgs {
    /// 0 gives an order a drone only on request; charging and missions go on. Must be the same for all dispatchers. See
    /// docs/fleet/your-own-policy.md
    #[arg(long, env = "AUTO_ASSIGN", default_value = "1", value_parser = switch, action = ArgAction::Set, value_name = "1|0",
        help_heading = "Assignment")]
    auto_assign: bool,
}

/// Whether this process assigns the orders for which no drone is requested.
pub(crate) fn is_on() -> Result<bool, SettingError> {
    Ok(added::read::<AssignmentArgs>()?.auto_assign)
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn assignment_is_automatic_unless_turned_off() {
        let parse = |flag| try_parse_from::<AssignmentArgs>(["dispatcher", flag]);
        assert!(is_on().unwrap());
        assert!(!parse("--auto-assign=0").unwrap().auto_assign);
        let error = parse("--auto-assign=manual").unwrap_err().to_string();
        assert!(error.starts_with("AUTO_ASSIGN (--auto-assign): got \"manual\": 1 or 0"), "{error}");
    }
}
