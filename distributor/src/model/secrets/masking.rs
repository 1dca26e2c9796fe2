//! Which parts of a configuration are secret, and where stored secrets may follow a changed address.
//!
//! A change is applied to the masked configuration. So a secret that the request leaves out and one that it sends back as
//! a mask look the same, and [`Unmasker`] decides about both. Stored secrets never go to another server. They follow another
//! path only if the sender is an admin or only customers supplied them: on a shared server, a path may be somebody else's.

use std::collections::BTreeMap;

use distributor_api::Creator;
use distributor_api::destination::{ConfigurationChange, Protocol};
use distributor_api::secret::MASK;
use error::{Error, Result};

use super::masked_url::{self, is_same_server};
use crate::model::destinations::configuration::Configuration;
use crate::model::tenants::caller::Caller;

/// How a request changes what is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Update {
    /// `headers` replaces all headers.
    Put,
    /// `headers` changes those that it names, and an empty text removes a secret.
    Patch,
}

/// The parts of a configuration that can hold secrets, with the names of their fields.
struct Parts<'a> {
    /// Where it sends.
    urls: Vec<(String, &'a mut String)>,
    headers: &'a mut BTreeMap<String, String>,
    secrets: Vec<(&'static str, &'a mut Option<String>)>,
}

/// It only says whose `secret_key` signs, so it may follow to any address.
const ACCESS_KEY: &str = "access_key";

impl Configuration {
    fn parts(&mut self) -> Parts<'_> {
        // Without `..`, so that a new field cannot be shown by mistake.
        let Self {
            protocol: _,
            endpoint,
            method: _,
            headers,
            events: _,
            formats: _,
            region: _,
            access_key,
            secret_key,
            host_key: _,
            password,
            private_key,
            session_token,
            endpoints,
            client_certificate: _,
            client_key,
        } = self;
        let further = endpoints.iter_mut().enumerate().map(|(index, url)| (format!("endpoints[{index}]"), url));
        Parts {
            urls: [("endpoint".to_owned(), endpoint)].into_iter().chain(further).collect(),
            headers,
            secrets: vec![
                (ACCESS_KEY, access_key),
                ("secret_key", secret_key),
                ("session_token", session_token),
                ("password", password),
                ("private_key", private_key),
                ("client_key", client_key),
            ],
        }
    }

    /// The configuration with masks in place of its secrets.
    pub(crate) fn masked(mut self) -> Self {
        let protocol = self.protocol;
        let Parts { urls, headers, secrets } = self.parts();
        for (_, url) in urls {
            *url = masked_url::mask(url, protocol);
        }
        let secrets = secrets.into_iter().filter_map(|(_, secret)| secret.as_mut());
        for secret in secrets.chain(headers.values_mut()) {
            MASK.clone_into(secret);
        }
        self
    }
}

/// What responses show of a configuration: it is masked.
impl From<Configuration> for ConfigurationChange {
    fn from(configuration: Configuration) -> Self {
        let masked = configuration.masked();
        let headers = masked.headers.into_iter().map(|(name, value)| (name, Some(value)));
        Self {
            endpoint: Some(masked.endpoint),
            method: Some(masked.method),
            headers: Some(headers.collect()),
            events: Some(masked.events),
            region: masked.region,
            access_key: masked.access_key,
            secret_key: masked.secret_key,
            session_token: masked.session_token,
            host_key: masked.host_key,
            password: masked.password,
            private_key: masked.private_key,
            endpoints: Some(masked.endpoints).filter(|urls| !urls.is_empty()),
            client_certificate: masked.client_certificate.map(Some),
            client_key: masked.client_key.map(Some),
        }
    }
}

/// How far an address is from the stored ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    Same,
    OtherPath,
    OtherServer,
}

impl Distance {
    fn of(url: &str, stored: &[&str]) -> Self {
        if stored.contains(&url) {
            Self::Same
        } else if stored.iter().any(|stored| is_same_server(url, stored)) {
            Self::OtherPath
        } else {
            Self::OtherServer
        }
    }
}

/// Puts the stored secrets of one destination or subscription behind the masks of a change.
#[derive(Debug)]
pub(crate) struct Unmasker {
    sender: Creator,
    /// Who supplied the stored secrets.
    supplier: Creator,
    /// How far the stored secrets may follow.
    allowed: Distance,
    is_open: bool,
    has_moved: bool,
    has_kept_secret: bool,
    has_new_secret: bool,
}

