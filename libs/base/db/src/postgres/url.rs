//! Reads a server's URL, or libpq's `keyword=value` form. The TLS parameters are taken out first, because `tokio-postgres` knows
//! only some of them.

use std::path::Path;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::SslMode;

use super::errors::with_cause;
use super::tls::{Authority, AuthorityError, Check};

/// What a server's URL looks like, for messages.
pub const URL_FORM: &str = "postgres://USER:PASSWORD@HOST/DATABASE; at its end, `?sslmode=require` or `verify-full` asks for an \
                            encrypted connection and a valid certificate, `&sslrootcert=FILE` names its authority, \
                            `verify-ca` then accepts any host name, and `?sslmode=disable` asks for no encryption";

/// Checks a server's URL without connecting.
///
/// # Errors
/// What is wrong with it. The text does not repeat the URL, which may have a password.
pub fn check_url(url: &str) -> Result<(), String> {
    ServerUrl::parse(url).map(drop).map_err(|error| error.to_string())
}

/// Why a URL cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum UrlError {
    #[error("{}", with_cause(.0))]
    Syntax(#[from] tokio_postgres::Error),
    #[error("`sslmode={0}` protects nothing")]
    Unprotected(String),
    #[error("`sslmode={0}` is unknown")]
    UnknownMode(String),
    #[error("`sslrootcert` has no effect with `sslmode=disable`")]
    UnusedAuthority,
    #[error(transparent)]
    Authority(#[from] AuthorityError),
}

/// A server and how to trust it.
pub(super) struct ServerUrl {
    pub(super) config: Config,
    /// `None`: the program's usual authorities are trusted, and the host name is checked.
    pub(super) authority: Option<Authority>,
}

impl ServerUrl {
    pub(super) fn parse(text: &str) -> Result<Self, UrlError> {
        let mut tls = TlsParameters::default();
        let is_url = ["postgres://", "postgresql://"].iter().any(|scheme| text.starts_with(scheme));
        let rest = if is_url { tls.take_from_url(text) } else { tls.take_from_keywords(text) };
        let mut config: Config = rest.parse()?;
        let check = match (tls.mode.as_deref(), &tls.root) {
            // libpq's default would try encryption, and go on without it.
            (None | Some("disable"), None) => None,
            (Some("disable"), Some(_)) => return Err(UrlError::UnusedAuthority),
            (None | Some("require" | "verify-full"), _) => Some(Check::AuthorityAndName),
            (Some("verify-ca"), _) => Some(Check::Authority),
            (Some(mode @ ("allow" | "prefer")), _) => return Err(UrlError::Unprotected(mode.to_owned())),
            (Some(mode), _) => return Err(UrlError::UnknownMode(mode.to_owned())),
        };
        config.ssl_mode(if check.is_some() { SslMode::Require } else { SslMode::Disable });
        // Anybody can get a certificate from a public authority, so with those the name is checked in every mode.
        let authority = tls.root.filter(|root| root != "system").zip(check);
        let authority = authority.map(|(root, check)| Authority::read(Path::new(&root), check));
        Ok(Self { config, authority: authority.transpose()? })
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct TlsParameters {
    mode: Option<String>,
    root: Option<String>,
}

impl TlsParameters {
    /// Keeps the parameter if it is one of these.
    fn take(&mut self, name: &str, value: String) -> bool {
        match name {
            "sslmode" => self.mode = Some(value),
            "sslrootcert" => self.root = Some(value),
            _ => return false,
        }
        true
    }

    /// Returns the URL without these parameters.
    fn take_from_url(&mut self, url: &str) -> String {
        // A password may contain a question mark.
        let host = url.find('@').unwrap_or(0);
        let Some(mark) = url[host..].find('?') else {
            return url.to_owned();
        };
        let (base, query) = url.split_at(host + mark + 1);
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let mut others: Vec<&str> = query.split('&').collect();
        others
            .retain(|pair| !pair.split_once('=').is_some_and(|(name, value)| self.take(&decode(name), decode(value))));
        format!("{base}{}", others.join("&"))
    }

    /// Returns the `keyword=value` pairs without these parameters.
    fn take_from_keywords(&mut self, mut text: &str) -> String {
        let mut others = String::new();
        while let Some((name, after)) = text.split_once('=') {
            let (value, rest) = keyword_value(after.trim_start());
            if !self.take(name.trim(), value) {
                others += &text[..text.len() - rest.len()];
            }
            text = rest;
        }
        others + text
    }
}

/// Reads a value, which may have single quotes and backslash escapes. Also returns the text after it.
fn keyword_value(text: &str) -> (String, &str) {
    let quoted = text.strip_prefix('\'');
    let mut characters = quoted.unwrap_or(text).chars();
    let mut value = String::new();
    while let Some(character) = characters.next() {
        match character {
            '\\' => value.extend(characters.next()),
            '\'' if quoted.is_some() => break,
            _ if quoted.is_none() && character.is_whitespace() => break,
            _ => value.push(character),
        }
    }
    (value, characters.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_parameters_are_taken_from_both_forms() {
        let expected = TlsParameters { mode: Some("verify-ca".to_owned()), root: Some("/my ca.pem".to_owned()) };
        let mut found = TlsParameters::default();
        let rest =
            found.take_from_url("postgres://u:a?sslmode=b@h/d?sslmode=verify-ca&port=1&sslrootcert=%2Fmy%20ca.pem");
        assert_eq!((rest.as_str(), &found), ("postgres://u:a?sslmode=b@h/d?port=1", &expected));
        let mut found = TlsParameters::default();
        let rest = found
            .take_from_keywords(r"host=h sslmode = verify-ca password='x\' sslmode=b' sslrootcert='/my ca.pem' port=1");
        assert_eq!((rest.as_str(), &found), (r"host=h password='x\' sslmode=b' port=1", &expected));
    }

    #[test]
    fn errors_name_the_parameter_and_not_the_password() {
        for (query, expected) in [
            ("sslmode=prefer", "protects nothing"),
            ("sslmode=verify", "`sslmode=verify` is unknown"),
            ("sslmode=disable&sslrootcert=ca.pem", "no effect"),
            ("sslmode=verify-full&sslrootcert=/missing.pem", "sslrootcert \"/missing.pem\""),
            ("sslcert=client.pem", "sslcert"),
        ] {
            let error = check_url(&format!("postgres://u:secret@h/d?{query}")).unwrap_err();
            assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        }
        check_url("postgres://u@h/d?sslmode=verify-full&sslrootcert=system").unwrap();
    }
}
