//! `dronedispatch key`: makes, lists, rotates and revokes API keys.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use access::Secret;
use anyhow::{Context as _, anyhow, bail};
use clap::{Args as ClapArgs, Subcommand};
use http_client::{Credentials, Method, Url};
use serde_json::{Value, json};
use service::auth::{ClientArgs, DEFAULT_TENANT, Role, SecretArgs};
use service::door::leads_here;
use service::secrets::{KEY_PREFIX, secret_in};

use crate::gateway::Gateway;
use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// The file in its data folder where `dronedispatch up --secure` keeps the secret.
pub const SECRET_FILE_NAME: &str = "secret";

/// Make, list, rotate and revoke the API keys of an installation with SECURE=1
///
/// It needs the installation's secret, or the API_KEY of an administrator. A new key is printed once, alone on standard output.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Make a key
    Create {
        /// Who gets it; the audit log shows this name
        name: String,
        /// customer, viewer, operator, drone:ID, kv:PREFIX, metrics or admin; repeat it for several
        #[arg(long, required = true, value_name = "ROLE")]
        role: Vec<Role>,
        /// Whose orders, webhooks and workflows it makes; `default`, the staff's tenant, if not given. Viewers, operators and admins read
        /// the orders of all tenants
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// How long it counts, such as 12h or 90d; by default until it is revoked
        #[arg(long, value_parser = seconds, value_name = "TIME")]
        expires: Option<u64>,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// List all keys, without their secrets
    List(AdminArgs),
    /// Give a key a new secret and a new lifetime
    Rotate {
        /// Its id or name
        key: String,
        /// How long the old secret still counts; 0 ends it now
        #[arg(long, default_value = "24h", value_parser = seconds, value_name = "TIME")]
        overlap: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// End a key, its sessions and its streams, everywhere within 2 s
    Revoke {
        /// Its id or name
        key: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Print a new secret for an installation
    Secret,
    /// Print the key for Prometheus. It is derived from the secret, so it also works while the KV is away
    Metrics(SecretSource),
}

#[derive(Debug, ClapArgs)]
pub(crate) struct SecretSource {
    #[command(flatten)]
    secret: SecretArgs,

    /// The data folder of `dronedispatch up --secure`, whose secret counts if no other is given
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
        // A secret that was only found in the data folder is used for local URLs only, so that its key never reaches another installation.
        let is_local = |url: Url| url.password().is_none() && leads_here(url.host_str().unwrap_or_default().as_bytes());
        if credentials.authorization.is_none()
            && (self.is_given() || urls.split(',').all(|url| Url::parse(url).is_ok_and(is_local)))
        {
            credentials.authorization = Some(self.read()?.authorization(access::ADMIN, DEFAULT_TENANT));
        }
        Ok(())
    }

    /// Like [`Self::authorize`], but a missing secret is an error only if one was specified, because an open installation has none.
    pub(crate) fn authorize_if_closed(&self, urls: &str, credentials: &mut Credentials) -> anyhow::Result<()> {
        let authorized = self.authorize(urls, credentials);
        if self.is_given() { authorized } else { Ok(()) }
    }

    fn read(&self) -> anyhow::Result<Secret> {
        if self.is_given() {
            return Ok(Secret::new(self.secret.required()?));
        }
        let path = self.data_dir.join(SECRET_FILE_NAME);
        let text =
            secret_in(&path, true).map_err(|why| anyhow!("no SECRET_FILE is set, and {path:?} (--data-dir): {why}"))?;
        Ok(Secret::new(text.trim()))
    }
}

#[derive(Debug, ClapArgs)]
pub(crate) struct AdminArgs {
    /// lb, a gateway or a kvfront; by default lb on this machine
    #[arg(long, env = "LB_URL", value_name = "URL")]
    url: Option<String>,

    #[command(flatten)]
    port_base: PortBase,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    source: SecretSource,

    #[command(flatten)]
    client: ClientArgs,
}

impl AdminArgs {
    /// A client with the rights of an administrator: by `API_KEY`, else by a given secret, else by the data folder's secret.
    pub(crate) fn connect(&self) -> anyhow::Result<Gateway> {
        let url = self.port_base.url(self.url.as_deref(), ports::LB)?;
        let mut credentials = self.client.credentials()?;
        self.source
            .authorize(&url, &mut credentials)
            .context("this needs the installation's secret, or the API_KEY of an administrator")?;
        Gateway::with_credentials(&url, &credentials)
    }

    /// Prints the answer as JSON, or else `text`.
    pub(crate) fn print(&self, answer: &Value, text: &str) -> anyhow::Result<u8> {
        print_line(&if self.json { answer.to_string() } else { text.to_owned() })
    }

    fn print_new(&self, made: &Value) -> anyhow::Result<u8> {
        let key = made["key"].as_str().context("the answer has no key")?;
        screen::complain(&format!("key {}: keep it now, it is not shown again", made["name"]));
        self.print(made, key)
    }
}

fn seconds(text: &str) -> Result<u64, String> {
    let time = text::duration::duration_ms(text)
        .ok()
        .and_then(|ms| Duration::try_from_secs_f64(ms / 1e3).ok());
    time.map(|time| time.as_secs())
        .ok_or_else(|| "a time such as 30m, 12h or 90d is expected".to_owned())
}

/// The command.
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    ended(run(|_| act(&args.action)), 1)
}

