//! The rule for which unknown parts of a request may be ignored.

use api_common::restriction;

use super::names::{Kind, Unknown};

/// What a route does. It decides whether a parameter, field, body or condition that the route does not know is rejected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// It changes nothing, and only warns. The default for `GET`.
    #[default]
    Read,
    /// It stops drones, and only warns: a stop that fails does more harm than one that goes too far.
    Stop,
    /// It rejects a dry run or a condition, and warns of the rest. The default for other methods.
    Change,
    /// It erases, replaces or resumes many things, and rejects everything unknown: any name could be meant to select a few.
    Bulk,
}

impl Effect {
    pub(crate) fn of(method: &http::Method) -> Self {
        if method.is_safe() { Self::Read } else { Self::Change }
    }

    pub(super) fn only_warns(self) -> bool {
        matches!(self, Self::Read | Self::Stop)
    }

    pub(super) fn rejects(self, unknown: &Unknown) -> bool {
        match (self, unknown.kind) {
            (Self::Read | Self::Stop, _) => false,
            (Self::Bulk, _) | (Self::Change, Kind::Header) => true,
            (Self::Change, Kind::Parameter) => restriction::is_parameter(&unknown.path),
            (Self::Change, Kind::Field) => unknown.path.rsplit('.').next().is_some_and(restriction::is_field),
        }
    }
}
