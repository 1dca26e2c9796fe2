//! Validates submissions and batches, as far as that is possible without the database.

use std::collections::HashSet;

use api_common::checks::{KEY_MAX, check_name, hash_of, is_line};
use distributor_api::destination::Protocol;
use distributor_api::submission::{
    self as api, BatchOptions, DESTINATIONS_MAX, DISTRIBUTIONS_MAX, RETRIES_MAX, TIMEOUT_MAX_SEC, Target,
};
use distributor_api::{Creator, LABEL_MAX};
use error::{Error, Result};
use serde::Serialize;

use super::distribution::Receiver;
use super::terms::Terms;
use crate::model::destinations::configuration::{Configuration, EndpointCheck};
use crate::model::destinations::destination::Subscriber;
use crate::model::secrets::vault::Vault;
use crate::model::with_terms::{Batch, ReportFile, Submission};

/// Only staff may submit, so they have chosen the addresses in a submission.
const SUBMITTER: Creator = Creator::Staff;

/// Tells a repeated request from one that reuses its idempotency key with another body.
///
/// Hashes are stored, so a request keeps its hash in all releases. The key is not part of it, and a missing `destinations` counts
/// as an empty one.
#[derive(Debug)]
pub(crate) struct Idempotency {
    pub(crate) key: Option<String>,
    /// Of the request without its terms.
    pub(crate) hash: String,
    pub(crate) terms_hash: Option<String>,
}

/// The `terms_hash` of a request to a release that ignored its terms.
const ANY_TERMS: &str = "*";

impl Idempotency {
    pub(crate) fn of_submission(submission: &Submission) -> Self {
        Self::new(submission.options.idempotency_key.clone(), &as_hashed(submission), &[&submission.terms])
    }

    pub(crate) fn of_batch(batch: &Batch) -> Self {
        let mut hashed = HashedBatch {
            tenant_id: batch.tenant_id.clone(),
            distributions: batch.distributions.iter().map(as_hashed).collect(),
            options: batch.options.clone(),
        };
        let terms = Vec::from_iter(batch.distributions.iter().map(|submission| &submission.terms));
        Self::new(hashed.options.idempotency_key.take(), &hashed, &terms)
    }

    pub(crate) fn of_file(file: &mut ReportFile) -> Self {
        file.body.metadata.data_subject.clone_from(&file.terms.metadata.data_subject);
        Self::new(None, &file.body, &[&file.terms])
    }

    fn new(key: Option<String>, body: &impl Serialize, terms: &[&Terms]) -> Self {
        let terms_hash = terms.iter().any(|terms| !terms.is_empty()).then(|| hash_of(&terms));
        Self { key, hash: hash_of(body), terms_hash }
    }

    /// Whether these stored hashes are of the same request.
    pub(crate) fn matches(&self, hash: Option<&str>, terms_hash: Option<&str>) -> bool {
        hash == Some(&self.hash) && [self.terms_hash.as_deref(), Some(ANY_TERMS)].contains(&terms_hash)
    }
}

/// A batch without its terms. The stored hashes depend on the names and the order of these fields.
#[derive(Serialize)]
struct HashedBatch {
    tenant_id: Option<String>,
    distributions: Vec<api::Submission>,
    options: BatchOptions,
}

fn as_hashed(submission: &Submission) -> api::Submission {
    let mut hashed = submission.body.clone();
    hashed.destinations.get_or_insert_default();
    hashed.options.idempotency_key = None;
    hashed.metadata.data_subject.clone_from(&submission.terms.metadata.data_subject);
    hashed
}

pub(crate) fn check_terms(terms: &Terms, targets: &[Target], endpoints: &dyn EndpointCheck) -> Result<()> {
    terms.check()?;
    if !targets.is_empty() && terms.is_only_for_subscriptions() {
        let issue = "cannot be combined with subscription_id, routing.target_subscribers or routing.delivery_channels";
        return Err(Error::invalid("destinations", issue));
    }
    check_callback("callback_url", terms.callback_url.as_deref(), endpoints)?;
    check_retries("max_retries", terms.max_retries)
}

fn check_retries(field: &str, retries: Option<u32>) -> Result<()> {
    if retries.is_some_and(|retries| retries > RETRIES_MAX) {
        return Err(Error::invalid(field, format!("expected 0 to {RETRIES_MAX}")));
    }
    Ok(())
}

pub(crate) fn check(submission: &Submission, endpoints: &dyn EndpointCheck) -> Result<()> {
    check_label("data_type", &submission.data_type)?;
    if let Some(tenant) = &submission.tenant_id {
        check_label("tenant_id", tenant)?;
    }
    check_terms(&submission.terms, submission.targets(), endpoints)?;
    check_targets(submission.targets(), endpoints)?;
    let options = &submission.options;
    check_callback("options.callback_url", options.callback_url.as_deref(), endpoints)?;
    if options.timeout_seconds.is_some_and(|sec| !(1..=TIMEOUT_MAX_SEC).contains(&sec)) {
        let issue = format!("expected 1 to {TIMEOUT_MAX_SEC}");
        return Err(Error::invalid("options.timeout_seconds", issue));
    }
    check_retries("options.max_retries", options.max_retries)
}

