//! Batches: many distributions in one request, which are accepted together or not at all. They are sent at once, or one
//! after the other.

use jobs::{DbError, Transaction};
use requests::Refusal;
use requests::checks::{check_key, hash_of};
use requests::object::{object, objects};
use serde::{Deserialize, Serialize};

use crate::audience::Audience;
use crate::batch_progress::{Place, advance};
use crate::caller::Caller;
use crate::channels::Channels;
use crate::distribution;
use crate::stored_chain;
use crate::submission::{Submission, check_callback};
use crate::vault::Vault;

/// Most distributions of a batch.
pub(crate) const DISTRIBUTIONS_MAX: usize = 1_000;

/// The body of `POST /distribution/bulk-submit`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// The default for distributions without a `tenant_id`.
    #[serde(default)]
    tenant_id: Option<String>,
    #[serde(deserialize_with = "objects")]
    pub(crate) distributions: Vec<Submission>,
    #[serde(default, deserialize_with = "object")]
    pub(crate) options: Options,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Options {
    /// The distributions are sent in parallel unless this is false.
    #[serde(default)]
    parallel_execution: Option<bool>,
    /// A failed distribution cancels the batch's waiting deliveries.
    #[serde(default)]
    fail_fast: Option<bool>,
    /// Receives the final status of the batch.
    #[serde(default)]
    callback_url: Option<String>,
    #[serde(default, skip_serializing)]
    pub(crate) idempotency_key: Option<String>,
}

/// The ids of an accepted batch and its distributions.
#[derive(Debug, Clone)]
pub(crate) struct BatchReceipt {
    pub(crate) id: String,
    pub(crate) distributions: Vec<String>,
    /// How many of them have no destination.
    pub(crate) unrouted: i64,
    /// False if the request repeats an earlier one.
    pub(crate) is_new: bool,
}

/// Prefixes the field of a validation error with the distribution's index.
fn in_distribution(index: usize) -> impl Fn(Refusal) -> Refusal {
    move |refusal| match refusal {
        Refusal::Invalid { field, issue } => Refusal::invalid(format!("distributions[{index}].{field}"), issue),
        other => other,
    }
}

impl Batch {
    /// Checks what can be checked without the database, and gives the distributions the tenant of the batch.
    pub(crate) fn check(&mut self, channels: &Channels) -> Result<(), Refusal> {
        let count = self.distributions.len();
        if count == 0 || count > DISTRIBUTIONS_MAX {
            let issue = format!("{count} distributions; expected 1 to {DISTRIBUTIONS_MAX}");
            return Err(Refusal::invalid("distributions", issue));
        }
        let options = &self.options;
        check_callback(options.callback_url.as_deref(), channels)?;
        check_key(options.idempotency_key.as_deref())?;
        for (index, distribution) in self.distributions.iter_mut().enumerate() {
            if distribution.options.idempotency_key.is_some() {
                let field = format!("distributions[{index}].options.idempotency_key");
                return Err(Refusal::invalid(
                    field,
                    "the key belongs to the whole batch, in its own options",
                ));
            }
            let tenant_id = distribution.tenant_id.take().or_else(|| self.tenant_id.clone());
            distribution.tenant_id = tenant_id;
            distribution.check(channels).map_err(in_distribution(index))?;
        }
        Ok(())
    }

    /// The hash of the body. It detects an idempotency key that is reused with another body.
    pub(crate) fn hash(&self) -> String {
        hash_of(self)
    }

    /// Stores the batch under this id, once per idempotency key.
    pub(crate) fn submit(
        &self,
        id: &str,
        hash: &str,
        tx: &mut dyn Transaction,
        vault: &Vault,
        caller: &Caller,
        now: i64,
    ) -> Result<BatchReceipt, Refusal> {
        let owner = caller.tenant.as_str();
        let key = self.options.idempotency_key.as_deref();
        // Matching by id lets a retry find the batch after a commit whose answer was lost.
        let known = tx.query(
            "SELECT id, body_hash FROM distribution_batches WHERE owner = $1 AND (id = $2 OR idempotency_key = $3)",
            &[owner.into(), id.into(), key.into()],
        )?;
        if let Some(row) = known.first() {
            let id: String = row.get(0)?;
            if row.get::<String>(1)? != hash {
                return Err(Refusal::OtherBody(id));
            }
            let distributions = distributions_of(tx, &id)?;
            return Ok(BatchReceipt {
                unrouted: count_unrouted(tx, &id)?,
                id,
                distributions,
                is_new: false,
            });
        }
        let options = &self.options;
        let callback = options.callback_url.as_deref().map(|url| vault.seal(url));
        let is_sequential = options.parallel_execution == Some(false);
        tx.execute(
            "INSERT INTO distribution_batches (id, owner, idempotency_key, body_hash, created_at, is_sequential, fails_fast, callback_url,
                 creator, chain)
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)",
            &[
                id.into(),
                owner.into(),
                key.into(),
                hash.into(),
                now.into(),
                is_sequential.into(),
                (options.fail_fast == Some(true)).into(),
                callback.transpose().map_err(|error| Refusal::failed(&error))?.into(),
                caller.creator.into(),
                stored_chain::column(&caller.chain),
            ],
        )?;
        let publishes = self.distributions.iter().any(Submission::is_published);
        let audience = Audience::of(tx, vault, owner, publishes, now)?;
        let place = Place { id, is_sequential };
        let mut distributions = Vec::with_capacity(self.distributions.len());
        let mut ended = Vec::new();
        for (index, distribution) in self.distributions.iter().enumerate() {
            let accepted = distribution
                .store((caller, &audience), None, Some(place), tx, vault, now)
                .map_err(in_distribution(index))?;
            if accepted.destinations == 0 {
                ended.push(accepted.id.clone());
            }
            distributions.push(accepted.id);
        }
        // Distributions without receivers end here, once the whole batch is stored.
        for id in ended {
            distribution::update(tx, vault, &id, now)?;
        }
        advance(tx, vault, id, now)?;
        Ok(BatchReceipt {
            id: id.to_owned(),
            unrouted: count_unrouted(tx, id)?,
            distributions,
            is_new: true,
        })
    }
}

fn count_unrouted(tx: &mut dyn Transaction, batch: &str) -> Result<i64, DbError> {
    let rows = tx.query(
        "SELECT count(*) FROM distribution_jobs WHERE batch_id = $1
             AND NOT EXISTS (SELECT 1 FROM distribution_deliveries WHERE distribution_id = distribution_jobs.id)",
        &[batch.into()],
    )?;
    rows.first().map_or(Ok(0), |row| row.get(0))
}

fn distributions_of(tx: &mut dyn Transaction, batch: &str) -> Result<Vec<String>, DbError> {
    let rows = tx.query(
        "SELECT id FROM distribution_jobs WHERE batch_id = $1 ORDER BY id",
        &[batch.into()],
    )?;
    rows.iter().map(|row| row.get(0)).collect()
}