impl Unmasker {
    /// `supplier` is what [`Self::supplier`] returned for the previous change.
    pub(crate) fn new(caller: &Caller, supplier: Creator) -> Self {
        let may_correct = caller.is_admin || supplier.is_customer();
        Self {
            sender: caller.creator,
            supplier,
            allowed: if may_correct { Distance::OtherPath } else { Distance::Same },
            is_open: caller.key.is_none(),
            has_moved: false,
            has_kept_secret: false,
            has_new_secret: false,
        }
    }

    /// Whether the change has an address that was not stored.
    pub(crate) fn has_moved(&self) -> bool {
        self.has_moved
    }

    /// Who supplied the secrets that are stored after the change. It is a customer only if that holds for all of them.
    pub(crate) fn supplier(&self) -> Creator {
        if !self.has_kept_secret || (self.has_new_secret && !self.sender.is_customer()) {
            self.sender
        } else {
            self.supplier
        }
    }

    /// Applies a change to a configuration. An error names a field below `configuration`.
    pub(crate) fn configuration(
        &mut self,
        mut stored: Configuration,
        protocol: Protocol,
        mut change: ConfigurationChange,
        update: Update,
    ) -> Result<Configuration> {
        // Without keys, clients rely on `PUT` to keep every field that it omits, whatever else it changes.
        let is_unchecked = update == Update::Put && self.is_open && !has_mask(&change);
        let allowed = if is_unchecked { Distance::OtherServer } else { self.allowed };
        let (masked, old_protocol) = (stored.clone().masked(), stored.protocol);
        if update == Update::Patch {
            change.headers = change.headers.map(|given| merge_headers(&masked.headers, given));
        }
        // A token belongs to one access key. The masked configuration cannot tell whether a given key is the stored one.
        if let Some(key) = change.access_key.as_ref().filter(|key| *key != MASK) {
            if stored.access_key.as_ref() == Some(key) {
                change.session_token = change.session_token.or_else(|| masked.session_token.clone());
            } else if stored.session_token.is_some() {
                change.session_token.take_if(|token| token == MASK);
            }
        }
        let mut changed = masked.changed(change);
        changed.protocol = protocol;
        let (new, old) = (changed.parts(), stored.parts());

        let old_urls: Vec<&str> = old.urls.iter().map(|(_, url)| url.as_str()).collect();
        let mut distance = Distance::Same;
        // Several URLs may look alike when they are masked, so each stored one is used once, in its own place if possible.
        let mut unused = old_urls.clone();
        for (place, (field, url)) in new.urls.into_iter().enumerate() {
            unused.sort_by_key(|stored| Some(stored) != old_urls.get(place));
            // Another protocol may show what this one hides.
            if protocol != old_protocol && url.contains(MASK) && !is_unchecked {
                return Err(Error::invalid(
                    field,
                    "the protocol has changed; expected the whole URL, with its secrets unmasked",
                ));
            }
            *url = self.restore_url(&field, url, &mut unused, old_protocol)?;
            distance = distance.max(Distance::of(url, &old_urls));
        }
        self.has_moved |= distance != Distance::Same;

        let may_follow = distance <= allowed;
        for (name, value) in new.headers {
            let same_name = old.headers.iter().find(|(old, _)| old.eq_ignore_ascii_case(name));
            let stored = old.headers.get(name).or(same_name.map(|(_, value)| value));
            let restored = self.restore_secret(value, stored, may_follow);
            restored.map_err(|issue| Error::invalid("headers", format!("{name:?}: {issue}")))?;
        }
        for ((field, secret), (_, stored)) in new.secrets.into_iter().zip(old.secrets) {
            secret.take_if(|secret| secret.is_empty() && update == Update::Patch);
            let Some(secret) = secret else { continue };
            let restored = self.restore_secret(secret, stored.as_ref(), may_follow || field == ACCESS_KEY);
            restored.map_err(|issue| Error::invalid(field, issue))?;
        }
        Ok(changed)
    }

    /// Restores the secrets of an address that stands alone, such as that of a health check.
    pub(crate) fn url(&mut self, field: &str, given: &str, stored: Option<&str>, protocol: Protocol) -> Result<String> {
        let url = self.restore_url(field, given, &mut Vec::from_iter(stored), protocol)?;
        self.has_moved |= Some(url.as_str()) != stored;
        Ok(url)
    }

