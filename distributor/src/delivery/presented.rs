//! Loads what a delivery to a subscription, or of a submitted file, needs beside its payload.

use distributor_api::Creator;
use distributor_api::destination::Protocol;
use error::Result;

use crate::channels::Presented;
use crate::model::destinations::transform::Transform;
use crate::model::messages::presentation::Source;
use crate::operations::Context;
use crate::store::deliveries::Outgoing;
use crate::store::report_files;

/// Reads the file only if the protocol carries it.
pub(super) fn load(cx: &mut Context<'_>, delivery: &Outgoing, protocol: Protocol) -> Result<Option<Box<Presented>>> {
    let Some(presentation) = delivery.presentation.as_deref() else {
        return Ok(None);
    };
    let needs_file = match presentation.source {
        Source::Event => false,
        Source::Report => presentation.sends_order_table(protocol),
        Source::File => matches!(
            protocol,
            Protocol::S3 | Protocol::Sftp | Protocol::Email | Protocol::Rest
        ),
    };
    let file = needs_file.then(|| report_files::find(cx.tx, cx.vault, &delivery.distribution_id));
    Ok(Some(Box::new(Presented {
        presentation: presentation.clone(),
        file: file.transpose()?.flatten(),
    })))
}

/// Why it must not go to this destination of `creator`. That may have changed hands since the delivery was stored.
pub(super) fn objection(presented: &Presented, creator: Creator, transform: &Transform) -> Option<&'static str> {
    if presented.file.is_some() && !transform.masked_fields.is_empty() {
        return Some(
            "the destination has masked_fields, which cannot be applied to a submitted file or a report's CSV of orders",
        );
    }
    let presentation = &presented.presentation;
    (presentation.source == Source::Report && presentation.all_tenants && creator != Creator::Staff)
        .then_some("the report covers all tenants, and the destination is open to customers")
}

/// The payload to send. That of a webhook has the submitted file in it.
pub(super) fn payload(stored: String, presented: Option<&Presented>, protocol: Protocol) -> Result<String> {
    match presented.and_then(|presented| presented.file.as_ref()) {
        Some(file) if protocol == Protocol::Rest => file.added_to(&stored),
        _ => Ok(stored),
    }
}
