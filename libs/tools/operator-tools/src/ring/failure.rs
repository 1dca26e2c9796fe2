//! Why the command did not see its work through, and what that means for the ring.

use serde::Serialize;

use crate::COULD_NOT_RUN;

/// Exit code: the change was rejected, or did not lead to the requested ring.
pub(super) const NO: u8 = 1;
const WRONG_CALL: u8 = 2;
const UNKNOWN: u8 = 3;
/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error("{0}")]
    Usage(String),
    /// The request cannot work. Nothing was changed.
    #[error("{0}")]
    Rejected(String),
    /// No kvfront can be used. Nothing was changed.
    #[error("{0}")]
    Unavailable(String),
    /// A request that changes the ring has no clear response.
    #[error("the request may or may not take effect; `dronedispatch ring status` shows which: {0}")]
    Unknown(String),
    #[error(
        "no kvfront has reported the change for {silent_sec} s (--timeout): {why}. It continues as soon as a kvfront runs; \
         `dronedispatch ring status --watch` follows it"
    )]
    Silence { silent_sec: u64, why: String },
    #[error("interrupted; nothing was changed")]
    NotBegun,
    #[error("interrupted; the request may or may not take effect, and `dronedispatch ring status` shows which")]
    StoppedMidway,
    #[error(
        "interrupted, but the change continues: `dronedispatch ring status --watch` follows it, and `dronedispatch ring abandon` \
         keeps the old ring"
    )]
    StoppedFollowing,
}

/// A failure with `--json`.
#[derive(Serialize)]
pub(super) struct Body {
    error: String,
    outcome: Effect,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Effect {
    NotDone,
    Unknown,
    Running,
}

impl Failure {
    pub(super) const fn exit_code(&self) -> u8 {
        match self {
            Self::Rejected(_) => NO,
            Self::Usage(_) => WRONG_CALL,
            Self::Unknown(_) | Self::Silence { .. } => UNKNOWN,
            Self::Unavailable(_) => COULD_NOT_RUN,
            Self::NotBegun | Self::StoppedMidway | Self::StoppedFollowing => INTERRUPTED,
        }
    }

    pub(super) fn body(&self) -> Body {
        let outcome = match self {
            Self::Usage(_) | Self::Rejected(_) | Self::Unavailable(_) | Self::NotBegun => Effect::NotDone,
            Self::Unknown(_) | Self::Silence { .. } | Self::StoppedMidway => Effect::Unknown,
            Self::StoppedFollowing => Effect::Running,
        };
        let error = self.to_string();
        Body { error, outcome }
    }
}
