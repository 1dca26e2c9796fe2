//! How one receiver is reached: protocol, address and login. Destinations store it, and each channel reads it.

use std::collections::BTreeMap;

use api_common::checks::{ITEMS_MAX, check_texts, hash_of, is_short};
use distributor_api::ENDPOINTS_MAX;
use distributor_api::destination::{ConfigurationChange, Protocol};
use distributor_api::subscription::Format;
use distributor_api::{Creator, TEXT_MAX};
use error::{Error, Result};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::{Deserialize, Serialize};

use super::client_certificate;

/// Headers that the distributor sets itself. Users cannot override them.
const OWN_HEADERS: [&str; 5] = ["host", "content-length", "content-type", "transfer-encoding", "connection"];

/// Knows which addresses the channels can use.
pub(crate) trait EndpointCheck {
    /// Validates the address and the login that `creator` chose, without using them. An error names the field `endpoint`.
    fn check_endpoint(&self, configuration: &Configuration, creator: Creator) -> Result<()>;

    /// What the address lacks to be encrypted, as far as that shows without connecting.
    fn lack_of_encryption(&self, configuration: &Configuration) -> Option<&'static str>;
}

/// Where and how to send. It is stored as sealed JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Configuration {
    #[serde(default)]
    pub(crate) protocol: Protocol,
    pub(crate) endpoint: String,
    pub(crate) method: String,
    pub(crate) headers: BTreeMap<String, String>,
    /// Names of events, in which `*` stands for any text.
    pub(crate) events: Vec<String>,
    /// For e-mail with the flat layout.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) formats: Vec<Format>,
    /// For S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) access_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret_key: Option<String>,
    /// For SFTP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) host_key: Option<String>,
    /// Also for Kafka and JDBC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) password: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) private_key: Option<String>,
    /// For S3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) session_token: Option<String>,
    /// For REST: further URLs that share the load with `endpoint`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) endpoints: Vec<String>,
    /// PEM, like its key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) client_certificate: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) client_key: Option<String>,
}

impl Configuration {
    /// The defaults for this address.
    pub(crate) fn new(protocol: Protocol, endpoint: &str) -> Self {
        Self { protocol, endpoint: endpoint.to_owned(), method: Method::POST.to_string(), ..Self::default() }
    }

    /// Overlays it with the fields that `change` sets.
    pub(crate) fn changed(self, change: ConfigurationChange) -> Self {
        // A new password or private key replaces both old ones.
        let (password, private_key) = match (change.password, change.private_key) {
            (None, None) => (self.password, self.private_key),
            login => login,
        };
        // A token belongs to one access key.
        let keeps_key = change.access_key.is_none() || change.access_key == self.access_key;
        let session_token = change.session_token.or(self.session_token.filter(|_| keeps_key));
        // An empty text removes the certificate, as it does secrets. The stored key goes with it.
        let client_certificate = change.client_certificate.unwrap_or(self.client_certificate);
        let client_certificate = client_certificate.filter(|certificate| !certificate.is_empty());
        let mut client_key = change.client_key.unwrap_or_else(|| self.client_key.clone());
        client_key.take_if(|key| client_certificate.is_none() && Some(&*key) == self.client_key.as_ref());
        Self {
            endpoints: change.endpoints.unwrap_or(self.endpoints),
            client_certificate,
            client_key,
            session_token: session_token.filter(|token| !token.is_empty()),
            endpoint: change.endpoint.unwrap_or(self.endpoint),
            method: change.method.unwrap_or(self.method),
            headers: change.headers.map_or(self.headers, without_removed),
            events: change.events.unwrap_or(self.events),
            region: change.region.or(self.region),
            access_key: change.access_key.or(self.access_key),
            secret_key: change.secret_key.or(self.secret_key),
            host_key: change.host_key.or(self.host_key),
            password,
            private_key,
            ..self
        }
    }

    /// Validates the fields. The caller prefixes the field of an error with its path.
    pub(crate) fn check(&self, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
        check_length("endpoint", &self.endpoint)?;
        endpoints.check_endpoint(self, creator)?;
        self.check_further_endpoints(creator, endpoints)?;
        client_certificate::parse(self.client_certificate.as_deref(), self.client_key.as_deref())?;
        if !matches!(self.method.as_str(), "POST" | "PUT" | "PATCH") {
            return Err(Error::invalid("method", format!("{:?}; expected POST, PUT or PATCH", self.method)));
        }
        if self.headers.len() > ITEMS_MAX {
            let issue = format!("{} headers; at most {ITEMS_MAX} are allowed", self.headers.len());
            return Err(Error::invalid("headers", issue));
        }
        for (name, value) in &self.headers {
            let is_own = OWN_HEADERS.iter().any(|own| own.eq_ignore_ascii_case(name));
            if is_own || HeaderName::try_from(name).is_err() || header_value(value).is_none() {
                let issue = format!("{name:?} cannot be sent; expected a header of your own and its text");
                return Err(Error::invalid("headers", issue));
            }
        }
        check_texts("events", &self.events)
    }

    fn check_further_endpoints(&self, creator: Creator, endpoints: &dyn EndpointCheck) -> Result<()> {
        let count = self.endpoints.len();
        if count > 0 && self.protocol != Protocol::Rest {
            let issue = format!("the protocol {} has one endpoint; only REST can have several", self.protocol);
            return Err(Error::invalid("endpoints", issue));
        }
        if count > ENDPOINTS_MAX {
            let issue = format!("{count} URLs; at most {ENDPOINTS_MAX} are allowed");
            return Err(Error::invalid("endpoints", issue));
        }
        for (index, url) in self.endpoints.iter().enumerate() {
            let checked = Self::new(self.protocol, url).check(creator, endpoints);
            checked.map_err(|error| error.map_field(|_| format!("endpoints[{index}]")))?;
        }
        Ok(())
    }

    /// Each address once, after the name of its field.
    pub(crate) fn distinct_endpoints(&self) -> Vec<(String, String)> {
        let mut distinct = vec![("endpoint".to_owned(), self.endpoint.clone())];
        for (index, url) in self.endpoints.iter().enumerate() {
            if distinct.iter().all(|(_, known)| known != url) {
                distinct.push((format!("endpoints[{index}]"), url.clone()));
            }
        }
        distinct
    }

    /// The queue lane of a receiver that is not registered: one for each address. Addresses may be secret, so it is a hash.
    pub(crate) fn lane(&self) -> String {
        format!("{} {}", self.protocol, hash_of(&self.endpoint))
    }

    /// The headers that the user has chosen.
    pub(crate) fn header_map(&self) -> HeaderMap {
        let header = |(name, value): (&String, &String)| Some((name.parse::<HeaderName>().ok()?, header_value(value)?));
        self.headers.iter().filter_map(header).collect()
    }
}

/// A header's text may have any character but control characters, and is sent as UTF-8.
fn header_value(text: &str) -> Option<HeaderValue> {
    HeaderValue::from_bytes(text.as_bytes()).ok()
}

fn without_removed(headers: BTreeMap<String, Option<String>>) -> BTreeMap<String, String> {
    headers.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// Validates the length of an address or a description.
pub(crate) fn check_length(field: &str, text: &str) -> Result<()> {
    if !is_short(text, TEXT_MAX) {
        return Err(Error::invalid(field, format!("it has more than {TEXT_MAX} characters")));
    }
    Ok(())
}
