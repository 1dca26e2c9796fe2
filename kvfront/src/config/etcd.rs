//! The addresses of etcd, and the credentials for it.

use std::path::PathBuf;

use etcd::Security;
use http::uri::Authority;
use service::secrets::Hidden;
use service::settings::{SettingError, switch};
use service::tls::{Files, PemFile, Tls};

const DEFAULT_PORT: u16 = 2379;
const DEFAULT_NAMESPACE: &str = "dronedispatch";
const MEMBERS_MAX: usize = 16;
const HEADING: &str = "On etcd";

/// For `BACKENDS=etcd://…`.
#[derive(Debug, Clone, clap::Args)]
pub struct EtcdArgs {
    /// CA certificate of etcd (PEM), for etcds://
    #[arg(long, env = "BACKENDS_CA", value_name = "FILE", help_heading = HEADING)]
    backends_ca: Option<PathBuf>,

    /// A client certificate for etcd (PEM)
    #[arg(long, env = "BACKENDS_CERT", value_name = "FILE", help_heading = HEADING)]
    backends_cert: Option<PathBuf>,

    /// The private key of that certificate (PEM)
    #[arg(long, env = "BACKENDS_KEY", value_name = "FILE", help_heading = HEADING)]
    backends_key: Option<PathBuf>,

    /// etcd user with read and write access below /dronedispatch/
    #[arg(long, env = "BACKENDS_USER", value_name = "NAME", help_heading = HEADING)]
    backends_user: Option<String>,

    /// That user's password
    #[arg(long, env = "BACKENDS_PASS", value_name = "PASSWORD", hide_env_values = true, help_heading = HEADING)]
    backends_pass: Option<Hidden>,

    /// 0 sends each write in a transaction of its own, which makes batches slow
    #[arg(long, env = "BACKENDS_GROUP_WRITES", default_value = "1", value_name = "0|1", value_parser = switch, action = clap::ArgAction::Set, help_heading = HEADING)]
    backends_group_writes: bool,
}

/// The checked settings.
pub(crate) struct EtcdTarget {
    /// `host:port` of each member.
    pub(crate) members: Vec<String>,
    pub(crate) namespace: String,
    pub(crate) security: Security,
    /// Whether writes share transactions.
    pub(crate) group_writes: bool,
}

impl EtcdArgs {
    /// `None` if `backends` names kvstores.
    pub(crate) fn target(&self, backends: &str) -> Result<Option<EtcdTarget>, SettingError> {
        let Some(scheme) = ["etcd://", "etcds://"].into_iter().find(|scheme| backends.trim().starts_with(scheme))
        else {
            return Ok(None);
        };
        let (members, namespace) = parse(&backends.replace(scheme, "")).ok_or_else(|| {
let takes = format!("up to {MEMBERS_MAX} distinct members like {scheme}a:2379,b:2379,c:2379, optionally followed by /NAME; a user goes into BACKENDS_USER");
SettingError::new("BACKENDS", format!("{backends:?}"), takes)
})?;
        let login = match (&self.backends_user, &self.backends_pass) {
            (Some(user), Some(password)) => Some((user.clone(), password.0.to_string())),
            (None, None) => None,
            _ => {
                return Err(SettingError::new("BACKENDS_USER and BACKENDS_PASS", "only one", "both or neither"));
            }
        };
        Ok(Some(EtcdTarget {
            members,
            namespace,
            security: Security { tls: self.tls(scheme == "etcds://")?, login },
            group_writes: self.backends_group_writes,
        }))
    }

    fn tls(&self, is_on: bool) -> Result<Option<Tls>, SettingError> {
        let file = |setting, path: &Option<PathBuf>| path.as_deref().map(|path| PemFile::new(setting, path));
        let wrong = |got, takes| Err(SettingError::new("BACKENDS_CA, BACKENDS_CERT and BACKENDS_KEY", got, takes));
        match (
            file("BACKENDS_CA", &self.backends_ca),
            file("BACKENDS_CERT", &self.backends_cert),
            file("BACKENDS_KEY", &self.backends_key),
        ) {
            (None, None, None) => Ok(is_on.then(Tls::default)),
            _ if !is_on => wrong("files, but BACKENDS asks for no TLS", "etcds:// in BACKENDS"),
            (Some(ca), None, None) => Ok(Some(Tls::trusting(ca, None)?)),
            (Some(ca), Some(cert), Some(key)) => Ok(Some(Tls::mutual(Files { cert, key, ca, crl: None })?)),
            _ => wrong("not all of them", "all three, or BACKENDS_CA alone"),
        }
    }
}

/// The members and the namespace in `a:2379,b:2379/NAME`.
fn parse(text: &str) -> Option<(Vec<String>, String)> {
    let text = text.trim().trim_end_matches([',', '/']);
    let (list, namespace) = text.split_once('/').unwrap_or((text, DEFAULT_NAMESPACE));
    let mut members = Vec::new();
    for member in list.split(',') {
        let address = member
            .trim()
            .parse::<Authority>()
            .ok()
            .filter(|address| !member.contains(['@', '=']) && !address.host().is_empty())?;
        let port = if address.as_str() == address.host() { DEFAULT_PORT } else { address.port_u16()? };
        members.push(Some(format!("{}:{port}", address.host())).filter(|member| !members.contains(member))?);
    }
    let is_name = namespace.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    (is_name && members.len() <= MEMBERS_MAX).then(|| (members, namespace.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn members_and_namespace() {
        let read = |text| parse(text).map(|(members, namespace)| format!("{} {namespace}", members.join(" ")));
        assert_eq!(read("a:1, b,[::1]:3/").unwrap(), "a:1 b:2379 [::1]:3 dronedispatch");
        assert_eq!(read("a/staging").unwrap(), "a:2379 staging");
        for bad in
            ["", "a,,b", "a,a:2379", "a:99999", "a:x", ":1", "me:secret@a", "a,http://b:9000", "a/x/y", "a/x,b/x"]
        {
            assert_eq!(read(bad), None, "{bad}");
        }
    }
}
