//! The distributor's settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{ArgAction, Parser};
use ipnet::IpNet;
use outbound::Rules;
use service::door::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, positive, switch};

/// Port of the distributor unless `LISTEN` says otherwise.
const DEFAULT_PORT: u16 = 8300;

/// Sends order events and other programs' results to those who subscribed.
#[derive(Debug, Clone, Parser)]
#[command(name = "distributor", version, about)]
pub struct Config {
    /// Address and port to listen on; port 0 takes a free one and prints it
    #[arg(long, env = "LISTEN", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, DEFAULT_PORT)), value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Address and port for gRPC, such as 127.0.0.1:8301, or off; it has the keys and TLS of the HTTP port
    // With the full path, clap leaves the `Option` to the parser.
    #[arg(long, env = "GRPC_LISTEN", default_value = "off", value_parser = address_or_off, value_name = "ADDRESS:PORT")]
    pub grpc_listen: std::option::Option<SocketAddr>,

    /// kvfront's address, http://host:port, for the events of orders; several are separated by commas
    #[arg(long, env = "KV_URL", default_value = kv_client::DEFAULT_URL, value_name = "URL")]
    pub kv_url: String,

    /// Database file; created if it is missing
    #[arg(long, env = "DB_FILE", default_value = "/data/distributor.db", value_name = "FILE")]
    pub db_file: PathBuf,

    /// A PostgreSQL server to use instead, postgres://user:password@host/database?sslmode=require; several distributors may share it
    #[arg(long, env = "DATABASE_URL", value_name = "URL", hide_env_values = true)]
    pub database_url: Option<String>,

    /// Most that the database file may hold, GB; then the oldest ended distributions go first, and at last nothing new is accepted
    #[arg(long, env = "KEEP_MAX_GB", default_value_t = 10.0, value_name = "GB", value_parser = positive)]
    pub keep_max_gb: f64,

