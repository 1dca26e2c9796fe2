//! The workflow service's settings.

use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{ArgAction, Parser};
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, positive, switch};
use workflow_api::services::Endpoint;

use crate::database::{DatabaseChoice, ServerArgs};
use crate::model::services::{ConfiguredServices, check_service};

/// Port of the workflow service unless `LISTEN` says otherwise.
const DEFAULT_PORT: u16 = 8400;
/// Variables that users of other workflow managers may set, and why this service has no use for them.
const UNUSED_VARIABLES: [(&[&str], &str); 3] = [
    (&["REDIS_URL", "REDIS_POOL_SIZE"], "the workflow service needs no cache"),
    (
        &["RABBITMQ_HOST", "RABBITMQ_PORT", "RABBITMQ_USER", "RABBITMQ_PASSWORD"],
        "the workflow service needs no broker; a destination of the distributor can publish its events to one",
    ),
    (&["PROMETHEUS_URL", "GRAFANA_URL"], "let Prometheus scrape /metrics"),
];

/// Carries out workflows: calls services in order, waits, asks people, and undoes what was done when a later step fails.
#[derive(Debug, Clone, Parser)]
#[command(name = "workflow", version, about)]
pub struct Config {
    /// Address and port to listen on; port 0 picks a free port and prints it
    #[arg(long, env = "LISTEN", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, DEFAULT_PORT)), value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Database file; created if it is missing, in a directory that must exist
    #[arg(long, env = "DB_FILE", default_value = "/data/workflow.db", value_name = "FILE")]
    pub db_file: PathBuf,

    /// PostgreSQL server to use instead of DB_FILE; postgres://user:password@host/database?sslmode=require. Several
    /// workflow services may share it
    #[arg(long, env = "DATABASE_URL", value_name = "URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// The same server, named in parts.
    #[command(flatten)]
    pub db_server: ServerArgs,

    /// Services that workflows may call, NAME=http://host:port; separated by commas. The first entry of a name wins.
    /// The API can register more
    #[arg(long, env = "SERVICES", value_delimiter = ',', value_name = "SERVICES")]
    pub services: Vec<String>,

    /// Days to keep finished workflows
    #[arg(long, env = "KEEP_DAYS", default_value_t = 30, value_name = "DAYS")]
    pub keep_days: u32,

    /// Maximum size of the database file, GB. At the limit, finished workflows are deleted early; if there are none,
    /// new ones are rejected
    #[arg(long, env = "KEEP_MAX_GB", default_value_t = 10.0, value_name = "GB", value_parser = positive,
        help_heading = "Storage")]
    pub keep_max_gb: f64,

    /// Encrypt documents, inputs, requests, results and events before they are stored (1 or 0); older rows stay readable either way
    #[arg(long, env = "ENCRYPT_PAYLOADS", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true,
        action = ArgAction::Set, value_parser = switch, value_name = "1|0", help_heading = "Storage")]
    pub encrypt_payloads: bool,

    /// File with the key for ENCRYPT_PAYLOADS, created if it is missing; required once encryption has been used. All
    /// workflow services on a database need the same key
    #[arg(long, env = "SECRETS_KEY_FILE", value_name = "FILE", help_heading = "Storage")]
    pub secrets_key_file: Option<PathBuf>,

    /// PEM file with additional trusted CAs, for services and PostgreSQL
    #[arg(long, env = "CA_FILE", value_name = "FILE", help_heading = "Security")]
    pub ca_file: Option<PathBuf>,

    /// URL of kvfront, to look up stored API keys with SECURE=1
    #[arg(long, env = "KV_URL", default_value = kv_client::DEFAULT_URL, value_name = "URL", help_heading = "Security")]
    pub kv_url: String,

    /// Only accept `dronedispatch restore`, and do nothing else (1 or 0)
    #[arg(long, env = "FOR_RESTORE", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true,
        action = ArgAction::Set, value_parser = switch, value_name = "1|0", help_heading = "Storage")]
    pub for_restore: bool,

    /// Who is let in.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Settings every program has.
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Config {
    pub(crate) fn database(&self) -> Result<DatabaseChoice, SettingError> {
        self.db_server.choose(self.database_url.as_deref(), &self.db_file)
    }

    /// The services by name. The first entry for a name wins.
    pub(crate) fn services(&self) -> Result<ConfiguredServices, SettingError> {
        let read = |text: &String| {
            let reject = |error: &dyn Display| {
                SettingError::refused("SERVICES (--services)", text, &error, "NAME=http://host:port")
            };
            let parts = text.trim().split_once('=');
            let (name, url) = parts.ok_or_else(|| reject(&"NAME=http://HOST:PORT is expected"))?;
            let endpoint = Endpoint { url: url.to_owned(), token_env: None };
            check_service(name, &endpoint).map_err(|error| reject(&error))?;
            Ok((name.into(), endpoint))
        };
        self.services.iter().rev().filter(|text| !text.trim().is_empty()).map(read).collect()
    }
}

/// A warning for each variable in the environment that users expect to have an effect, and that has none.
pub(crate) fn unused_variables() -> impl Iterator<Item = String> {
    // Kubernetes sets NAME_PORT=tcp://… by itself, for every service in the namespace.
    let is_set = |name: &str| std::env::var(name).is_ok_and(|value| !value.is_empty() && !value.starts_with("tcp://"));
    UNUSED_VARIABLES.into_iter().flat_map(move |(names, reason)| {
        let set = names.iter().filter(move |name| is_set(name));
        set.map(move |name| format!("{name} has no effect: {reason}"))
    })
}

impl Program for Config {
    const NAME: &'static str = "workflow";

    fn common(&self) -> &CommonArgs {
        &self.common
    }

    fn door(&self) -> Option<&DoorArgs> {
        Some(&self.door)
    }

    fn listen(&self) -> Option<SocketAddr> {
        Some(self.listen)
    }

    fn validate(&self) -> Result<(), SettingError> {
        self.database()?;
        if self.encrypt_payloads && self.secrets_key_file.is_none() {
            return Err(SettingError::refused(
                "ENCRYPT_PAYLOADS (--encrypt-payloads)",
                "1",
                &"no encryption key is set",
                "SECRETS_KEY_FILE (--secrets-key-file) to name the file for it",
            ));
        }
        self.services().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn the_first_entry_for_a_service_wins() {
        let config: Config = try_parse_from(["workflow", "--services", "pay=http://mine,pay=http://default"]).unwrap();
        assert_eq!(config.services().unwrap()["pay"].url, "http://mine");
    }

    #[test]
    fn services_are_named() {
        let config: Config =
            try_parse_from(["workflow", "--services", "pay=http://pay:9100,gateway=http://lb:8080"]).unwrap();
        assert_eq!((config.listen.port(), config.services().unwrap().len()), (8400, 2));
        for wrong in ["pay", "pay=pay:9100", "a b=http://pay", "pay=http://user:secret@pay"] {
            let config: Config = try_parse_from(["workflow", "--services", wrong]).unwrap();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains("SERVICES"), "{error}");
        }
    }
}
