//! Finds the installation's secret, and derives API keys from it.

use std::path::PathBuf;

use access::Secret;
use anyhow::anyhow;
use clap::Args as ClapArgs;
use http_client::{Credentials, Url};
use service::auth::{DEFAULT_TENANT, SecretArgs};
use service::origin_check::leads_here;
use service::secrets::secret_in;

/// The file in its data folder where `dronedispatch up --secure` keeps the secret.
pub const SECRET_FILE_NAME: &str = "secret";

#[derive(Debug, ClapArgs)]
pub(crate) struct SecretSource {
    #[command(flatten)]
    secret: SecretArgs,

    /// Data folder of `dronedispatch up --secure`; its secret is used if no other is given
    #[arg(long, env = "DATA_DIR", default_value = "./data", value_name = "FOLDER")]
    data_dir: PathBuf,
}

impl SecretSource {
    pub(crate) fn is_given(&self) -> bool {
        self.secret.secret.is_some()
    }

    /// Whether a secret is given that begins with this text.
    pub(crate) fn starts_with(&self, prefix: &str) -> bool {
        self.secret.secret.as_ref().is_some_and(|it| it.0.starts_with(prefix))
    }

    /// Adds an administrator's key, derived from the secret, to credentials that have no key.
    pub(crate) fn authorize(&self, urls: &str, credentials: &mut Credentials) -> anyhow::Result<()> {
        self.authorize_as(access::ADMIN, urls, credentials)
    }

    /// Like [`Self::authorize`], with the derived key of this name.
    pub(crate) fn authorize_as(&self, name: &str, urls: &str, credentials: &mut Credentials) -> anyhow::Result<()> {
        // A secret that was only found in the data folder is used for local URLs only, so that its key never reaches another installation.
        let is_local = |url: Url| url.password().is_none() && leads_here(url.host_str().unwrap_or_default().as_bytes());
        if credentials.authorization.is_none()
            && (self.is_given() || urls.split(',').all(|url| Url::parse(url).is_ok_and(is_local)))
        {
            credentials.authorization = Some(self.read()?.authorization(name, DEFAULT_TENANT));
        }
        Ok(())
    }

    /// Like [`Self::authorize`], but a missing secret is an error only if one was specified, because an open installation has none.
    pub(crate) fn authorize_if_closed(&self, urls: &str, credentials: &mut Credentials) -> anyhow::Result<()> {
        let authorized = self.authorize(urls, credentials);
        if self.is_given() { authorized } else { Ok(()) }
    }

    pub(crate) fn read(&self) -> anyhow::Result<Secret> {
        if self.is_given() {
            return Ok(Secret::new(self.secret.required()?));
        }
        let path = self.data_dir.join(SECRET_FILE_NAME);
        let text =
            secret_in(&path, true).map_err(|why| anyhow!("no SECRET_FILE is set, and {path:?} (--data-dir): {why}"))?;
        Ok(Secret::new(text.trim()))
    }
}
