//! `dronedispatch key`: makes, lists, rotates and revokes API keys.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args as ClapArgs, Subcommand};
use http_client::Method;
use serde_json::{Value, json};
use service::auth::{ClientArgs, DEFAULT_TENANT, Role};
use service::secrets::KEY_PREFIX;

use crate::connection::{Connection, Effect, Lookup};
use crate::gateway::Gateway;
pub use crate::secret::SECRET_FILE_NAME;
use crate::secret::SecretSource;
use crate::{ended, run, screen};

/// Create, list, rotate and revoke the API keys of an installation with SECURE=1
///
/// Requires the installation's secret, or the API_KEY of an administrator. A new key is printed once, alone on standard
/// output.
#[derive(Debug, ClapArgs)]
pub struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a key
    Create {
        /// Name of the key's holder, shown in the audit log
        name: String,
        /// customer, viewer, operator, drone:ID, kv:PREFIX, kv-read:PREFIX, metrics or admin; repeatable
        #[arg(long, required = true, value_name = "ROLE")]
        role: Vec<Role>,
        /// Tenant that owns the key's orders, webhooks and workflows; by default `default`, the staff's tenant.
        /// Viewers, operators and admins read the orders of all tenants. Set it for customers, who could otherwise read
        /// and cancel staff orders
        #[arg(long, value_name = "NAME")]
        tenant: Option<String>,
        /// Lifetime, such as 12h or 90d; by default valid until revoked. A rotation restarts it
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
        /// How long the old secret stays valid; 0 invalidates it now
        #[arg(long, default_value = "24h", value_parser = seconds, value_name = "TIME")]
        overlap: u64,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Revoke a key and close its sessions and streams on all servers within 2 s
    Revoke {
        /// Its id or name
        key: String,
        #[command(flatten)]
        admin: AdminArgs,
    },
    /// Print a new secret for an installation
    Secret,
    /// Print the key for Prometheus. It is derived from the secret, so it also works while the KV is down
    Metrics(SecretSource),
}

#[derive(Debug, ClapArgs)]
#[command(mut_arg("url", Connection::url_of(&Lookup::LB)))]
#[command(mut_arg("url", |url| url.help("URL of lb, a gateway or a kvfront; by default the local lb")))]
pub(crate) struct AdminArgs {
    #[command(flatten)]
    connection: Connection,

    #[command(flatten)]
    client: ClientArgs,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    source: SecretSource,
}

impl AdminArgs {
    /// A client with the rights of an administrator: by `API_KEY`, else by a given secret, else by the data folder's secret.
    pub(crate) async fn connect(&self, effect: Effect) -> anyhow::Result<Gateway> {
        let target = self.connection.target(&Lookup::LB)?;
        target.confirm(effect).await?;
        let mut credentials = self.client.credentials()?;
        self.source
            .authorize(&target.url, &mut credentials)
            .context("this needs the installation's secret, or the API_KEY of an administrator")?;
        target.client(&credentials)
    }

    /// Prints the answer as JSON, or else `text`.
    pub(crate) fn print(&self, answer: &Value, text: &str) -> anyhow::Result<u8> {
        print_line(&if self.json { answer.to_string() } else { text.to_owned() })
    }

    fn print_new(&self, made: &Value) -> anyhow::Result<u8> {
        let key = made["key"].as_str().context("the response has no key")?;
        screen::complain(&format!("key {}: save it now, it is not shown again", made["name"]));
        self.print(made, key)
    }
}

fn seconds(text: &str) -> Result<u64, String> {
    let time = text::duration::duration_ms(text).ok().and_then(|ms| Duration::try_from_secs_f64(ms / 1e3).ok());
    time.map(|time| time.as_secs()).ok_or_else(|| "a time such as 30m, 12h or 90d is expected".to_owned())
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    let done = run(async |shutdown| {
        let done = shutdown.token().run_until_cancelled(act(&args.action)).await;
        done.context("interrupted; a request that was under way may have taken effect")?
    });
    ended(done, 1)
}

async fn act(action: &Action) -> anyhow::Result<u8> {
    match action {
        Action::Secret => print_line(&access::new_secret()),
        Action::Metrics(secret) => print_line(&secret.read()?.key(access::METRICS, DEFAULT_TENANT)),
        Action::Create { name, role, tenant, expires, admin } => {
            let shares_staff_tenant = tenant.is_none() && role.contains(&Role::Customer);
            let tenant = tenant.as_deref().unwrap_or(DEFAULT_TENANT);
            let new = json!({"name": name, "roles": role, "tenant": tenant, "expires_in_sec": expires});
            let made = admin.connect(Effect::Harmless).await?.call(Method::POST, "/keys", &new).await?;
            if shares_staff_tenant {
                screen::complain(&format!(
                    "warning: this key is in the tenant `{DEFAULT_TENANT}`, so it can read and cancel the staff's orders. \
                     Give each customer a tenant with --tenant NAME"
                ));
            }
            admin.print_new(&made)
        }
        Action::List(admin) => {
            let keys = list(&admin.connect(Effect::Harmless).await?).await?;
            admin.print(&json!(keys), &screen::table(&keys, &["id", "name", "tenant", "roles", "expires_at"]))
        }
        Action::Rotate { key, overlap, admin } => {
            let api = admin.connect(Effect::Destructive).await?;
            let path = format!("/keys/{}/rotate?overlap_sec={overlap}", id_of(&api, key).await?);
            admin.print_new(&api.call(Method::POST, &path, &Value::Null).await?)
        }
        Action::Revoke { key, admin } => {
            let api = admin.connect(Effect::Destructive).await?;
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
    Ok(serde_json::from_value(api.call(Method::GET, "/keys", &Value::Null).await?["items"].take())?)
}

/// The id of the key that `given` means: an id, a name, or a whole key that has leaked.
async fn id_of(api: &Gateway, given: &str) -> anyhow::Result<String> {
    let id = given.strip_prefix(KEY_PREFIX).and_then(|rest| rest.split('_').next()).unwrap_or(given);
    let keys = list(api).await?;
    if keys.iter().any(|key| key["id"] == id) {
        return Ok(id.to_owned());
    }
    let named: Vec<_> = keys.iter().filter(|key| key["name"] == given).filter_map(|key| key["id"].as_str()).collect();
    match named[..] {
        [id] => Ok(id.to_owned()),
        [] => bail!("no key has the id or name {given:?}; `dronedispatch key list` shows all"),
        _ => bail!("several keys have the name {given:?}; choose one by its id: {}", named.join(", ")),
    }
}
