//! How one receiver is reached: protocol, address and log-in. Destinations store it, and each channel reads it.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue, Method};
use requests::checks::hash_of;
use serde::{Deserialize, Serialize};

/// How a receiver is reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Protocol {
    /// A signed request over HTTP.
    #[default]
    Rest,
    /// An incoming webhook of Slack, which gets a text.
    Slack,
    /// A text by e-mail.
    Email,
    /// A message on the operator's RabbitMQ.
    Amqp,
    /// An object in a bucket.
    S3,
    /// A file on a server.
    Sftp,
}

impl Protocol {
    #[cfg(test)]
    pub(crate) const ALL: [Self; 6] = [Self::Rest, Self::Slack, Self::Email, Self::Amqp, Self::S3, Self::Sftp];

    /// The name in JSON and in the database.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Rest => "REST",
            Self::Slack => "SLACK",
            Self::Email => "EMAIL",
            Self::Amqp => "AMQP",
            Self::S3 => "S3",
            Self::Sftp => "SFTP",
        }
    }
}

/// The format that an e-mail carries in addition to plain text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Format {
    /// Plain text only.
    Text,
    /// An HTML table.
    Html,
    /// A CSV attachment.
    Csv,
}

/// Where and how to send.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Configuration {
    #[serde(default)]
    pub(crate) protocol: Protocol,
    pub(crate) endpoint: String,
    pub(crate) method: String,
    pub(crate) headers: BTreeMap<String, String>,
    /// Names of events, in which `*` stands for any text.
    pub(crate) events: Vec<String>,
    /// For e-mail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) formats: Vec<Format>,
    #[serde(flatten)]
    pub(crate) access: Access,
}

impl Configuration {
    /// A `POST` to this URL.
    pub(crate) fn post(endpoint: String) -> Self {
        Self {
            protocol: Protocol::Rest,
            endpoint,
            method: Method::POST.to_string(),
            headers: BTreeMap::new(),
            events: Vec::new(),
            formats: Vec::new(),
            access: Access::default(),
        }
    }

    /// The queue lane of a receiver that is not registered: one for each address. Addresses may be secret, so it is a hash.
    pub(crate) fn lane(&self) -> String {
        format!("{} {}", self.protocol.name(), hash_of(&self.endpoint))
    }

    /// The headers that the user has chosen.
    pub(crate) fn header_map(&self) -> HeaderMap {
        let header = |(name, value): (&String, &String)| {
            Some((name.parse::<HeaderName>().ok()?, value.parse::<HeaderValue>().ok()?))
        };
        self.headers.iter().filter_map(header).collect()
    }
}

/// How to log in, for protocols that need it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Access {
    /// S3: `us-east-1`, unless another one is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    /// S3
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) access_key: Option<String>,
    /// S3
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret_key: Option<String>,
    /// SFTP: the server's public key, as OpenSSH writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host_key: Option<String>,
    /// SFTP
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) password: Option<String>,
    /// SFTP: instead of a password, in OpenSSH's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) private_key: Option<String>,
}

impl Access {
    pub(crate) fn has_login(&self) -> bool {
        self.password.is_some() || self.private_key.is_some()
    }

    /// Overlays `old` with the fields that are set here.
    pub(crate) fn applied_to(self, old: Self) -> Self {
        // A new password or private key replaces both old ones.
        let (old_password, old_key) = if self.has_login() {
            (None, None)
        } else {
            (old.password, old.private_key)
        };
        Self {
            region: self.region.or(old.region),
            access_key: self.access_key.or(old.access_key),
            secret_key: self.secret_key.or(old.secret_key),
            host_key: self.host_key.or(old.host_key),
            password: self.password.or(old_password),
            private_key: self.private_key.or(old_key),
        }
    }
}
