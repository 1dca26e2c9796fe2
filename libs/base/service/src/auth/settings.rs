//! The settings for keys and certificates.

use std::path::PathBuf;

use clap::{Arg, ArgAction, Args};
use http_client::{Credentials, Url, bearer};
use tls::{Files, PemFile, Tls};

use crate::secrets::{Hidden, RANDOM_BYTES_MIN};
use crate::settings::{SettingError, switch};

/// The part of `--help` with these settings.
const HEADING: &str = "Security";

/// For every server.
#[derive(Debug, Clone, Default, Args)]
pub struct SecurityArgs {
    /// 1 requires a key for every request, 0 disables authentication. Unset is like 0, but logs a warning if other
    /// machines can reach the server, and secured data stays secured
    #[arg(long, env = "SECURE", default_missing_value = "1", num_args = 0..=1, require_equals = true, action = ArgAction::Set,
        value_parser = switch, value_name = "1|0", help_heading = HEADING)]
    pub secure: Option<bool>,

    /// What `SECURE=1` needs.
    #[command(flatten)]
    pub secret: SecretArgs,

    /// Identity provider whose JWTs are accepted; must match their `iss` claim exactly
    #[arg(long, env = "JWT_ISSUER", value_name = "URL", help_heading = HEADING)]
    pub jwt_issuer: Option<String>,

    /// Required `aud` claim of JWTs
    #[arg(long, env = "JWT_AUDIENCE", value_name = "NAME", help_heading = HEADING)]
    pub jwt_audience: Option<String>,

    /// Comma-separated JWT claims that hold roles, such as `scp,roles` or `realm_access.roles`; `scope` by default
    #[arg(long, env = "JWT_ROLES_CLAIM", value_delimiter = ',', value_name = "CLAIMS", help_heading = HEADING)]
    pub jwt_roles_claim: Vec<String>,

    /// JWT claim that holds the tenant, such as `tid` or `org_id`; customers' tokens must then have it. By default
    /// `tenant`, if present
    #[arg(long, env = "JWT_TENANT_CLAIM", value_name = "CLAIM", help_heading = HEADING)]
    pub jwt_tenant_claim: Option<String>,

    /// The private certificate authority of JWT_ISSUER (PEM); replaces the TLS settings for requests to the issuer
    #[arg(long, env = "JWT_CA_FILE", value_name = "FILE", help_heading = HEADING)]
    pub jwt_ca_file: Option<PathBuf>,

    /// Days to keep new audit log entries, 1 to 3650
    #[arg(long, env = "AUDIT_KEEP_DAYS", default_value_t = 90, value_parser = clap::value_parser!(u16).range(1..=3650),
        value_name = "DAYS", help_heading = HEADING)]
    pub audit_keep_days: u16,

    /// TLS between services.
    #[command(flatten)]
    pub tls: TlsArgs,
}

impl SecurityArgs {
    /// Whether requests need a key.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.secure == Some(true)
    }

    /// Checks the settings together, and reads the certificates.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    pub fn validate(&self) -> Result<(), SettingError> {
        self.tls.load()?;
        if !self.is_on() {
            return Ok(());
        }
        self.secret.required()?;
        self.issuer_tls()?;
        let is_url = |text| Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
        match (&self.jwt_issuer, &self.jwt_audience) {
            (Some(issuer), _) if !is_url(issuer) => {
                Err(SettingError::new("JWT_ISSUER (--jwt-issuer)", format!("{issuer:?}"), "https://host/path"))
            }
            (Some(_), None) | (None, Some(_)) => {
                Err(SettingError::new("JWT_ISSUER and JWT_AUDIENCE", "only one", "both or neither"))
            }
            _ => self.validate_claims(),
        }
    }

    /// The authorities of `JWT_CA_FILE`, if that is set. Unlike those in `TLS_CA`, they cannot vouch for a client or a service.
    ///
    /// # Errors
    /// The file cannot be used.
    pub fn issuer_tls(&self) -> Result<Option<Tls>, SettingError> {
        let Some(path) = &self.jwt_ca_file else { return Ok(None) };
        Ok(Some(Tls::trusting(PemFile::new("JWT_CA_FILE", path), None)?))
    }

    /// Warns of a setting that needs another one. An error would stop installations that earlier releases have started.
    pub(crate) fn warn_if_unused(&self) {
        let has_ca_file = self.jwt_ca_file.is_some();
        let need_secure = [
            ("JWT_ISSUER", self.jwt_issuer.is_some()),
            ("JWT_AUDIENCE", self.jwt_audience.is_some()),
            ("JWT_ROLES_CLAIM", !self.jwt_roles_claim.is_empty()),
            ("JWT_TENANT_CLAIM", self.jwt_tenant_claim.is_some()),
            ("JWT_CA_FILE", has_ca_file),
            ("SECRET_FILE or SECRET", self.secret.secret.is_some()),
        ];
        if self.secure.is_none()
            && let Some((name, _)) = need_secure.iter().find(|(_, is_set)| *is_set)
        {
            tracing::warn!(
                "{name} has no effect, and requests need no key: SECURE=1 requires one (docs/operations/security.md), SECURE=0 silences this warning"
            );
        } else if self.is_on() && has_ca_file && self.jwt_issuer.is_none() {
            tracing::warn!("JWT_CA_FILE has no effect without JWT_ISSUER and JWT_AUDIENCE");
        }
    }

    fn validate_claims(&self) -> Result<(), SettingError> {
        let roles = self.jwt_roles_claim.iter().map(|name| ("JWT_ROLES_CLAIM (--jwt-roles-claim)", name));
        let tenant = self.jwt_tenant_claim.iter().map(|name| ("JWT_TENANT_CLAIM (--jwt-tenant-claim)", name));
        for (setting, name) in roles.chain(tenant) {
            let is_name =
                |part: &str| !part.is_empty() && !part.contains(|letter: char| letter == ',' || letter.is_whitespace());
            if !name.trim().split('.').all(is_name) {
                let takes = "the name of a claim without spaces, or a path such as realm_access.roles";
                return Err(SettingError::new(setting, format!("{name:?}"), takes));
            }
            if self.jwt_issuer.is_none() {
                let got = format!("{name:?} without JWT_ISSUER");
                return Err(SettingError::new(setting, got, "JWT_ISSUER and JWT_AUDIENCE too"));
            }
        }
        Ok(())
    }
}

