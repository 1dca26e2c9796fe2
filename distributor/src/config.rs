//! The distributor's settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{ArgAction, Parser};
use ipnet::IpNet;
use outbound::Rules;
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, positive, switch};

/// Port of the distributor unless `LISTEN` says otherwise.
const DEFAULT_PORT: u16 = 8300;

/// Sends order events and other programs' results to subscribers.
#[derive(Debug, Clone, Parser)]
#[command(name = "distributor", version, about)]
pub struct Config {
    /// Address and port to listen on; port 0 picks a free port and prints it
    #[arg(long, env = "LISTEN", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, DEFAULT_PORT)), value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Address and port for gRPC, such as 127.0.0.1:8301, or off; uses the same keys and TLS as the HTTP port
    // With the full path, clap leaves the `Option` to the parser.
    #[arg(long, env = "GRPC_LISTEN", default_value = "off", value_parser = address_or_off, value_name = "ADDRESS:PORT")]
    pub grpc_listen: std::option::Option<SocketAddr>,

    /// Comma-separated kvfront URLs (http://host:port), the source of order events
    #[arg(long, env = "KV_URL", default_value = kv_client::DEFAULT_URL, value_name = "URL")]
    pub kv_url: String,

    /// Database file; created if it is missing, in a directory that must exist
    #[arg(long, env = "DB_FILE", default_value = "/data/distributor.db", value_name = "FILE")]
    pub db_file: PathBuf,

    /// PostgreSQL server to use instead of DB_FILE; postgres://user:password@host/database?sslmode=require. Several
    /// distributors may share it
    #[arg(long, env = "DATABASE_URL", value_name = "URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// Maximum size of the database file, GB. At the limit, the oldest finished distributions are deleted; if there are
    /// none, new ones are rejected
    #[arg(long, env = "KEEP_MAX_GB", default_value_t = 10.0, value_name = "GB", value_parser = positive,
        help_heading = "Storage")]
    pub keep_max_gb: f64,

    /// File with the encryption key for stored secrets; created if it is missing and the database holds no secrets. All
    /// distributors on a database need the same key
    #[arg(
        long,
        env = "SECRETS_KEY_FILE",
        default_value = "/data/distributor.key",
        value_name = "FILE",
        help_heading = "Storage"
    )]
    pub secrets_key_file: PathBuf,

    /// Encrypt stored payloads and receivers' responses with the key in SECRETS_KEY_FILE (1 or 0); existing rows stay
    /// readable either way
    #[arg(long, env = "ENCRYPT_PAYLOADS", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true,
        action = ArgAction::Set, value_parser = switch, value_name = "1|0", help_heading = "Storage")]
    pub encrypt_payloads: bool,

    /// PEM file with additional trusted CAs, for receivers, the mail server and PostgreSQL
    #[arg(long, env = "CA_FILE", value_name = "FILE", help_heading = "Channels")]
    pub ca_file: Option<PathBuf>,

    /// The mail server for destinations with the protocol EMAIL: smtps://user:password@host, or smtp://user:password@host:587 with STARTTLS (?tls=none turns it off). Without it no e-mail is sent
    #[arg(long, env = "SMTP_URL", value_name = "URL", hide_env_values = true, help_heading = "Channels")]
    pub smtp_url: Option<String>,

    /// Sender address of e-mails
    #[arg(
        long,
        env = "MAIL_FROM",
        default_value = "DroneDispatch <dronedispatch@localhost>",
        value_name = "ADDRESS",
        help_heading = "Channels"
    )]
    pub mail_from: String,

    /// RabbitMQ server, required for destinations with the protocol AMQP; amqp://user:password@host:port/vhost. Users
    /// can publish wherever this account can, so restrict its permissions
    #[arg(long, env = "AMQP_URL", value_name = "URL", hide_env_values = true, help_heading = "Channels")]
    pub amqp_url: Option<String>,

    /// Seconds for which a destination's attempts may fail before its owner and the operators are notified
    #[arg(long, env = "FAILING_AFTER_SEC", default_value_t = 300, value_name = "SECONDS", help_heading = "Channels")]
    pub failing_after_sec: u32,

    /// File with the objectives that reports compare orders with, as for `dronedispatch slo`
    #[arg(long, env = "SLO_FILE", value_name = "FILE", help_heading = "Reports")]
    pub slo_file: Option<PathBuf>,

    /// Simulated flight seconds per real second; must match the gateway. Scales the built-in order objectives
    /// [default: 28, or 1 on real data]
    #[arg(long, env = "TIME_SCALE", value_parser = positive, value_name = "FACTOR",
        help_heading = "Reports")]
    pub time_scale: Option<f64>,

    /// Comma-separated internal networks that all destinations, including customers', may reach even without TLS, such
    /// as 10.1.0.0/16
    #[arg(
        long,
        env = "ALLOW_NETS",
        value_delimiter = ',',
        value_name = "NETWORKS",
        help_heading = "Internal receivers"
    )]
    pub allow_nets: Vec<IpNet>,

    /// Comma-separated internal receivers (host:port) that all destinations may reach, whatever address they resolve to
    #[arg(
        long,
        env = "ALLOW_HOSTS",
        value_delimiter = ',',
        value_name = "SERVERS",
        help_heading = "Internal receivers"
    )]
    pub allow_hosts: Vec<String>,

    /// Like ALLOW_NETS, but not for customers' destinations
    #[arg(
        long,
        env = "STAFF_NETS",
        value_delimiter = ',',
        value_name = "NETWORKS",
        help_heading = "Internal receivers"
    )]
    pub staff_nets: Vec<IpNet>,

    /// Like ALLOW_HOSTS, but not for customers' destinations
    #[arg(
        long,
        env = "STAFF_HOSTS",
        value_delimiter = ',',
        value_name = "SERVERS",
        help_heading = "Internal receivers"
    )]
    pub staff_hosts: Vec<String>,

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

