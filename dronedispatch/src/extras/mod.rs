//! What a first demo does not need: webhooks, workflows and most tools.
//!
//! The feature `full` selects one of two modules with the same items, so no other code depends on it.

#[cfg_attr(feature = "full", path = "included.rs")]
#[cfg_attr(not(feature = "full"), path = "omitted.rs")]
mod build;

pub(crate) use build::*;

/// The distributor's database, in the data folder.
const DISTRIBUTOR_DB: &str = "distributor.db";
/// The workflow service's.
const WORKFLOW_DB: &str = "workflow.db";
/// One key for both services, so that there is one file to back up.
const SECRETS_KEY: &str = "distributor.key";
