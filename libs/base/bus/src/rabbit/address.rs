//! Parses and checks the broker's URL at start, instead of at the first attempt to connect.

use lapin::uri::AMQPUri;
use service::secrets::hide_passwords;

use crate::limits::HEARTBEAT_SEC;

/// The default passwords of RabbitMQ and of `compose.yml`.
pub const DEFAULT_PASSWORDS: [&str; 2] = ["guest", "drone"];

/// Why a broker's URL cannot be used. Messages never show the password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// `SECURE=1` is set, but the broker still has a default password.
    #[error(
        "SECURE=1 does not accept the broker's default password: give the broker's user another one, and put it into the URL, RABBIT_PASS_FILE or RABBIT_PASS"
    )]
    DefaultPassword,
    /// Never returned: `amqps://` is supported. It stays for programs that match on it.
    #[error("broker URL {url:?} asks for TLS")]
    Tls {
        /// The URL without its password.
        url: String,
    },
    /// Not a URL that names an AMQP broker.
    #[error(
        "broker URL {url:?} is not usable: {reason}; expected amqp://host:port/vhost, with user:password@ before the host or in RABBIT_USER and RABBIT_PASS"
    )]
    Malformed {
        /// The URL without its password.
        url: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// The URLs in a list. A comma separates only before a scheme, because a password may have one too.
pub(crate) fn split(urls: &str) -> Vec<&str> {
    let (mut list, mut begin) = (Vec::new(), 0);
    for (comma, _) in urls.match_indices(',') {
        let rest = urls[comma + 1..].trim_start();
        if rest.starts_with("amqp://") || rest.starts_with("amqps://") {
            list.push(urls[begin..comma].trim());
            begin = comma + 1;
        }
    }
    list.push(urls[begin..].trim().trim_end_matches(','));
    list
}

/// Parses the URLs of a cluster's nodes. There is at least one.
pub(super) fn parse_all(urls: &str) -> Result<Vec<AMQPUri>, ConfigError> {
    split(urls).into_iter().map(parse).collect()
}

/// Parses a broker's URL. It differs from lapin where lapin's behaviour is surprising: the path `/` means the default
/// vhost, as in most clients, and values that lapin would silently replace by `localhost` are refused.
pub(crate) fn parse(url: &str) -> Result<AMQPUri, ConfigError> {
    let malformed = |reason: String| ConfigError::Malformed { url: without_password(url), reason };
    let Some((_, rest)) = url.split_once("://") else {
        return Err(malformed("it does not begin with amqp://".into()));
    };
    if rest.rsplit('@').next().and_then(|rest| rest.split('/').next()).is_some_and(|hosts| hosts.contains(',')) {
        return Err(malformed("each of several addresses must begin with amqp://".into()));
    }
    let mut uri: AMQPUri = url.parse().map_err(|reason: String| {
        let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
        if rest.contains('@') && !authority.contains('@') {
            malformed("/, ? and # in a password have to be percent-encoded here; RABBIT_PASS needs no encoding".into())
        } else {
            malformed(reason)
        }
    })?;
    let host = host_part(url);
    if host.is_empty() {
        return Err(malformed("the host is missing".into()));
    }
    if host.starts_with('[') {
        return Err(malformed("IPv6 addresses are not supported here; use a host name".into()));
    }
    if uri.vhost.is_empty() {
        uri.vhost = "/".into();
    }
    uri.query.heartbeat.get_or_insert(HEARTBEAT_SEC);
    Ok(uri)
}

/// The broker's name in logs and errors.
pub(super) fn display(uri: &AMQPUri) -> String {
    format!("{}:{}", uri.authority.host, uri.authority.port)
}

/// The part between the scheme (and user) and the path.
fn host_part(url: &str) -> &str {
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or("");
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    if host.starts_with('[') { host } else { host.split(':').next().unwrap_or("") }
}

/// The URL without its password, for messages.
fn without_password(url: &str) -> String {
    match url.split_once('@') {
        // Without a scheme, the start of the password is unknown.
        Some(_) if !url.contains("://") => "***".to_owned(),
        _ => hide_passwords(url).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{ConfigError, display, parse, parse_all};
    use crate::limits::HEARTBEAT_SEC;

    #[test]
    fn a_list_names_several_nodes_and_a_password_may_have_commas() {
        let nodes = parse_all("amqp://u:x,y@a/%2f, amqps://b:1,amqp://c,").unwrap();
        assert_eq!(nodes.iter().map(display).collect::<Vec<_>>(), ["a:5672", "b:1", "c:5672"]);
        assert_eq!(nodes[0].authority.userinfo.password, "x,y");
        for bad in ["amqp://a,b", "amqp://a:1,b:2/%2f"] {
            assert!(parse_all(bad).unwrap_err().to_string().contains("each of several"), "{bad}");
        }
    }

    #[test]
    fn defaults_are_filled_in() {
        let uri = parse("amqp://rabbitmq").unwrap();
        assert_eq!((uri.authority.host.as_str(), uri.authority.port), ("rabbitmq", 5672));
        assert_eq!((uri.authority.userinfo.username.as_str(), uri.vhost.as_str()), ("guest", "/"));
        assert_eq!(uri.query.heartbeat, Some(HEARTBEAT_SEC));
    }

    #[test]
    fn a_trailing_slash_means_the_default_vhost_and_names_are_decoded() {
        assert_eq!(parse("amqp://u:p@127.0.0.1:5673/").unwrap().vhost, "/");
        assert_eq!(parse("amqp://u:p@h/%2f").unwrap().vhost, "/");
        assert_eq!(parse("amqp://u:p@h/drones?heartbeat=30").unwrap().vhost, "drones");
        assert_eq!(parse("amqp://u:p@h/drones?heartbeat=30").unwrap().query.heartbeat, Some(30));
    }

    #[test]
    fn malformed_urls_are_refused_with_a_reason_and_without_the_password() {
        for url in [
            "",
            "rabbitmq:5672",
            "http://rabbitmq",
            "amqp://",
            "amqp:///vhost",
            "amqp://user:secret@/vhost",
            "amqp://h:port",
            "amqp://user:secret@h:99999",
            "amqp://user:secret@[::1]:5672",
            "amqp://user:secret@h?heartbeat=soon",
            "user:secret@h:5672",
            "amqp://user:secret/with?all#signs@h",
        ] {
            let error = parse(url).expect_err(url);
            assert!(matches!(error, ConfigError::Malformed { .. }), "{url}: {error}");
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_password_that_breaks_the_url_is_named_as_the_reason() {
        let error = parse("amqp://drone:pa/ss@rabbitmq:5672/%2f").unwrap_err().to_string();
        assert!(error.contains("percent-encoded") && error.contains("RABBIT_PASS"), "{error}");
        assert!(error.contains("amqp://drone:***@rabbitmq:5672"), "{error}");
    }

    #[test]
    fn tls_has_its_own_port() {
        assert_eq!(parse("amqps://user:secret@h").unwrap().authority.port, 5671);
    }
}
