//! How commands choose an installation, and tell the user which one they have chosen.
//!
//! - `lookup`: the variables that each command reads
//! - `target`: the chosen address, and the variables that contradict it
//! - `question`: the confirmation in a terminal

mod dns;
mod lookup;
mod question;
mod target;

use clap::Arg;
use http_client::Credentials;
use service::auth::ClientArgs;

pub(crate) use self::lookup::Lookup;
pub(crate) use self::target::{Effect, Target};
use crate::gateway::Gateway;
use crate::ports::PortBase;
use crate::secret::SecretSource;

/// The options that lead to an installation.
#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Connection {
    /// URL of lb or of the service behind it; by default the local lb
    #[arg(long, env = "LB_URL", value_name = "URL", global = true, hide_env_values = true, display_order = 100)]
    url: Option<String>,

    #[command(flatten)]
    port_base: PortBase,
}

impl Connection {
    /// Makes `--url` read the variables of another lookup than [`Lookup::LB_OR_FILE`], for `mut_arg`.
    pub(crate) fn url_of(lookup: &'static Lookup) -> impl Fn(Arg) -> Arg {
        // A variable with a hidden value is also read from the file in `NAME_FILE`.
        |url| url.env(lookup.variable()).hide_env_values(false)
    }

    pub(crate) fn target(&self, lookup: &Lookup) -> anyhow::Result<Target> {
        Target::choose(lookup, self.url.as_deref(), self.port_base)
    }

    /// The API key, or else the administrator's key that `secret` gives.
    pub(crate) fn credentials(
        target: &Target,
        client: &ClientArgs,
        secret: Option<&SecretSource>,
    ) -> anyhow::Result<Credentials> {
        let mut credentials = client.credentials()?;
        if let Some(secret) = secret {
            secret.authorize_if_closed(&target.url, &mut credentials)?;
        }
        Ok(credentials)
    }

    /// A client of the target, once that is [confirmed](Target::confirm).
    pub(crate) async fn open(
        &self,
        lookup: &Lookup,
        client: &ClientArgs,
        secret: Option<&SecretSource>,
        effect: Effect,
    ) -> anyhow::Result<Gateway> {
        let target = self.target(lookup)?;
        let gateway = target.client(&Self::credentials(&target, client, secret)?)?;
        target.confirm(effect).await?;
        Ok(gateway)
    }
}
