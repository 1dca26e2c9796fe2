//! `dronedispatch certs DIR`: a small certificate authority for teams that have none.
//!
//! ```text
//! DIR/ca.key, DIR/ca.pem     the authority: its key; its certificate and revocation list
//! DIR/issued.json            each service's hosts and serial numbers, and those that are revoked
//! DIR/NAME/cert.pem          TLS_CERT
//! DIR/NAME/key.pem           TLS_KEY; a renewal keeps it, so that only one file changes
//! DIR/NAME/ca.pem            TLS_CA: a copy of DIR/ca.pem
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams,
};
use serde::{Deserialize, Serialize};
use service::auth::COORDINATOR;
use service::files::{lock_beside, make_private_folder, write_private};

use crate::{ended, screen};

/// The services of `compose.yml`, and `client` for people and their tools.
const SERVICES: [&str; 14] = [
    "kvstore_a",
    "kvstore_b",
    "kvstore_c",
    "kvstore_d",
    COORDINATOR,
    "gateway",
    "lb",
    "dispatcher",
    "drone",
    "distributor",
    "workflow",
    "ordergen",
    "rabbitmq",
    "client",
];
/// Every certificate is also valid for these names of the local machine.
const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
const DAY: Duration = Duration::from_hours(24);
const AUTHORITY_DAYS: u32 = 20 * 365;
/// Certificates are backdated by this much, for machines whose clocks are behind.
const BACKDATED: Duration = Duration::from_hours(1);

/// Create or renew a certificate authority and a certificate for each service
///
/// Each service gets DIR/NAME with cert.pem (TLS_CERT), key.pem (TLS_KEY) and ca.pem (TLS_CA). Running services reload
/// changed files.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Output folder; created if it is missing
    dir: PathBuf,

    /// Additional name or address of a service, such as kvstore_a=10.0.0.5; remembered for later runs. NAME alone adds
    /// a client
    #[arg(long, value_parser = host, value_name = "NAME[=HOST]")]
    host: Vec<(String, String)>,

    /// Revoke all existing certificates of this service, and issue a new key and certificate
    #[arg(long, value_name = "NAME")]
    revoke: Vec<String>,

    /// Validity of the certificates in days, 1 to 3650
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650), value_name = "DAYS")]
    days: u32,
}

fn host(text: &str) -> Result<(String, String), String> {
    let (name, host) = text.split_once('=').unwrap_or((text, text));
    let is_label = |label: &str| {
        (1..64).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
    };
    if is_label(name) && (host.split('.').all(is_label) || host.parse::<std::net::IpAddr>().is_ok()) {
        return Ok((name.to_owned(), host.to_owned()));
    }
    Err("a NAME of letters, digits, `_` and `-` is expected, and a HOST without a port".to_owned())
}

/// `issued.json`
#[derive(Debug, Default, Serialize, Deserialize)]
struct Ledger {
    last_serial: u64,
    services: BTreeMap<String, Service>,
    revoked: BTreeSet<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Service {
    hosts: BTreeSet<String>,
    /// The serial numbers of its unrevoked certificates, the newest last.
    serials: Vec<u64>,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(renew(args).with_context(|| format!("certificates in {:?}", args.dir)), 1)
}

fn renew(args: &Args) -> anyhow::Result<u8> {
    make_private_folder(&args.dir)?;
    let ledger_file = args.dir.join("issued.json");
    let _lock = lock_beside(&ledger_file)?.context("another `dronedispatch certs` is using this folder")?;
    let mut ledger: Ledger = match read(&ledger_file)? {
        Some(text) => serde_json::from_str(&text).context("issued.json")?,
        None => {
            ensure!(!args.dir.join("ca.pem").exists(), "it has a ca.pem but no issued.json: choose an empty folder");
            Ledger::default()
        }
    };
    ledger.plan(args)?;
    for name in &args.revoke {
        make_private_folder(&args.dir.join(name))?;
        write_private(&args.dir.join(name).join("key.pem"), &KeyPair::generate()?.serialize_pem())?;
    }
    // The ledger is written before the certificates, so that every certificate that exists can be revoked.
    write_private(&ledger_file, &serde_json::to_string_pretty(&ledger)?)?;
    let (authority, certificate) = authority(&args.dir)?;
    let trusted = certificate + &ledger.revocation_list().signed_by(&authority)?.pem()?;
    write_private(&args.dir.join("ca.pem"), &trusted)?;
    for (name, service) in &ledger.services {
        let folder = args.dir.join(name);
        make_private_folder(&folder)?;
        let certificate = service.request(name, args.days)?.signed_by(&key(&folder.join("key.pem"))?, &authority)?;
        write_private(&folder.join("cert.pem"), &certificate.pem())?;
        write_private(&folder.join("ca.pem"), &trusted)?;
    }
    let names: Vec<_> = ledger.services.keys().map(String::as_str).collect();
    screen::answer(&format!("valid for {} days, in {}: {}\n", args.days, args.dir.display(), names.join(" ")))?;
    Ok(0)
}

impl Ledger {
    /// Notes revocations and new hosts, and gives each service its next serial number.
    fn plan(&mut self, args: &Args) -> anyhow::Result<()> {
        for name in &args.revoke {
            let service =
                self.services.get_mut(name).with_context(|| format!("--revoke: {name:?} has no certificate"))?;
            self.revoked.extend(service.serials.drain(..));
        }
        for name in SERVICES {
            self.services.entry(name.to_owned()).or_default();
        }
        for (name, host) in &args.host {
            self.services.entry(name.clone()).or_default().hosts.insert(host.clone());
        }
        for service in self.services.values_mut() {
            self.last_serial += 1;
            service.serials.push(self.last_serial);
        }
        Ok(())
    }

