//! Finds a sealed text, with which a key can be tested.

use db::{Transaction, params};
use jobs::JobState;

use super::Result;
use crate::model::secrets::vault::SealedText;

/// The stored key check. If there is none, `candidate` becomes it.
pub(crate) fn keep_key_check(tx: &mut dyn Transaction, candidate: &SealedText) -> Result<SealedText> {
    let insert = "INSERT INTO key_check (id, sealed) VALUES (1, $1) ON CONFLICT (id) DO NOTHING";
    tx.execute(insert, params![candidate])?;
    tx.query_one("SELECT sealed FROM key_check", &[])
}

/// The key check, or a sealed text of a destination, a subscription, a callback secret, or a delivery that has a job in another state than `ignored`.
pub(crate) fn any_sealed(tx: &mut dyn Transaction, ignored: Option<JobState>) -> Result<Option<SealedText>> {
    for query in [
        "SELECT sealed FROM key_check",
        "SELECT secret FROM destinations LIMIT 1",
        "SELECT body FROM report_subscriptions LIMIT 1",
        "SELECT secret FROM callback_secrets LIMIT 1",
    ] {
        if let Some(sealed) = tx.query_opt(query, &[])? {
            return Ok(Some(sealed));
        }
    }
    tx.query_opt(
        "SELECT target FROM distribution_deliveries
         WHERE id IN (SELECT id FROM jobs WHERE state IS DISTINCT FROM $1) AND target IS NOT NULL ORDER BY id DESC LIMIT 1",
        params![ignored],
    )
}
