//! What a destination does to a message before it is sent: masks, then its template, then its field mapping.
//!
//! A message that cannot be transformed fails. Sending it unchanged could reveal what a mask or template leaves out.

use std::collections::BTreeMap;

use distributor_api::options::TransformConfig;
use distributor_api::subscription::ReportType;
use error::{Error, Result};
use expr::{Json, Template};
use serde::{Deserialize, Serialize};

use super::masked_fields;
use crate::model::events::event::{Inputs, NAMES};
use crate::model::messages::gate::Form;
use crate::model::messages::webhook::{self, Envelope};
use crate::model::routing::diagnostics::Diagnostics;
use crate::model::routing::rule_input::RuleInput;

/// Longest template, in bytes of JSON.
const TEMPLATE_MAX: usize = 16 * 1024;

/// The error of a template, before its cause.
const UNFILLED: &str = "the destination's template cannot be filled in";

/// Why a message has no body for its destination.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransformError {
    #[error("no fields of the payload can be masked: {0}")]
    Mask(serde_json::Error),
    #[error("{UNFILLED}: {0}")]
    Template(String),
    #[error("no fields of the payload can be renamed: {0}")]
    Rename(serde_json::Error),
}

/// A message's error, for places that outlast its erasure. The cause of a template's error may quote the payload.
pub(crate) fn without_quotes(error: &str) -> &str {
    if error.starts_with(UNFILLED) { UNFILLED } else { error }
}

/// The masks and the template of a destination, as they are stored. Its field mapping has a column of its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transform {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) masked_fields: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) template: Option<Json>,
}

/// Validates the template of a rule or a destination.
pub(crate) fn check_template(field: &str, template: &Json) -> Result<()> {
    if template.to_string().len() > TEMPLATE_MAX {
        return Err(Error::invalid(field, format!("it has more than {TEMPLATE_MAX} bytes")));
    }
    let parsed = Template::from_json(template, &NAMES);
    parsed.map(drop).map_err(|error| Error::invalid(field, error.to_string()))
}

impl Transform {
    /// Validates the masks and the template that `change` sets, and overlays these with them.
    pub(crate) fn changed(self, change: &TransformConfig) -> Result<Self> {
        if let Some(paths) = &change.masked_fields {
            masked_fields::check("transform_config.masked_fields", paths)?;
        }
        if let Some(Some(template)) = &change.template {
            check_template("transform_config.template", template)?;
        }
        Ok(Self {
            masked_fields: change.masked_fields.clone().unwrap_or(self.masked_fields),
            template: change.template.clone().unwrap_or(self.template),
        })
    }

    /// Builds the body of a message in the form that the gate allows. `diagnostics` gets the warnings of the template.
    pub(crate) fn body(
        &self,
        form: &Form,
        envelope: Envelope<'_>,
        payload: String,
        rule_input: Option<RuleInput>,
        renamed: &BTreeMap<String, String>,
        diagnostics: &mut Diagnostics,
    ) -> Result<String, TransformError> {
        let payload = match form {
            Form::Masked(masks) => masked(masks, envelope, &payload, rule_input).map_err(TransformError::Mask)?,
            _ => payload,
        };
        let Some(template) = &self.template else {
            return webhook::body(envelope, &payload, renamed).map_err(TransformError::Rename);
        };
        let inputs = Inputs::numbered(Some(envelope.kind), Some(envelope.at), envelope.sequence, &payload);
        if let Some(error) = inputs.unreadable() {
            return Err(TransformError::Template(format!("the payload cannot be read: {error}")));
        }
        let rendered = Template::stored(template).render(inputs.values(diagnostics));
        for warning in &rendered.warnings {
            diagnostics.add(format!("template: {warning}"));
        }
        let mut body = rendered.result.map_err(|error| TransformError::Template(error.to_string()))?;
        webhook::rename(&mut body, renamed);
        Ok(body.to_string())
    }
}

/// Masks before and after the template of a rule.
fn masked(
    masks: &[String],
    envelope: Envelope<'_>,
    payload: &str,
    input: Option<RuleInput>,
) -> serde_json::Result<String> {
    let mut data = match input {
        Some(input) => input.render_masked(masks, envelope)?,
        None => payload.parse()?,
    };
    masked_fields::apply(&mut data, masks);
    if ReportType::from_name(envelope.kind).is_some_and(|kind| kind != ReportType::Generated) {
        masked_fields::hide_quotes(&mut data);
    }
    Ok(data.to_string())
}
