//! Finds the unknown parts of a request that were meant to limit who gets a message.

use api_common::nearest;
use serde_json::value::RawValue;

use super::names::{Kind, Unknown, fields_of, plain};

/// These limit the recipients wherever they stand. All names here are in lower case and without separators.
#[rustfmt::skip]
const ANYWHERE: [&str; 8] =
    ["subscriptionid", "subscriptionids", "subscriberid", "subscriberids", "subscribers", "destinations", "channels", "tenantid"];
/// Likewise, and they are long enough to be recognized with a typo.
const DISTINCT: [&str; 3] = ["targetsubscribers", "deliverychannels", "encryptionrequired"];
/// A shorter name would be taken for their abbreviation.
const DISTINCT_MIN_CHARS: usize = 14;
/// These do so on a message. Elsewhere they are data, or copied from a response.
#[rustfmt::skip]
const ON_MESSAGES: [&str; 9] =
    ["destinationid", "destinationids", "subscription", "subscriber", "filter", "filters", "tenant", "workflowid", "workflowids"];
/// How deeply a body is searched.
const DEPTH_MAX: usize = 6;

/// Whether an unknown field or parameter of this name limits the recipients.
pub(super) fn is_limit(name: &str, is_on_message: bool) -> bool {
    let name = plain(name);
    ANYWHERE.contains(&&*name)
        || is_on_message && ON_MESSAGES.contains(&&*name)
        || name.len() >= DISTINCT_MIN_CHARS && nearest(&name, &DISTINCT).is_some()
}

/// A search of one body.
pub(super) struct Search<'a> {
    /// The paths of its unknown fields, without the indexes of lists.
    unknown: Vec<String>,
    /// The sender's tenant, to which the request is limited anyway.
    tenant: &'a str,
    is_message: bool,
}

impl<'a> Search<'a> {
    pub(super) fn new(unknown: &[String], tenant: &'a str, is_message: bool) -> Self {
        let unknown = unknown.iter().map(|path| without_indexes(path)).collect();
        Self { unknown, tenant, is_message }
    }

    /// The first limit that is an unknown field, or inside one.
    pub(super) fn first_in(&self, json: &[u8]) -> Option<Unknown> {
        self.below("", json, false, DEPTH_MAX)
    }

    fn below(&self, parent: &str, json: &[u8], is_in_unknown: bool, depth: usize) -> Option<Unknown> {
        let depth = depth.checked_sub(1)?;
        let descend =
            |path: &str, value: &RawValue, is_unknown| self.below(path, value.get().as_bytes(), is_unknown, depth);
        if let Ok(items) = serde_json::from_slice::<Vec<&RawValue>>(json) {
            let mut items = items.into_iter().enumerate();
            return items.find_map(|(index, item)| descend(&format!("{parent}[{index}]"), item, is_in_unknown));
        }
        fields_of(json).into_iter().find_map(|(name, value)| {
            let field = Unknown::new(Kind::Field, parent, &name, &[]);
            let path = without_indexes(&field.path);
            let is_unknown = is_in_unknown || self.unknown.contains(&path);
            if is_unknown && is_limit(&name, self.is_message && !is_in_unknown) && !self.is_void(&name, value) {
                return Some(field);
            }
            let has_unknown = is_unknown || self.unknown.iter().any(|unknown| unknown.starts_with(&path));
            has_unknown.then(|| descend(&field.path, value, is_unknown))?
        })
    }

    /// Whether a limit with this value excludes nobody.
    fn is_void(&self, name: &str, value: &RawValue) -> bool {
        matches!(value.get(), "null" | "false")
            || plain(name).starts_with("tenant") && value.get().trim_matches('"') == self.tenant
    }
}

fn without_indexes(path: &str) -> String {
    path.split(['[', ']']).step_by(2).collect()
}
