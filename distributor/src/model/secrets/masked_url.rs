//! Hides the secrets in a URL, and puts them back into a URL that a user has edited around the masks.
//!
//! Any login, query value or fragment counts as a secret, because nothing tells a token from another value. The path does
//! only for chat and push services, whose URL is all that a sender needs.

use distributor_api::destination::Protocol;
use distributor_api::secret::MASK;
use url::Url;

/// Domains whose webhooks have their secret in the path, whatever protocol a destination names.
const SECRET_PATH_DOMAINS: [&str; 5] =
    ["hooks.slack.com", "discord.com", "discordapp.com", "webhook.office.com", "hooks.zapier.com"];

/// None for an address without a server, such as an e-mail address or a queue.
fn parse(address: &str) -> Option<Url> {
    Url::parse(address).ok().filter(Url::has_host)
}

/// The address as responses show it. One without secrets keeps its spelling.
pub(crate) fn mask(address: &str, protocol: Protocol) -> String {
    // Their validation accepts only known options, and no password.
    if matches!(protocol, Protocol::Kafka | Protocol::Jdbc) {
        return address.to_owned();
    }
    let Some(url) = parse(address) else {
        // In a URL that cannot be parsed, the secret could be anywhere.
        return if address.contains("://") { MASK } else { address }.to_owned();
    };
    let mut masked = url.clone();
    // HTTP APIs take a key as the user name. Setting a login cannot fail for a URL that has one.
    if matches!(url.scheme(), "http" | "https") && !url.username().is_empty() {
        masked.set_username(MASK).ok();
    }
    if url.password().is_some() {
        masked.set_password(Some(MASK)).ok();
    }
    if has_secret_path(&url, protocol) && url.path().len() > 1 {
        masked.set_path(MASK);
    }
    if let Some(query) = url.query() {
        let hidden = |parameter: &str| match name_of(parameter) {
            _ if parameter.is_empty() => String::new(),
            Some(name) => format!("{name}={MASK}"),
            None => MASK.to_owned(),
        };
        masked.set_query(Some(&query.split('&').map(hidden).collect::<Vec<_>>().join("&")));
    }
    if url.fragment().is_some() {
        masked.set_fragment(Some(MASK));
    }
    if masked == url { address.to_owned() } else { masked.into() }
}

fn has_secret_path(url: &Url, protocol: Protocol) -> bool {
    let is_below = |domain: &&str| {
        let subdomain = url.host_str().and_then(|host| host.strip_suffix(*domain));
        subdomain.is_some_and(|subdomain| subdomain.is_empty() || subdomain.ends_with('.'))
    };
    match protocol {
        Protocol::Slack | Protocol::MobilePush => true,
        Protocol::Rest => SECRET_PATH_DOMAINS.iter().any(is_below),
        Protocol::Email | Protocol::Amqp | Protocol::S3 | Protocol::Sftp | Protocol::Kafka | Protocol::Jdbc => false,
    }
}

/// The name in `name=value`. None for a bare token, which may end in the padding of base64.
fn name_of(parameter: &str) -> Option<&str> {
    parameter.trim_end_matches('=').split_once('=').map(|(name, _)| name)
}

/// Whether both are URLs with the same scheme, host and port.
pub(crate) fn is_same_server(one: &str, other: &str) -> bool {
    let parse = |address: &str| parse(address.strip_prefix("jdbc:").unwrap_or(address));
    parse(one).zip(parse(other)).is_some_and(|(one, other)| {
        (one.scheme(), one.host(), one.port_or_known_default())
            == (other.scheme(), other.host(), other.port_or_known_default())
    })
}