    /// Takes the URL whose secrets it uses out of `stored`.
    fn restore_url(&mut self, field: &str, given: &str, stored: &mut Vec<&str>, protocol: Protocol) -> Result<String> {
        self.has_new_secret |= masked_url::mask(given, protocol) != given;
        if !given.contains(MASK) {
            return Ok(given.to_owned());
        }
        self.has_kept_secret = true;
        if let Some(index) = stored.iter().position(|url| masked_url::mask(url, protocol) == given) {
            return Ok(stored.remove(index).to_owned());
        }
        let on_same_server: Vec<_> = stored.iter().filter(|url| is_same_server(given, url)).collect();
        let issue = match on_same_server[..] {
            [old] if self.allowed >= Distance::OtherPath => match masked_url::unmask(given, old) {
                Some(url) => return Ok(url),
                None => NOTHING_STORED,
            },
            _ if stored.iter().all(|url| masked_url::mask(url, protocol) == *url) => NOTHING_STORED,
            _ => "the stored secret is not carried over to this address; expected the whole URL",
        };
        Err(Error::invalid(field, issue))
    }

    fn restore_secret(
        &mut self,
        value: &mut String,
        stored: Option<&String>,
        may_follow: bool,
    ) -> Result<(), &'static str> {
        if value != MASK {
            self.has_new_secret = true;
            return Ok(());
        }
        let stored = stored.ok_or(NOTHING_STORED)?;
        if !may_follow {
            return Err("the endpoint has changed, so the stored value is not carried over; send it, or remove it");
        }
        self.has_kept_secret = true;
        value.clone_from(stored);
        Ok(())
    }
}

const NOTHING_STORED: &str = "******** stands for a stored secret, but there is none; expected the secret itself";

fn has_mask(change: &ConfigurationChange) -> bool {
    serde_json::to_string(change).is_ok_and(|json| json.contains(MASK))
}

/// Adds the stored headers that `given` does not name. Names of headers ignore case.
fn merge_headers(
    stored: &BTreeMap<String, String>,
    mut given: BTreeMap<String, Option<String>>,
) -> BTreeMap<String, Option<String>> {
    let mut kept = stored.clone();
    kept.retain(|name, _| !given.keys().any(|given| given.eq_ignore_ascii_case(name)));
    given.extend(kept.into_iter().map(|(name, value)| (name, Some(value))));
    given
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admin() -> Caller {
        Caller {
            tenant: "shop".into(),
            creator: Creator::Staff,
            key: None,
            is_admin: true,
            chain: api_common::chain::Chain::default(),
        }
    }

    #[test]
    fn a_new_endpoint_leaves_the_secrets_of_similar_ones_alone() {
        let url = |token: &str| format!("https://shop.example/hook?token={token}");
        let stored =
            Configuration { endpoints: vec![url("b"), url("c")], ..Configuration::new(Protocol::Rest, &url("a")) };
        let change = ConfigurationChange { endpoint: Some(url("new")), ..ConfigurationChange::default() };
        let changed =
            Unmasker::new(&admin(), Creator::Staff).configuration(stored, Protocol::Rest, change, Update::Patch);
        assert_eq!(changed.unwrap().endpoints, [url("b"), url("c")]);
    }

    #[test]
    fn a_session_token_stays_with_its_access_key() {
        let caller = admin();
        let stored = Configuration {
            access_key: Some("old".to_owned()),
            session_token: Some("token".to_owned()),
            ..Configuration::new(Protocol::S3, "https://s3.example/bucket")
        };
        for (key, token, expected) in [
            (MASK, None, Some("token")),
            ("old", None, Some("token")),
            ("old", Some(""), None),
            ("new", None, None),
            ("new", Some(MASK), None),
            ("new", Some("other"), Some("other")),
        ] {
            let change = ConfigurationChange {
                access_key: Some(key.to_owned()),
                session_token: token.map(str::to_owned),
                ..ConfigurationChange::default()
            };
            let mut unmasker = Unmasker::new(&caller, Creator::Staff);
            let changed = unmasker.configuration(stored.clone(), Protocol::S3, change, Update::Patch);
            assert_eq!(changed.unwrap().session_token.as_deref(), expected, "{key} {token:?}");
        }
    }
}
