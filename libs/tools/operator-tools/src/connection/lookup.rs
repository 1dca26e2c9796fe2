//! The variables that name an installation, and which of them each command reads.
//!
//! A command never begins to read an existing variable: a script that sets it for another program would silently change its target.

use std::path::Path;

use service::secrets::secret_in;

use crate::ports::{self, Port};

/// The two addresses of an installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Endpoint {
    Api,
    Kv,
}

impl Endpoint {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Api => "the API",
            Self::Kv => "the KV",
        }
    }

    /// The ports that lead to it, the default one first.
    pub(super) const fn ports(self) -> &'static [Port] {
        match self {
            Self::Api => &[ports::LB, ports::GATEWAY, ports::DISTRIBUTOR, ports::WORKFLOW],
            Self::Kv => &[ports::KVFRONT],
        }
    }
}

const LB_URL: &str = "LB_URL";
const LB_URL_FILE: &str = "LB_URL_FILE";
const WORKFLOW_API_URL: &str = "WORKFLOW_API_URL";
const KVFRONT_URL: &str = "KVFRONT_URL";
const KV_URL: &str = "KV_URL";

pub(super) const VARIABLES: [(&str, Endpoint); 5] = [
    (LB_URL, Endpoint::Api),
    (LB_URL_FILE, Endpoint::Api),
    (WORKFLOW_API_URL, Endpoint::Api),
    (KVFRONT_URL, Endpoint::Kv),
    (KV_URL, Endpoint::Kv),
];

/// The URLs that a variable gives, if any.
pub(super) fn value_of(variable: &str) -> Option<String> {
    let value = std::env::var(variable).ok().filter(|value| !value.trim().is_empty())?;
    match variable {
        LB_URL_FILE => secret_in(Path::new(&value), false).ok(),
        _ => Some(value),
    }
}

/// Where a command looks for its target: in its flag, then in its variables, then on this machine.
#[derive(Debug)]
pub(crate) struct Lookup {
    pub(super) endpoint: Endpoint,
    pub(super) flag: &'static str,
    pub(super) variables: &'static [&'static str],
}

impl Lookup {
    pub(crate) const LB: Self = Self::new(Endpoint::Api, "--url", &[LB_URL]);
    pub(crate) const LB_OR_FILE: Self = Self::new(Endpoint::Api, "--url", &[LB_URL, LB_URL_FILE]);
    pub(crate) const WORKFLOW: Self = Self::new(Endpoint::Api, "--url", &[WORKFLOW_API_URL]);
    pub(crate) const DOCTOR: Self = Self::new(Endpoint::Api, "--host", &["DOCTOR_HOST"]);
    pub(crate) const KV: Self = Self::new(Endpoint::Kv, "--url", &[KVFRONT_URL]);
    pub(crate) const TOP_KV: Self = Self::new(Endpoint::Kv, "--kv-url", &[KVFRONT_URL]);
    pub(crate) const WHOLE_BACKUP: Self = Self::new(Endpoint::Kv, "--url", &[KV_URL]);
    pub(crate) const PREFIX_BACKUP: Self = Self::new(Endpoint::Kv, "--url", &[KV_URL, KVFRONT_URL]);

    const fn new(endpoint: Endpoint, flag: &'static str, variables: &'static [&'static str]) -> Self {
        Self { endpoint, flag, variables }
    }

    /// The variable that takes precedence.
    pub(crate) const fn variable(&self) -> &'static str {
        self.variables[0]
    }

    /// Whether the user has set the flag or one of the variables.
    pub(crate) fn is_set(&self) -> bool {
        self.is_flag_given() || self.variables.iter().any(|variable| value_of(variable).is_some())
    }

    /// Whether the command line has the flag. The parsed arguments do not say where a value came from.
    pub(super) fn is_flag_given(&self) -> bool {
        let mut words = std::env::args_os().take_while(|word| word != "--");
        words.any(|word| word.to_string_lossy().split('=').next() == Some(self.flag))
    }
}