    /// File with the key that stored secrets are encrypted with; created if it is missing and the database holds no secrets. Several distributors need the same one
    #[arg(
        long,
        env = "SECRETS_KEY_FILE",
        default_value = "/data/distributor.key",
        value_name = "FILE"
    )]
    pub secrets_key_file: PathBuf,

    /// Encrypt payloads and receivers' responses with that key before they are stored (1 or 0); older rows stay readable either way
    #[arg(long, env = "ENCRYPT_PAYLOADS", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true,
        action = ArgAction::Set, value_parser = switch, value_name = "1|0")]
    pub encrypt_payloads: bool,

    /// PEM file with more certificate authorities to trust, for receivers, the mail server and the PostgreSQL server
    #[arg(long, env = "CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,

    /// The mail server for destinations with the protocol EMAIL: smtps://user:password@host, or smtp://user:password@host:587 with STARTTLS (?tls=none turns it off). Without it no e-mail is sent
    #[arg(long, env = "SMTP_URL", value_name = "URL", hide_env_values = true)]
    pub smtp_url: Option<String>,

    /// Who e-mail is from
    #[arg(
        long,
        env = "MAIL_FROM",
        default_value = "DroneDispatch <dronedispatch@localhost>",
        value_name = "ADDRESS"
    )]
    pub mail_from: String,

    /// A RabbitMQ server for destinations with the protocol AMQP, amqp://user:password@host:port/vhost. Without it there are none
    #[arg(long, env = "AMQP_URL", value_name = "URL", hide_env_values = true)]
    pub amqp_url: Option<String>,

    /// Seconds for which a destination's attempts may fail before its owner and the operators are notified
    #[arg(long, env = "FAILING_AFTER_SEC", default_value_t = 300, value_name = "SECONDS")]
    pub failing_after_sec: u32,

    /// File with the objectives that reports compare orders with, as for `dronedispatch slo`
    #[arg(long, env = "SLO_FILE", value_name = "FILE")]
    pub slo_file: Option<PathBuf>,

    /// Seconds of flight per second of clock, as the gateway has it; the built-in objectives of orders follow it
    #[arg(long, env = "TIME_SCALE", default_value = "28", value_parser = positive, value_name = "FACTOR")]
    pub time_scale: f64,

    /// Internal networks that all receivers may be in, customers' too, also without TLS, such as 10.1.0.0/16; separated by commas
    #[arg(long, env = "ALLOW_NETS", value_delimiter = ',', value_name = "NETWORKS")]
    pub allow_nets: Vec<IpNet>,

    /// Internal receivers that everybody may use, whatever their address, host:port; separated by commas
    #[arg(long, env = "ALLOW_HOSTS", value_delimiter = ',', value_name = "SERVERS")]
    pub allow_hosts: Vec<String>,

    /// Like ALLOW_NETS, but not for what customers registered
    #[arg(long, env = "STAFF_NETS", value_delimiter = ',', value_name = "NETWORKS")]
    pub staff_nets: Vec<IpNet>,

    /// Like ALLOW_HOSTS, but not for what customers registered
    #[arg(long, env = "STAFF_HOSTS", value_delimiter = ',', value_name = "SERVERS")]
    pub staff_hosts: Vec<String>,

    /// Only accept `dronedispatch restore`, and do nothing else (1 or 0)
    #[arg(long, env = "FOR_RESTORE", default_value = "0", default_missing_value = "1", num_args = 0..=1, require_equals = true,
        action = ArgAction::Set, value_parser = switch, value_name = "1|0")]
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
        Rules {
            allow_nets: self.allow_nets.clone(),
            allow_hosts: self.allow_hosts.clone(),
        }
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
        assert_eq!(
            (config.listen.port(), config.allow_nets.len(), config.allow_hosts.len()),
            (8300, 0, 0)
        );
        config.validate().unwrap();
        assert!(!config.encrypt_payloads);
        let error = try_parse_from::<Config>(["distributor", "--encrypt-payloads=maybe"]).unwrap_err();
        assert!(error.to_string().contains("ENCRYPT_PAYLOADS"), "{error}");
        let config: Config = try_parse_from(["distributor", "--allow-nets", "127.0.0.0/8,::1/128"]).unwrap();
        assert_eq!(config.allow_nets.len(), 2);
        let error = try_parse_from::<Config>(["distributor", "--allow-nets", "localhost"])
            .unwrap_err()
            .to_string();
        assert!(error.contains("ALLOW_NETS") && error.contains("localhost"), "{error}");
    }

    #[test]
    fn a_destination_may_fail_for_five_minutes() {
        assert_eq!(
            try_parse_from::<Config>(["distributor"]).unwrap().failing_after_sec,
            300
        );
        let error = try_parse_from::<Config>(["distributor", "--failing-after-sec=5m"]).unwrap_err();
        assert!(error.to_string().contains("FAILING_AFTER_SEC"), "{error}");
    }

    #[test]
    fn grpc_is_off_until_it_gets_an_address() {
        let parse = |flags: &[&str]| try_parse_from::<Config>([&["distributor"], flags].concat());
        assert_eq!(parse(&[]).unwrap().grpc_listen, None);
        assert_eq!(parse(&["--grpc-listen=off"]).unwrap().grpc_listen, None);
        assert_eq!(
            parse(&["--grpc-listen=[::1]:7"]).unwrap().grpc_listen.unwrap().port(),
            7
        );
        let error = parse(&["--grpc-listen=8301"]).unwrap_err().to_string();
        assert!(
            error.contains("GRPC_LISTEN") && error.contains("with a port"),
            "{error}"
        );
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
        let flags = [
            "distributor",
            "--allow-nets=10.1.0.0/16",
            "--staff-nets=127.0.0.0/8",
            "--staff-hosts=workflow:8400",
        ];
        let config: Config = try_parse_from(flags).unwrap();
        let (customer, staff) = (config.customer_rules(), config.staff_rules());
        assert_eq!(
            (customer.allow_nets, customer.allow_hosts.len()),
            (config.allow_nets, 0)
        );
        assert_eq!((staff.allow_nets.len(), staff.allow_hosts), (2, config.staff_hosts));
        let error = try_parse_from::<Config>(["distributor", "--staff-nets=here"]).unwrap_err();
        assert!(error.to_string().contains("STAFF_NETS"), "{error}");
    }
}