/// For programs that derive their keys.
#[derive(Debug, Clone, Default, Args)]
pub struct SecretArgs {
    /// The installation's secret, the same for all its programs: at least 32 random bytes, as `dronedispatch key
    /// secret` prints them. Prefer SECRET_FILE
    #[arg(long, env = "SECRET", value_name = "SECRET", hide_env_values = true, help_heading = HEADING)]
    pub secret: Option<Hidden>,
}

impl SecretArgs {
    /// The secret.
    ///
    /// # Errors
    /// It is missing or too short.
    pub fn required(&self) -> Result<&str, SettingError> {
        let got = match self.secret.as_ref().map(|secret| secret.0.trim()) {
            Some(secret) if secret.len() >= RANDOM_BYTES_MIN => return Ok(secret),
            Some(secret) => format!("{} bytes", secret.len()),
            None => "nothing, but SECURE=1 needs it".to_owned(),
        };
        let takes = format!("at least {RANDOM_BYTES_MIN} random bytes, as `dronedispatch key secret` prints them");
        Err(SettingError::new("SECRET_FILE or SECRET", got, takes))
    }
}

/// For every program.
#[derive(Debug, Clone, Default, Args)]
pub struct TlsArgs {
    /// This program's certificate (PEM). With TLS_KEY and TLS_CA, all connections between services use TLS and need such a certificate
    #[arg(long, env = "TLS_CERT", value_name = "FILE", help_heading = HEADING)]
    pub tls_cert: Option<PathBuf>,

    /// The private key of TLS_CERT (PEM)
    #[arg(long, env = "TLS_KEY", value_name = "FILE", help_heading = HEADING)]
    pub tls_key: Option<PathBuf>,

    /// The installation's certificate authority (PEM). Without TLS_CERT, it is only used to verify https:// and
    /// amqps:// servers
    #[arg(long, env = "TLS_CA", value_name = "FILE", help_heading = HEADING)]
    pub tls_ca: Option<PathBuf>,

    /// Certificate revocation list (PEM), unless TLS_CA contains it
    #[arg(long, env = "TLS_CRL", value_name = "FILE", help_heading = HEADING)]
    pub tls_crl: Option<PathBuf>,
}

impl TlsArgs {
    /// Reads the files.
    ///
    /// # Errors
    /// One is missing or cannot be used.
    pub fn load(&self) -> Result<Tls, SettingError> {
        let file = |setting, path: &Option<PathBuf>| path.as_deref().map(|path| PemFile::new(setting, path));
        let (cert, key) = (file("TLS_CERT", &self.tls_cert), file("TLS_KEY", &self.tls_key));
        match (cert, key, file("TLS_CA", &self.tls_ca), file("TLS_CRL", &self.tls_crl)) {
            (None, None, None, None) => Ok(Tls::default()),
            (None, None, Some(ca), crl) => Ok(Tls::trusting(ca, crl)?),
            (Some(cert), Some(key), Some(ca), crl) => Ok(Tls::mutual(Files { cert, key, ca, crl })?),
            _ => Err(SettingError::new(
                "TLS_CERT, TLS_KEY and TLS_CA",
                "an incomplete combination",
                "all three, or TLS_CA alone; TLS_CRL needs TLS_CA",
            )),
        }
    }
}

/// For programs that only call.
#[derive(Debug, Clone, Default, Args)]
#[command(mut_args = after_subcommands_too)]
pub struct ClientArgs {
    /// An API key or a JWT, for an installation with SECURE=1
    #[arg(long, env = "API_KEY", value_name = "KEY",  hide_env_values = true, help_heading = HEADING)]
    pub api_key: Option<Hidden>,

    /// Its certificate, and whom it trusts.
    #[command(flatten)]
    pub tls: TlsArgs,
}

/// Lets these flags follow a subcommand, as in `kv get KEY --tls-ca FILE`.
fn after_subcommands_too(arg: Arg) -> Arg {
    let is_ours = arg.get_help_heading() == Some(HEADING);
    if is_ours { arg.global(true) } else { arg }
}

impl ClientArgs {
    /// The key and the certificate that the program presents to servers.
    ///
    /// # Errors
    /// The key or a file cannot be used.
    pub fn credentials(&self) -> Result<Credentials, SettingError> {
        let authorization = self.api_key.as_ref().map(|key| bearer(&key.0)).transpose();
        Ok(Credentials {
            authorization: authorization
                .map_err(|_| SettingError::new("API_KEY (--api-key)", "control characters", "one line with a key"))?,
            tls: self.tls.load()?,
        })
    }
}
