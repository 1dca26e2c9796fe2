//! Exports and erases the data stored about a person. A submission names the person in `metadata.data_subject`.

use api_common::TenantId;
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::privacy::{Export, ExportedDistribution, Person};
use error::Result;
use expr::Json;

use super::completion::refresh;
use super::context::Context;
use crate::store::audit::Resource;
use crate::store::{distributions, lists, privacy};

/// Distributions that one transaction erases.
pub(crate) const ERASED_MAX: usize = 1_000;
/// An export page ends after this many distributions, or once it exceeds this many bytes.
const PAGE: usize = 1_000;
const PAGE_BYTES: usize = 16 * 1024 * 1024;

/// One page of the distributions about a person, oldest first.
pub(crate) fn export(cx: &mut Context<'_>, owner: &TenantId, person: &Person) -> Result<Export> {
    let mentions = privacy::mentions(cx.tx, owner, person, PAGE + 1)?;
    let (found, mut exported, mut bytes) = (mentions.len(), Vec::new(), 0);
    let parsed = |text: String| text.parse().unwrap_or(Json::String(text));
    for mention in mentions.into_iter().take(PAGE) {
        if bytes > PAGE_BYTES {
            break;
        }
        let mut content = distributions::content(cx.tx, &mention.id)?;
        let input = content.as_mut().and_then(|content| content.rule_input.take());
        let input = input.map(|input| cx.vault.open_json(input)).transpose()?;
        let payload = content.map(|content| cx.vault.open_payload(content.payload)).transpose()?;
        bytes += payload.as_ref().map_or_default(String::len) + input.as_ref().map_or_default(|input| input.data.len());
        let terms = distributions::terms(cx.tx, cx.vault, &mention.id)?;
        bytes += terms.metadata.size_bytes();
        exported.push(ExportedDistribution {
            distribution_id: mention.id,
            data_type: mention.data_type,
            submitted_at: mention.created_at,
            payload: payload.map_or(Json::Null, parsed),
            rule_input: input.map(|input| parsed(input.data)),
            submitted_id: terms.distribution_id,
            portfolio_id: terms.portfolio_id,
            metadata: terms.metadata,
        });
    }
    let last = exported.last().filter(|_| exported.len() < found);
    Ok(Export {
        data_subject: person.data_subject.clone(),
        next: last.map(|last| last.distribution_id.clone()),
        distributions: exported,
    })
}

/// Deletes what was sent about a person, and what receivers answered. What has not arrived is cancelled. The distributions
/// themselves stay, without the person. Returns their number, at most [`ERASED_MAX`].
pub(crate) fn erase(cx: &mut Context<'_>, owner: &TenantId, person: &Person) -> Result<usize> {
    let mentions = privacy::mentions(cx.tx, owner, person, ERASED_MAX)?;
    for mention in &mentions {
        privacy::erase_open(cx.tx, &mention.id, cx.now)?;
        refresh(cx, &mention.id)?;
    }
    privacy::erase_events(cx.tx, owner, person)?;
    lists::apply(cx.tx, mentions.iter().map(|mention| &mention.id))?;
    let distributions = mentions.len();
    cx.audit(owner, AuditAction::Erase, Resource::Person, AuditDetails::Erasure { distributions })?;
    Ok(distributions)
}
