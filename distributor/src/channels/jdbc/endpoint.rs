//! The address of a PostgreSQL table: `jdbc:postgresql://HOST/DATABASE?user=USER&table=TABLE` or `postgres://USER@HOST/…`.

use error::Result;
use outbound::Outbound;
use percent_encoding::percent_decode_str;
use url::Url;

use crate::channels::failure::bad_endpoint;
use crate::channels::server::{Server, Transport};
use crate::store::receiver_table::{IDENTIFIER_MAX, ReceiverTable};

/// PostgreSQL's usual port.
const PORT: u16 = 5432;

pub(super) struct Endpoint {
    pub(super) server: Server,
    /// None for TLS where the server offers it or the address policy requires it.
    pub(super) transport: Option<Transport>,
    pub(super) user: String,
    pub(super) database: String,
    pub(super) table: ReceiverTable,
}

impl Endpoint {
    /// Errors quote no values, because the endpoint may contain a password.
    ///
    /// tokio-postgres's own parser would accept options such as `host` and `hostaddr`, which the address policy would not see.
    pub(super) fn parse(endpoint: &str) -> Result<Self> {
        let expected = |what: &str| {
            bad_endpoint(format!(
                "{what}; expected jdbc:postgresql://HOST:PORT/DATABASE?user=USER&table=TABLE or \
                 postgres://USER@HOST:PORT/DATABASE?table=TABLE"
            ))
        };
        let url = Url::parse(endpoint.strip_prefix("jdbc:").unwrap_or(endpoint)).ok();
        let url = url.filter(|url| matches!(url.scheme(), "postgres" | "postgresql") && url.fragment().is_none());
        let url = url.ok_or_else(|| expected("not a URL of PostgreSQL"))?;
        if url.password().is_some() || url.query_pairs().any(|(name, _)| name == "password") {
            return Err(bad_endpoint("it contains a password; expected that in the field password"));
        }
        let server = Server::new(url.host_str().unwrap_or_default(), url.port().unwrap_or(PORT));
        let server = server.ok_or_else(|| expected("the host is not one name or IP address"))?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let required = |what: &str, name: Option<String>| {
            let name = name.filter(|name| !name.is_empty() && !name.contains(char::is_control));
            name.ok_or_else(|| expected(&format!("it names no {what}")))
        };
        let database = required("database", url.path().strip_prefix('/').map(decoded))?;

        let mut user = Some(url.username()).filter(|user| !user.is_empty()).map(decoded);
        let (mut table, mut mode) = (None, None);
        for (name, value) in url.query_pairs() {
            let option = match &*name {
                "user" => &mut user,
                "table" => &mut table,
                "sslmode" | "ssl" => &mut mode,
                _ => {
                    return Err(bad_endpoint(format!("the option {name:?}; expected user, table or sslmode")));
                }
            };
            if option.replace(value.into_owned()).is_some() {
                return Err(bad_endpoint(format!("{name} is given twice")));
            }
        }
        let table = ReceiverTable::parse(&required("table", table)?).ok_or_else(|| {
            bad_endpoint(format!("expected table=TABLE or table=SCHEMA.TABLE, each of at most {IDENTIFIER_MAX} bytes"))
        })?;
        Ok(Self { server, transport: transport(mode.as_deref())?, user: required("user", user)?, database, table })
    }

    pub(super) fn check(&self, http: &Outbound) -> Result<()> {
        let transport = self.transport.unwrap_or(Transport::Tls);
        self.server.check(http, transport).map_err(bad_endpoint)
    }
}

/// Reads the value of `sslmode`, or of JDBC's `ssl`. Every mode with TLS verifies the certificate and the host name.
fn transport(mode: Option<&str>) -> Result<Option<Transport>> {
    match mode {
        None | Some("prefer") => Ok(None),
        Some("require" | "verify-ca" | "verify-full" | "true") => Ok(Some(Transport::Tls)),
        Some("disable" | "false") => Ok(Some(Transport::Plain)),
        Some(_) => Err(bad_endpoint("expected sslmode=disable, prefer, require, verify-ca or verify-full")),
    }
}