/// Validates a batch, and gives its distributions its `tenant_id`.
pub(crate) fn check_batch(batch: &mut Batch, endpoints: &dyn EndpointCheck) -> Result<()> {
    let count = batch.distributions.len();
    if count == 0 || count > DISTRIBUTIONS_MAX {
        let issue = format!("{count} distributions; expected 1 to {DISTRIBUTIONS_MAX}");
        return Err(Error::invalid("distributions", issue));
    }
    check_callback("options.callback_url", batch.options.callback_url.as_deref(), endpoints)?;
    for (index, submission) in batch.distributions.iter_mut().enumerate() {
        if submission.options.idempotency_key.is_some() {
            let field = format!("distributions[{index}].options.idempotency_key");
            return Err(Error::invalid(field, "the key belongs to the whole batch, in its own options"));
        }
        submission.tenant_id = submission.tenant_id.take().or_else(|| batch.tenant_id.clone());
        check(submission, endpoints).map_err(in_item("distributions", index))?;
    }
    Ok(())
}

/// Prefixes the field of a validation error with the item of `list` that has it.
pub(crate) fn in_item(list: &str, index: usize) -> impl Fn(Error) -> Error {
    move |error| error.map_field(|field| format!("{list}[{index}].{field}"))
}

/// Validates the name of a person.
pub(crate) fn check_person(field: &str, name: &str) -> Result<()> {
    if !is_line(name, KEY_MAX) {
        return Err(Error::invalid(field, format!("expected 1 to {KEY_MAX} characters in one line")));
    }
    Ok(())
}

pub(crate) fn check_label(field: &str, label: &str) -> Result<()> {
    if !is_line(label, LABEL_MAX) {
        let issue = format!("{label:?}; expected 1 to {LABEL_MAX} characters in one line");
        return Err(Error::invalid(field, issue));
    }
    Ok(())
}

pub(crate) fn check_targets(targets: &[Target], endpoints: &dyn EndpointCheck) -> Result<()> {
    let count = targets.len();
    if count > DESTINATIONS_MAX {
        let issue = format!("{count} destinations; at most {DESTINATIONS_MAX} are allowed");
        return Err(Error::invalid("destinations", issue));
    }
    let mut names = HashSet::new();
    for (index, target) in targets.iter().enumerate() {
        check_target(target, names.insert(&target.name), endpoints).map_err(in_item("destinations", index))?;
    }
    Ok(())
}

fn check_target(target: &Target, is_unique: bool, endpoints: &dyn EndpointCheck) -> Result<()> {
    check_name("name", &target.name)?;
    if !is_unique {
        return Err(Error::invalid("name", format!("{:?} appears twice", target.name)));
    }
    configuration_of(target).map_or(Ok(()), |configuration| configuration.check(SUBMITTER, endpoints))
}

fn check_callback(field: &str, url: Option<&str>, endpoints: &dyn EndpointCheck) -> Result<()> {
    let Some(url) = url else { return Ok(()) };
    let checked = Configuration::new(Protocol::Rest, url).check(SUBMITTER, endpoints);
    checked.map_err(|_| {
        let issue = format!("{url:?} cannot be used; expected https://HOST/PATH");
        Error::invalid(field, issue)
    })
}

/// None if the target names a registered destination.
pub(crate) fn configuration_of(target: &Target) -> Option<Configuration> {
    let defaults = Configuration::new(target.protocol.unwrap_or_default(), target.endpoint.as_ref()?);
    Some(Configuration {
        method: target.method.clone().unwrap_or(defaults.method),
        headers: target.headers.clone(),
        ..defaults
    })
}

/// The receivers that a submission names.
pub(crate) fn receivers(targets: &[Target], registered: &[Subscriber], vault: &Vault) -> Result<Vec<Receiver>> {
    let receiver = |(index, target): (usize, &Target)| match configuration_of(target) {
        Some(configuration) => Receiver::inline(&target.name, &configuration, SUBMITTER, vault),
        None => Receiver::named(registered, &target.name).map_err(in_item("destinations", index)),
    };
    targets.iter().enumerate().map(receiver).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::value::RawValue;

    use super::*;

    #[test]
    fn hashes_are_those_that_are_stored() {
        let hash = |json: &str| hash_of(&RawValue::from_string(json.to_owned()).unwrap());
        let hashed = concat!(
            r#"{"tenant_id":null,"data_type":"t","priority":"normal","payload":1.10,"destinations":[],"metadata":{},"#,
            r#""options":{"callback_url":null,"timeout_seconds":null,"max_retries":null}}"#
        );
        let request = r#"{"payload":1.10,"data_type":"t","options":{"idempotency_key":"k"}}"#;
        let submission = Idempotency::of_submission(&serde_json::from_str(request).unwrap());
        assert_eq!((submission.key.as_deref(), submission.hash), (Some("k"), hash(hashed)));

        let request = r#"{"distributions":[{"payload":1.10,"data_type":"t"}],"options":{"idempotency_key":"k"}}"#;
        let options = r#"{"parallel_execution":null,"fail_fast":null,"callback_url":null}"#;
        let hashed = format!(r#"{{"tenant_id":null,"distributions":[{hashed}],"options":{options}}}"#);
        assert_eq!(Idempotency::of_batch(&serde_json::from_str(request).unwrap()).hash, hash(&hashed));
    }
}
