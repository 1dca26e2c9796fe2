//! Checks for ports that need no key, default passwords, readable secrets, and certificates that expire soon.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use http_client::Credentials;
use service::auth::TlsArgs;
use service::origin_check::leads_here;
use service::tls::{PemFile, overdue_at};
use x509_cert::Certificate;
use x509_cert::der::Decode as _;

use super::finding::Finding;
use super::machine::{self, Container};
use crate::gateway;
use crate::secret::SECRET_FILE_NAME;

/// The timeout of a request to a port.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Variables with a password that has a default.
const PASSWORDS: [&str; 3] = ["RABBIT_PASS", "RABBIT_URL", "GRAFANA_PASS"];
/// Variables that name a file with a secret.
const SECRET_FILES: [&str; 5] = ["SECRET_FILE", "API_KEY_FILE", "RABBIT_PASS_FILE", "SECRETS_KEY_FILE", "LB_KEY"];

/// Checks the secret files, certificates and passwords of the environment, the data folder and the containers.
pub(super) fn examine(data_dir: &Path, tls: &TlsArgs, containers: &[Container]) -> Vec<Finding> {
    let named = |variable| std::env::var_os(variable).filter(|path| !path.is_empty()).map(PathBuf::from);
    let own = [SECRET_FILE_NAME, "distributor.key"].map(|name| data_dir.join(name));
    let secrets = SECRET_FILES.into_iter().filter_map(named).chain(tls.tls_key.clone()).chain(own);
    let mut findings: Vec<_> = secrets.filter_map(|path| readable(&path)).collect();
    for (setting, path) in [("TLS_CERT", &tls.tls_cert), ("TLS_CA", &tls.tls_ca), ("LB_CERT", &named("LB_CERT"))] {
        findings.extend(path.as_deref().map(|path| certificate(setting, path)));
    }
    findings.extend(default_passwords(containers));
    findings
}

/// A finding if every user of this machine can read the file and can traverse all folders above it.
fn readable(path: &Path) -> Option<Finding> {
    let real = path.canonicalize().ok()?;
    let others_may =
        |path: &Path, bit: u32| path.metadata().is_ok_and(|metadata| metadata.permissions().mode() & bit != 0);
    let is_readable = others_may(&real, 0o004) && real.ancestors().skip(1).all(|folder| others_may(folder, 0o001));
    let name = path.display();
    is_readable.then(|| {
        Finding::hint(
            "secret",
            format!("{name} is readable by every user"),
            format!("give it to the services' user, then chmod 600 {name}"),
        )
    })
}

fn certificate(setting: &'static str, path: &Path) -> Finding {
    let period = || {
        let first = PemFile::new(setting, path).certificates()?.remove(0);
        let validity = *Certificate::from_der(&first)?.tbs_certificate().validity();
        anyhow::Ok((validity.not_before.to_unix_duration(), validity.not_after.to_unix_duration()))
    };
    let (name, renew) = (format!("{setting} {}", path.display()), "renew it; `dronedispatch certs DIR` renews its own");
    let now = Duration::from_millis(service::clock::system_clock()());
    let days = |end: Duration| end.saturating_sub(now).as_secs() / 86_400;
    match period() {
        Err(error) => Finding::ill("certificate", error.to_string(), "name a certificate in PEM format"),
        Ok((_, end)) if end < now => Finding::ill("certificate", format!("{name} has expired"), renew),
        Ok((start, end)) if overdue_at(start, end) <= now => {
            Finding::hint("certificate", format!("{name} expires in {} days", days(end)), renew)
        }
        Ok((_, end)) => Finding::ok("certificate", format!("{name} is valid for {} days", days(end))),
    }
}

fn default_passwords(containers: &[Container]) -> Vec<Finding> {
    let mut settings = String::new();
    for variable in PASSWORDS {
        settings += &format!("{variable}={}\n", std::env::var(variable).unwrap_or_default());
    }
    // The demo's own passwords do no harm while only this machine reaches the containers.
    let public = |service: &str| {
        containers.iter().any(|container| container.service == service && machine::is_public(container))
    };
    // RabbitMQ keeps a changed password in its volume, so its own variable may be out of date. Check a client's setting instead.
    for (server, client) in [("rabbitmq", "dispatcher"), ("grafana", "grafana")] {
        if let Some(client) = containers.iter().find(|container| container.service == client).filter(|_| public(server))
        {
            settings += &machine::environment(client).replace("GF_SECURITY_ADMIN_PASSWORD", "GRAFANA_PASS");
        }
    }
    let is_default = |variable: &str| {
        let mut values = settings.lines().filter_map(|line| line.strip_prefix(variable)?.strip_prefix('='));
        values.any(|value| {
            bus::DEFAULT_PASSWORDS.iter().any(|known| value == *known || value.contains(&format!(":{known}@")))
        })
    };
    let advice = "change it before other machines can reach the port (docs/operations/security.md)";
    let found = PASSWORDS.into_iter().filter(|variable| is_default(variable));
    found.map(|variable| Finding::hint("password", format!("{variable} has a default password"), advice)).collect()
}

/// A finding about the services that other machines can reach, and that serve requests without a key.
pub(super) async fn open_ports(host: &str, running: &[(&str, u16)]) -> Option<Finding> {
    let anonymous = gateway::client(&Credentials::default(), PROBE_TIMEOUT);
    let tables = ["tcp", "tcp6"].map(|name| std::fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
    let public = public_ports(&tables.concat());
    let mut open = Vec::new();
    for (name, port) in running.iter().filter(|(_, port)| public.contains(port) || !leads_here(host.as_bytes())) {
        let response = anonymous.get(format!("http://{host}:{port}/metrics")).send().await;
        if response.is_ok_and(|response| response.status().is_success()) {
            open.push(format!("{name} ({port})"));
        }
    }
    let found = format!("other machines need no key for {}", open.join(", "));
    (!open.is_empty())
        .then(|| Finding::hint("open", found, "set SECURE=1 (docs/operations/security.md), or listen on 127.0.0.1"))
}

/// The ports in Linux's table of sockets that listen on more than the loopback address.
fn public_ports(table: &str) -> Vec<u16> {
    const LISTENING: &str = "0A";
    let port = |line: &str| {
        let columns: Vec<_> = line.split_whitespace().collect();
        let (address, port) = columns.get(1).filter(|_| columns.get(3) == Some(&LISTENING))?.split_once(':')?;
        // Each group of eight digits shows four bytes as a native integer.
        let group = |at: usize| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
        let bytes: Vec<u8> = (0..address.len()).step_by(8).filter_map(group).flatten().collect();
        let ip: IpAddr = match <[u8; 16]>::try_from(bytes) {
            Ok(bytes) => Ipv6Addr::from(bytes).to_canonical(),
            Err(_) => Ipv4Addr::from(group(0)?).into(),
        };
        u16::from_str_radix(port, 16).ok().filter(|_| !ip.is_loopback())
    };
    table.lines().filter_map(port).collect()
}

#[cfg(all(test, target_endian = "little"))]
mod tests {
    #[test]
    fn only_listeners_beyond_loopback_are_public() {
        let table = "sl local_address rem_address st
            0: 0100007F:0001 0:0 0A
            1: 00000000:0002 0:0 0A
            2: 0500000A:0003 0:0 01
            3: 00000000000000000000000001000000:0004 0:0 0A
            4: 00000000000000000000000000000000:1F90 0:0 0A";
        assert_eq!(super::public_ports(table), [2, 8080]);
    }
}
