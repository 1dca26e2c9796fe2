//! The rule for which unknown parts of a request may be ignored.

use api_common::restriction;

use super::names::{Kind, Unknown, plain};
use super::recipients::is_limit;

/// The conditions that no sender's own field is called, in lower case and without separators.
const UNMISTAKABLE_CONDITIONS: [&str; 6] =
    ["ifmatch", "ifnonematch", "ifnotexists", "ifrevision", "ifunmodifiedsince", "ifversion"];

/// What a route does. It decides whether a parameter, field, body or condition that the route does not know is rejected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing, and only warns. The default for `GET`.
    #[default]
    Read,
    /// It stops drones, and only warns: a stop that fails does more harm than one that goes too far. It is also admitted under any load.
    Stop,
    /// It rejects a dry run or a condition, and warns of the rest. The default for other methods.
    Change,
    /// It erases, replaces or resumes many things, and rejects everything unknown: any name could be meant to select a few.
    Bulk,
    /// Like `Change`, for a new record that may have its sender's own fields. So `if_not_home` or `condition` only causes a warning.
    Create,
    /// It decides who gets messages. Like `Change`, and it rejects a name that would limit their recipients.
    Route,
    /// It sends a message. Like `Route`, with more such names.
    Send,
}

impl Effect {
    pub(crate) fn of(method: &http::Method) -> Self {
        if method.is_safe() { Self::Read } else { Self::Change }
    }

    pub(super) fn only_warns(self) -> bool {
        matches!(self, Self::Read | Self::Stop)
    }

    pub(super) fn has_recipients(self) -> bool {
        matches!(self, Self::Route | Self::Send)
    }

    pub(super) fn rejects(self, unknown: &Unknown) -> bool {
        let name = unknown.path.rsplit('.').next().unwrap_or_default();
        match (self, unknown.kind) {
            (Self::Read | Self::Stop, _) => false,
            (Self::Bulk, _) | (_, Kind::Header) => true,
            (_, Kind::Parameter) => {
                restriction::is_parameter(&unknown.path) || self.has_recipients() && is_limit(name, self == Self::Send)
            }
            (Self::Create, Kind::Field) => {
                restriction::is_dry_run(name) || UNMISTAKABLE_CONDITIONS.contains(&&*plain(name))
            }
            (_, Kind::Field) => restriction::is_field(name),
        }
    }
}
