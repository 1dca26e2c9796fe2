//! The broker's settings beside its URL.

use clap::{Args, ValueEnum};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::rabbit::address::split;

/// RabbitMQ's default user, which is also its password.
const GUEST: &str = "guest";

/// How the broker stores work and dead-letter queues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum QueueType {
    /// Stored on one node
    #[default]
    Classic,
    /// Replicated to all nodes of a cluster; queue names end with `.q`
    Quorum,
}

/// User and password stand apart from the broker's URL, where `/`, `?`, `#` and `@` would have to be encoded.
#[derive(Clone, Default, Args)]
pub struct BrokerArgs {
    /// RabbitMQ user, unless the URL has one; by default `guest`
    #[arg(long, env = "RABBIT_USER", value_name = "NAME", help_heading = "Message bus")]
    pub rabbit_user: Option<String>,

    /// RabbitMQ password (not percent-encoded), unless the URL has one; by default `guest`
    #[arg(long, env = "RABBIT_PASS", value_name = "PASSWORD", hide_env_values = true, help_heading = "Message bus")]
    pub rabbit_pass: Option<String>,

    /// Type of the work and dead-letter queues; must be the same for all programs. Prefer `classic` for one broker
    #[arg(
        long,
        env = "RABBIT_QUEUES",
        default_value = "classic",
        value_enum,
        value_name = "TYPE",
        help_heading = "Message bus"
    )]
    pub rabbit_queues: QueueType,
}

impl std::fmt::Debug for BrokerArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BrokerArgs").field("rabbit_user", &self.rabbit_user).finish_non_exhaustive()
    }
}

impl BrokerArgs {
    /// Adds the user and the password to each of `urls` that lacks them. The URLs name brokers or a management API.
    #[must_use]
    pub fn complete(&self, urls: &str) -> String {
        split(urls).into_iter().map(|url| self.complete_one(url)).collect::<Vec<_>>().join(",")
    }

    fn complete_one(&self, url: &str) -> String {
        let Some((scheme, rest)) = url.split_once("://") else {
            return url.to_owned();
        };
        if self.rabbit_user.is_none() && self.rabbit_pass.is_none() {
            return url.to_owned();
        }
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (own, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (own_user, own_pass) = own.split_once(':').unwrap_or((own, ""));
        let either = |own: &str, other: &Option<String>| {
            if own.is_empty() {
                utf8_percent_encode(other.as_deref().unwrap_or(GUEST), NON_ALPHANUMERIC).to_string()
            } else {
                own.to_owned()
            }
        };
        let (user, pass) = (either(own_user, &self.rabbit_user), either(own_pass, &self.rabbit_pass));
        format!("{scheme}://{user}:{pass}@{host}{path}")
    }
}

#[cfg(test)]
mod tests {
    use super::BrokerArgs;
    use crate::rabbit::address::parse;

    fn login(user: Option<&str>, pass: Option<&str>) -> BrokerArgs {
        let (rabbit_user, rabbit_pass) = (user.map(str::to_owned), pass.map(str::to_owned));
        BrokerArgs { rabbit_user, rabbit_pass, ..BrokerArgs::default() }
    }

    #[test]
    fn any_password_reaches_the_broker_as_it_is() {
        for pass in ["a/b?c#d@e", "100%41", "p:w [x]", "pässwörd", "x\\y\"'"] {
            let url = login(Some("drone"), Some(pass)).complete("amqp://rabbitmq:5672/%2f?heartbeat=30");
            let uri = parse(&url).unwrap();
            let user = &uri.authority.userinfo;
            assert_eq!((user.username.as_str(), user.password.as_str()), ("drone", pass));
            assert_eq!((uri.authority.host.as_str(), uri.vhost.as_str()), ("rabbitmq", "/"));
        }
    }

    #[test]
    fn what_the_url_says_itself_holds() {
        for (user, pass, url, complete) in [
            (Some("ann"), Some("x"), "amqp://bob:y@h/v", "amqp://bob:y@h/v"),
            (Some("ann"), Some("x"), "amqp://bob@h", "amqp://bob:x@h"),
            (None, Some("x"), "http://h:15672", "http://guest:x@h:15672"),
            (Some("ann"), None, "amqp://h", "amqp://ann:guest@h"),
            (None, None, "amqp://h/v", "amqp://h/v"),
            (Some("ann"), Some("x"), "no url", "no url"),
        ] {
            assert_eq!(login(user, pass).complete(url), complete);
        }
    }
}
