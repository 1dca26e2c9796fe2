//! The body of `/ready`: the state of each check, and a code for each problem.

use std::collections::BTreeMap;

use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Check, Tasks};

/// The code of a failed check that has no more specific one.
pub const FAILED: &str = "failed";
/// The code of a check that fails because the broker has blocked publishers.
pub const BROKER_BLOCKED: &str = "broker_blocked";
/// The header with which a service that only accepts a restore rejects all other requests. `/ready` tells that only to some API keys.
pub const RESTORE_ONLY_HEADER: &str = "restore-only";

/// The state of one check in `/ready`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(inline)]
pub struct CheckReport {
    /// Whether it succeeded recently enough.
    pub ok: bool,
    /// Seconds since the last success; null before the first.
    pub last_success_sec_ago: Option<f64>,
    /// The last error, until the next success.
    pub error: Option<String>,
    /// The kind of problem, if there is one: `starting`, `stalled`, `panicked`, `failed`, or a more specific code of the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub code: Option<&'static str>,
}

impl CheckReport {
    fn of(check: &Check) -> Self {
        let silent_for = check.last_success.map(|at| at.elapsed());
        let ok = silent_for.is_some_and(|silent| silent <= check.max_silence);
        let code = match &check.last_error {
            Some(error) => Some(error.code),
            None if ok => None,
            None if silent_for.is_none() => Some("starting"),
            None => Some("stalled"),
        };
        Self {
            ok,
            last_success_sec_ago: silent_for.map(|silent| silent.as_secs_f64()),
            error: check.last_error.as_ref().map(|error| error.message.clone()),
            code,
        }
    }
}

/// The body of `/ready`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Readiness {
    /// `ready`, `not ready` or `stopping`.
    #[schemars(extend("enum" = ["ready", "not ready", "stopping"]))]
    pub status: &'static str,
    /// The checks by name. With `SECURE=1`, only the roles `metrics` and `admin` get them.
    #[schemars(skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<&'static str, CheckReport>,
}

impl Readiness {
    /// Whether every required check succeeds and the service is not stopping.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.status == "ready"
    }

    /// The JSON text. The checks are included only if `with_checks` is set, because their errors name addresses and files.
    #[must_use]
    pub fn json(&self, with_checks: bool) -> String {
        if with_checks {
            serde_json::to_string(self).unwrap_or_default()
        } else {
            serde_json::json!({ "status": self.status }).to_string()
        }
    }

    /// The HTTP status: 200 if ready, otherwise 503.
    #[must_use]
    pub fn status_code(&self) -> StatusCode {
        if self.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
    }
}

impl Tasks {
    /// The state of every check.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        let (mut checks, mut is_ready) = (BTreeMap::new(), true);
        for (&name, check) in self.checks.lock().iter() {
            let report = CheckReport::of(check);
            is_ready &= report.ok || !check.is_required;
            checks.insert(name, report);
        }
        let status = match (self.shutdown.is_stopping(), is_ready) {
            (true, _) => "stopping",
            (false, true) => "ready",
            (false, false) => "not ready",
        };
        Readiness { status, checks }
    }
}