fn address_or_off(text: &str) -> Result<Option<SocketAddr>, &'static str> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(None);
    }
    let expected = "an IP address with a port, or off, is expected";
    text.parse().map(Some).map_err(|_| expected)
}

impl Config {
    /// The internal addresses that a customer's receivers may have.
    pub(crate) fn customer_rules(&self) -> Rules {
        Rules { allow_nets: self.allow_nets.clone(), allow_hosts: self.allow_hosts.clone() }
    }

    /// The internal addresses that all other receivers may have.
    pub(crate) fn staff_rules(&self) -> Rules {
        Rules {
            allow_nets: [&self.allow_nets[..], &self.staff_nets].concat(),
            allow_hosts: [&self.allow_hosts[..], &self.staff_hosts].concat(),
        }
    }

    /// The allowed servers that no URL can match, because they are not `host:port`.
    pub(crate) fn ineffective_hosts(&self) -> impl Iterator<Item = &String> {
        let is_server = |text: &str| {
            let parts = text.rsplit_once(':');
            parts.is_some_and(|(host, port)| url::Host::parse(host).is_ok() && port.parse::<u16>().is_ok())
        };
        let all = self.allow_hosts.iter().chain(&self.staff_hosts);
        all.filter(move |text| !is_server(text))
    }
}

impl Program for Config {
    const NAME: &'static str = "distributor";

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
        kv_client::check_url(&self.kv_url)
            .map_err(|error| SettingError::refused("KV_URL (--kv-url)", &self.kv_url, &error, "http://host:port"))
    }
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn defaults_and_bad_values() {
        let config: Config = try_parse_from(["distributor"]).unwrap();
        assert_eq!((config.listen.port(), config.allow_nets.len(), config.allow_hosts.len()), (8300, 0, 0));
        config.validate().unwrap();
        assert!(!config.encrypt_payloads);
        let error = try_parse_from::<Config>(["distributor", "--encrypt-payloads=maybe"]).unwrap_err();
        assert!(error.to_string().contains("ENCRYPT_PAYLOADS"), "{error}");
        let config: Config = try_parse_from(["distributor", "--allow-nets", "127.0.0.0/8,::1/128"]).unwrap();
        assert_eq!(config.allow_nets.len(), 2);
        let error = try_parse_from::<Config>(["distributor", "--allow-nets", "localhost"]).unwrap_err().to_string();
        assert!(error.contains("ALLOW_NETS") && error.contains("localhost"), "{error}");
    }

    #[test]
    fn a_destination_may_fail_for_five_minutes() {
        assert_eq!(try_parse_from::<Config>(["distributor"]).unwrap().failing_after_sec, 300);
        let error = try_parse_from::<Config>(["distributor", "--failing-after-sec=5m"]).unwrap_err();
        assert!(error.to_string().contains("FAILING_AFTER_SEC"), "{error}");
    }

    #[test]
    fn grpc_is_off_until_it_gets_an_address() {
        let parse = |flags: &[&str]| try_parse_from::<Config>([&["distributor"], flags].concat());
        assert_eq!(parse(&[]).unwrap().grpc_listen, None);
        assert_eq!(parse(&["--grpc-listen=off"]).unwrap().grpc_listen, None);
        assert_eq!(parse(&["--grpc-listen=[::1]:7"]).unwrap().grpc_listen.unwrap().port(), 7);
        let error = parse(&["--grpc-listen=8301"]).unwrap_err().to_string();
        assert!(error.contains("GRPC_LISTEN") && error.contains("with a port"), "{error}");
    }

    #[test]
    fn allowed_hosts_that_cannot_match_are_named() {
        let hosts = "--allow-hosts=shop:80,[::1]:81,shop, erp:80,http://erp:80";
        let config: Config = try_parse_from(["distributor", hosts]).unwrap();
        let ineffective: Vec<&String> = config.ineffective_hosts().collect();
        assert_eq!(ineffective, ["shop", " erp:80", "http://erp:80"]);
    }

    #[test]
    fn customers_get_only_what_the_operator_allows_everybody() {
        let flags =
            ["distributor", "--allow-nets=10.1.0.0/16", "--staff-nets=127.0.0.0/8", "--staff-hosts=workflow:8400"];
        let config: Config = try_parse_from(flags).unwrap();
        let (customer, staff) = (config.customer_rules(), config.staff_rules());
        assert_eq!((customer.allow_nets, customer.allow_hosts.len()), (config.allow_nets, 0));
        assert_eq!((staff.allow_nets.len(), staff.allow_hosts), (2, config.staff_hosts));
        let error = try_parse_from::<Config>(["distributor", "--staff-nets=here"]).unwrap_err();
        assert!(error.to_string().contains("STAFF_NETS"), "{error}");
    }
}
