//! Chooses the database from the settings.

use std::net::Ipv6Addr;
use std::num::NonZeroU16;
use std::path::Path;

use clap::Args;
use db_service::Location;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use service::settings::SettingError;

const DEFAULT_PORT: u16 = 5432;
/// The characters to percent-encode in a part of a URL: all but the unreserved ones.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A PostgreSQL server, named in parts.
#[derive(Debug, Clone, Args)]
pub struct ServerArgs {
    /// PostgreSQL host or socket directory, used without TLS. DATABASE_URL or an existing DB_FILE takes precedence,
    /// with a warning
    #[arg(long, env = "DB_HOST", value_name = "HOST", help_heading = "Storage")]
    pub db_host: Option<String>,

    /// The port of DB_HOST; by default 5432
    // Text, and checked only when it is used: Kubernetes sets DB_PORT=tcp://… wherever a service is called `db`.
    #[arg(long, env = "DB_PORT", value_name = "PORT", help_heading = "Storage")]
    pub db_port: Option<String>,

    /// The database on DB_HOST; by default the user's name
    #[arg(long, env = "DB_NAME", value_name = "NAME", help_heading = "Storage")]
    pub db_name: Option<String>,

    /// The user on DB_HOST; required with it
    #[arg(long, env = "DB_USER", value_name = "USER", help_heading = "Storage")]
    pub db_user: Option<String>,

    /// The password of DB_USER
    #[arg(long, env = "DB_PASSWORD", value_name = "PASSWORD", hide_env_values = true, help_heading = "Storage")]
    pub db_password: Option<String>,
}

/// The database to use, and a warning about settings that it leaves without effect.
#[derive(Debug)]
pub(crate) struct DatabaseChoice {
    pub(crate) location: Location,
    pub(crate) warning: Option<String>,
}

impl ServerArgs {
    /// # Errors
    /// `DB_HOST` is to be used, and one of its parts is missing or invalid.
    pub(crate) fn choose(&self, url: Option<&str>, file: &Path) -> Result<DatabaseChoice, SettingError> {
        let (location, reason) = match (url, &self.db_host) {
            (Some(url), _) => (Location::Url(url.to_owned()), "DATABASE_URL is set".to_owned()),
            (None, None) => (Location::File(file.to_owned()), "DB_HOST is not set".to_owned()),
            // Switching to an empty server would abandon the workflows in the file.
            (None, Some(_)) if file.metadata().is_ok_and(|file| file.len() > 0) => {
                let reason = format!("the SQLite database {} exists; move it away to use PostgreSQL", file.display());
                (Location::File(file.to_owned()), reason)
            }
            (None, Some(host)) => {
                return Ok(DatabaseChoice { location: Location::Parts(self.url(host)?), warning: None });
            }
        };
        let ignored = self.given().join(", ");
        let warning = (!ignored.is_empty()).then(|| format!("{ignored}: ignored, because {reason}"));
        Ok(DatabaseChoice { location, warning })
    }

    /// The names of the variables that are set.
    fn given(&self) -> Vec<&'static str> {
        let all = [
            ("DB_HOST", &self.db_host),
            ("DB_PORT", &self.db_port),
            ("DB_NAME", &self.db_name),
            ("DB_USER", &self.db_user),
            ("DB_PASSWORD", &self.db_password),
        ];
        all.into_iter().filter_map(|(name, value)| value.as_ref().map(|_| name)).collect()
    }

    fn url(&self, host: &str) -> Result<String, SettingError> {
        let encoded = |part: &str| utf8_percent_encode(part, RESERVED).to_string();
        let host = match host.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
            Ok(address) => format!("[{address}]"),
            Err(_) if host.contains([':', '@', ' ']) => {
                let takes = "a host name or an address; the port belongs in DB_PORT, and a URL in DATABASE_URL";
                return Err(SettingError::new("DB_HOST (--db-host)", format_args!("{host:?}"), takes));
            }
            Err(_) => encoded(host),
        };
        let port = match &self.db_port {
            None => DEFAULT_PORT,
            Some(text) => text.parse().map(NonZeroU16::get).map_err(|error| {
                SettingError::refused("DB_PORT (--db-port)", text, &error, "a port from 1 to 65535")
            })?,
        };
        let Some(user) = &self.db_user else {
            return Err(SettingError::new("DB_USER (--db-user)", "nothing", "the name of a user on DB_HOST"));
        };
        let password = self.db_password.as_deref().map(|password| format!(":{}", encoded(password)));
        let (user, name) = (encoded(user), encoded(self.db_name.as_ref().unwrap_or(user)));
        Ok(format!("postgres://{user}{}@{host}:{port}/{name}", password.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;
    use crate::Config;

    fn chosen(file: &Path, flags: &str) -> Result<DatabaseChoice, SettingError> {
        let args = ["workflow", "--db-file", file.to_str().unwrap()];
        let config: Config = try_parse_from(args.into_iter().chain(flags.split_whitespace())).unwrap();
        config.database()
    }

    #[test]
    fn the_parts_make_a_url() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("workflow.db");
        for (flags, url) in [
            ("--db-host=postgres --db-user=zenia", "postgres://zenia@postgres:5432/zenia"),
            (
                "--db-host=::1 --db-port=6432 --db-name=a/b --db-user=me@corp --db-password=p@ss:/?#%",
                "postgres://me%40corp:p%40ss%3A%2F%3F%23%25@[::1]:6432/a%2Fb",
            ),
        ] {
            let choice = chosen(&file, flags).unwrap();
            assert_eq!((choice.location, choice.warning), (Location::Parts(url.to_owned()), None));
        }
        for (flags, variable) in [
            ("--db-host=postgres", "DB_USER"),
            ("--db-host=postgres:5432 --db-user=zenia", "DB_HOST"),
            ("--db-host=postgres --db-user=zenia --db-port=0", "DB_PORT"),
        ] {
            let error = chosen(&file, flags).unwrap_err().to_string();
            assert!(error.starts_with(variable), "{error}");
        }
    }

    #[test]
    fn a_url_or_an_existing_file_wins_with_a_warning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "SQLite format 3").unwrap();
        assert_eq!(chosen(file.path(), "").unwrap().warning, None);
        let url = Location::Url("postgres://a/b".to_owned());
        for (flags, location, warning) in [
            (
                "--db-host=a --db-password=b",
                Location::File(file.path().to_owned()),
                "DB_HOST, DB_PASSWORD: ignored, because the SQLite",
            ),
            ("--db-host=a --database-url=postgres://a/b", url, "DB_HOST: ignored, because DATABASE_URL"),
            ("--db-port=tcp://db:5432", Location::File(file.path().to_owned()), "DB_PORT: ignored, because DB_HOST"),
        ] {
            let choice = chosen(file.path(), flags).unwrap();
            assert_eq!(choice.location, location);
            assert!(choice.warning.unwrap().starts_with(warning), "{flags}");
        }
    }
}