    fn revocation_list(&self) -> CertificateRevocationListParams {
        let since = (SystemTime::now() - BACKDATED).into();
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: since,
            reason_code: None,
            invalidity_date: None,
        };
        CertificateRevocationListParams {
            this_update: since,
            next_update: since + DAY * AUTHORITY_DAYS,
            crl_number: self.last_serial.into(),
            issuing_distribution_point: None,
            revoked_certs: self.revoked.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        }
    }
}

impl Service {
    fn request(&self, name: &str, days: u32) -> anyhow::Result<CertificateParams> {
        let hosts: BTreeSet<_> = self
            .hosts
            .iter()
            .map(String::as_str)
            .chain([name])
            // In compose.yml, the second kvfront and the second lb share the certificate of the first.
            .chain(["kvfront_2", "lb_2"].into_iter().filter(|second| second.strip_suffix("_2") == Some(name)))
            .chain(LOCAL_HOSTS)
            .collect();
        let mut request = request(name, hosts.into_iter().map(str::to_owned).collect(), days)?;
        request.serial_number = self.serials.last().map(|serial| (*serial).into());
        request.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        request.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        request.use_authority_key_identifier_extension = true;
        Ok(request)
    }
}

fn request(name: &str, hosts: Vec<String>, days: u32) -> anyhow::Result<CertificateParams> {
    let (mut request, now) = (CertificateParams::new(hosts)?, SystemTime::now());
    request.distinguished_name.push(DnType::CommonName, name);
    (request.not_before, request.not_after) = ((now - BACKDATED).into(), (now + DAY * days).into());
    Ok(request)
}

/// The authority and its certificate. They are made only once.
fn authority(dir: &Path) -> anyhow::Result<(Issuer<'static, KeyPair>, String)> {
    let mut request = request("DroneDispatch CA", Vec::new(), AUTHORITY_DAYS)?;
    request.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    request.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let (key_file, file) = (dir.join("ca.key"), dir.join("ca.pem"));
    ensure!(key_file.exists() || !file.exists(), "ca.key is missing");
    let key = key(&key_file)?;
    let mut certificate = read_or_make(&file, || Ok(request.self_signed(&key)?.pem()))?;
    certificate.truncate(certificate.find("-----BEGIN X509 CRL").unwrap_or(certificate.len()));
    Ok((Issuer::new(request, key), certificate))
}

fn key(path: &Path) -> anyhow::Result<KeyPair> {
    let text = read_or_make(path, || Ok(KeyPair::generate()?.serialize_pem()))?;
    KeyPair::from_pem(&text).with_context(|| path.display().to_string())
}

fn read_or_make(path: &Path, make: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<String> {
    if let Some(text) = read(path)? {
        return Ok(text);
    }
    let text = make()?;
    write_private(path, &text)?;
    Ok(text)
}

fn read(path: &Path) -> anyhow::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some).with_context(|| path.display().to_string()),
    }
}