async fn act(action: &Action) -> anyhow::Result<u8> {
    match action {
        Action::Secret => print_line(&access::new_secret()),
        Action::Metrics(secret) => print_line(&secret.read()?.key(access::METRICS, DEFAULT_TENANT)),
        Action::Create {
            name,
            role,
            tenant,
            expires,
            admin,
        } => {
            let shares_staff_tenant = tenant.is_none() && role.contains(&Role::Customer);
            let tenant = tenant.as_deref().unwrap_or(DEFAULT_TENANT);
            let new = json!({"name": name, "roles": role, "tenant": tenant, "expires_in_sec": expires});
            let made = admin.connect()?.call(Method::POST, "/keys", &new).await?;
            if shares_staff_tenant {
                screen::complain(&format!(
                    "warning: this key is in the tenant `{DEFAULT_TENANT}`, so it can read and cancel the staff's orders. \
                     Give each customer a tenant with --tenant NAME"
                ));
            }
            admin.print_new(&made)
        }
        Action::List(admin) => {
            let keys = list(&admin.connect()?).await?;
            admin.print(
                &json!(keys),
                &screen::table(&keys, &["id", "name", "tenant", "roles", "expires_at"]),
            )
        }
        Action::Rotate { key, overlap, admin } => {
            let api = admin.connect()?;
            let path = format!("/keys/{}/rotate?overlap_sec={overlap}", id_of(&api, key).await?);
            admin.print_new(&api.call(Method::POST, &path, &Value::Null).await?)
        }
        Action::Revoke { key, admin } => {
            let api = admin.connect()?;
            let id = id_of(&api, key).await?;
            let revoked = api.call(Method::DELETE, &format!("/keys/{id}"), &Value::Null).await?;
            admin.print(&revoked, &format!("revoked {id} {}", revoked["name"]))
        }
    }
}

fn print_line(text: &str) -> anyhow::Result<u8> {
    screen::answer(&format!("{}\n", text.trim_end()))?;
    Ok(0)
}

async fn list(api: &Gateway) -> anyhow::Result<Vec<Value>> {
    Ok(serde_json::from_value(
        api.call(Method::GET, "/keys", &Value::Null).await?["items"].take(),
    )?)
}

/// The id of the key that `given` means: an id, a name, or a whole key that has leaked.
async fn id_of(api: &Gateway, given: &str) -> anyhow::Result<String> {
    let id = given
        .strip_prefix(KEY_PREFIX)
        .and_then(|rest| rest.split('_').next())
        .unwrap_or(given);
    let keys = list(api).await?;
    if keys.iter().any(|key| key["id"] == id) {
        return Ok(id.to_owned());
    }
    let named: Vec<_> = keys
        .iter()
        .filter(|key| key["name"] == given)
        .filter_map(|key| key["id"].as_str())
        .collect();
    match named[..] {
        [id] => Ok(id.to_owned()),
        [] => bail!("no key has the id or name {given:?}; `dronedispatch key list` shows all"),
        _ => bail!(
            "several keys have the name {given:?}; choose one by its id: {}",
            named.join(", ")
        ),
    }
}