/// Replaces each mask in `edited` with the same part of `stored`. None if `stored` lacks one of these parts.
pub(crate) fn unmask(edited: &str, stored: &str) -> Option<String> {
    let (edited, stored) = (parse(edited)?, parse(stored)?);
    let mut url = edited.clone();
    if edited.username() == MASK && !stored.username().is_empty() {
        url.set_username(stored.username()).ok()?;
    }
    if edited.password() == Some(MASK) {
        url.set_password(Some(stored.password()?)).ok()?;
    }
    if edited.path().strip_prefix('/') == Some(MASK) && stored.path().len() > 1 {
        url.set_path(stored.path());
    }
    if let Some(query) = edited.query() {
        url.set_query(Some(&unmask_query(query, stored.query().unwrap_or_default())?));
    }
    if edited.fragment() == Some(MASK) {
        url.set_fragment(Some(stored.fragment()?));
    }
    (!url.as_str().contains(MASK)).then(|| url.into())
}

/// Parameters of the same name are restored in their order.
fn unmask_query(edited: &str, stored: &str) -> Option<String> {
    let mut unused: Vec<_> = stored.split('&').filter(|parameter| !parameter.is_empty()).collect();
    let mut restored = Vec::new();
    for parameter in edited.split('&') {
        let value = parameter.split_once('=').map_or(parameter, |(_, value)| value);
        restored.push(if value == MASK {
            unused.remove(unused.iter().position(|old| name_of(old) == name_of(parameter))?)
        } else {
            parameter
        });
    }
    Some(restored.join("&"))
}

#[cfg(test)]
mod tests {
    use super::Protocol::{Amqp, Email, Rest, Sftp, Slack};
    use super::*;

    /// Lets the tables write a mask as one character.
    fn spelled(text: &str) -> String {
        text.replace('*', MASK)
    }

    #[test]
    fn secrets_are_masked_and_come_back() {
        for (protocol, address, masked) in [
            (Rest, "https://Shop.example", "https://Shop.example"),
            (Rest, "https://a.example/in?t=1&t=2&k=3", "https://a.example/in?t=*&t=*&k=*"),
            (Rest, "https://a.example/in?YWI=&c2Vj", "https://a.example/in?*&*"),
            (Rest, "https://key@a.example/in#x", "https://*@a.example/in#*"),
            (Rest, "https://me:p%40w@a.example/in", "https://*:*@a.example/in"),
            (Rest, "https://x.webhook.office.com/a/b", "https://x.webhook.office.com/*"),
            (Rest, "https://notdiscord.com/a", "https://notdiscord.com/a"),
            (Slack, "https://chat.example/hooks/abc", "https://chat.example/*"),
            (Sftp, "sftp://me:pw@a.example/in", "sftp://me:*@a.example/in"),
        ] {
            assert_eq!(mask(address, protocol), spelled(masked));
            assert_eq!(mask(&spelled(masked), protocol), spelled(masked));
            assert_eq!(parse(&unmask(&spelled(masked), address).unwrap()), parse(address));
        }
        assert_eq!(mask("ops@shop.example", Email), "ops@shop.example");
        assert_eq!(mask("fleet:a/b?c", Amqp), "fleet:a/b?c");
        assert_eq!(mask("https://me:pw@[broken/", Rest), MASK);
    }

    #[test]
    fn a_url_can_be_edited_around_its_masks() {
        let stored = "https://a.example/old?token=1&shop=2";
        for (edited, restored) in [
            ("https://a.example/new?token=*", Some("https://a.example/new?token=1")),
            ("https://a.example/?shop=7&token=*", Some("https://a.example/?shop=7&token=1")),
            ("https://a.example/old?key=*", None),
            ("https://a.example/old?token=*&token=*", None),
            ("https://a.example/old?token=x*", None),
            ("https://me:*@a.example/old", None),
        ] {
            assert_eq!(unmask(&spelled(edited), stored).as_deref(), restored, "{edited}");
        }
    }

    #[test]
    fn a_server_is_scheme_host_and_port() {
        assert!(is_same_server("https://a.example/x", "https://me@A.example:443/y?z"));
        for other in ["http://a.example/", "https://a.example:8/", "https://a.example@b.example/", "a"] {
            assert!(!is_same_server("https://a.example/", other), "{other}");
        }
    }
}
