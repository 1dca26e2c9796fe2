//! A request to start a workflow, from a named definition or from the document in the request.

use api_common::chain::Chain;
use api_common::checks::hash_of;
use error::{Error, Result};
use expr::Json;
use serde::{Deserialize, Serialize};
use workflow_api::DefinitionId;
use workflow_api::document::field_names;
use workflow_api::workflows::NamedStart;
use workflow_document::definition::{Definition, Source};
use workflow_document::size::{INPUT_MAX, check_size};
use workflow_document::{Positions, Review, meant_field};

use super::keys::Keys;

/// A workflow that is about to start. For a trigger it is stored with the job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StartPlan {
    #[serde(rename = "id")]
    pub(crate) definition_id: DefinitionId,
    pub(crate) version: String,
    pub(crate) document_hash: String,
    pub(crate) input: Json,
    pub(crate) key: String,
    /// Detects reuse of the key with a different body.
    pub(crate) body_hash: String,
    /// Whether the end of another workflow triggers this one.
    pub(crate) follows: bool,
    /// The workflows that led to this start.
    #[serde(default)]
    pub(crate) cause: Chain,
    /// The business key and data subject of the request, or of the triggering event.
    #[serde(default, skip_serializing_if = "Keys::is_empty")]
    pub(crate) keys: Keys,
}

/// A checked request.
#[derive(Debug)]
pub(crate) struct StartRequest {
    pub(crate) target: Target,
    pub(crate) is_dry_run: bool,
    pub(crate) input: Json,
    pub(crate) key: String,
    cause: Chain,
    keys: Keys,
    /// The name of the sender's key, for the log.
    pub(crate) actor: Option<String>,
    body_hash: String,
    /// The hash with numbers rounded to 64 bits, as stored by releases that did not keep their digits.
    rounded_body_hash: String,
}

/// The source of the document.
#[derive(Debug)]
pub(crate) enum Target {
    Named { id: DefinitionId, version: Option<String>, unknown_fields: Vec<String> },
    Inline { document: Json, definition: Box<Definition> },
}

impl StartRequest {
    /// Reads a request whose text is not at hand.
    pub(crate) fn new(body: Json, key: String, cause: Chain) -> Result<Self> {
        Self::read(body, None, key, cause)
    }

    /// Reads a request. The same key again gives the same workflow.
    pub(crate) fn read(mut body: Json, positions: Option<&Positions>, key: String, cause: Chain) -> Result<Self> {
        let (body_hash, rounded_body_hash) = (hash_of(&body), hash_of(&body.to_value()));
        let has_input = body.get("input").is_some();
        let input = body.as_object_mut().and_then(|fields| fields.remove("input"));
        let input = input.unwrap_or_default();
        check_size("input", &input, INPUT_MAX)?;
        let keys = Keys::take(&mut body)?;
        let is_dry_run = take_dry_run(&mut body)?;
        let target = match text_field(&body, "workflow_definition_id")? {
            Some(id) => Target::Named {
                id: id.into(),
                version: match &body["version"] {
                    Json::Number(number) => Some(number.to_string()),
                    _ => text_field(&body, "version")?,
                },
                unknown_fields: unknown_fields(&body, has_input)?,
            },
            None => Target::Inline { definition: Box::new(inline(&body, positions, &input)?), document: body },
        };
        Ok(Self { target, is_dry_run, input, key, cause, keys, actor: None, body_hash, rounded_body_hash })
    }

    /// The fields beside those of [`NamedStart`]. Those of a document are among its warnings.
    pub(crate) fn unknown_fields(&self) -> &[String] {
        match &self.target {
            Target::Named { unknown_fields, .. } => unknown_fields,
            Target::Inline { .. } => &[],
        }
    }

    /// Whether an earlier request with this hash had the same body.
    pub(crate) fn has_body(&self, hash: &str) -> bool {
        hash == self.body_hash || hash == self.rounded_body_hash
    }

    /// `input` is the request's, with the defaults filled in.
    pub(crate) fn plan(
        &self,
        definition_id: DefinitionId,
        version: String,
        document_hash: String,
        input: Json,
    ) -> StartPlan {
        StartPlan {
            definition_id,
            version,
            document_hash,
            input,
            key: self.key.clone(),
            body_hash: self.body_hash.clone(),
            follows: false,
            cause: self.cause.clone(),
            keys: self.keys.clone(),
        }
    }
}

/// Removes `dry_run` from a body, and returns whether it was true.
pub(crate) fn take_dry_run(body: &mut Json) -> Result<bool> {
    match body.as_object_mut().and_then(|fields| fields.remove("dry_run")) {
        None | Some(Json::Null) => Ok(false),
        Some(Json::Bool(is_dry_run)) => Ok(is_dry_run),
        Some(other) => Err(Error::invalid("dry_run", format!("{other}; expected true or false"))),
    }
}

/// Reads the document in a request. If it is rejected, the error also has the mistakes in the input.
fn inline(body: &Json, positions: Option<&Positions>, input: &Json) -> Result<Definition> {
    let mut texts = body.as_object().into_iter().flatten().filter(|(_, value)| value.is_string());
    let misspelt = texts.find(|(name, _)| meant_field(name, &["workflow_definition_id"]).is_some());
    if let Some((name, _)) = misspelt.filter(|_| body.get("steps").is_none() && !body["workflow"].is_object()) {
        let issue = "names no document; to start a stored definition, write \"workflow_definition_id\"";
        return Err(Error::invalid(name, issue));
    }
    let mut review = Review::new(body, positions, Source::Inline);
    if review.definition().is_none() {
        review.check_input(input);
    }
    review.accept()
}

fn text_field(body: &Json, name: &str) -> Result<Option<String>> {
    match &body[name] {
        Json::Null => Ok(None),
        Json::String(text) => Ok(Some(text.clone())),
        other => Err(Error::invalid(name, format!("{other}; expected a text"))),
    }
}

/// # Errors
/// A misspelt `version` would start any version, a misspelt `dry_run` a real workflow, and without its `input` a workflow may skip an approval.
fn unknown_fields(body: &Json, has_input: bool) -> Result<Vec<String>> {
    let known_fields = field_names::<NamedStart>();
    let names = body.as_object().into_iter().flat_map(|fields| fields.keys());
    let is_missing = |known: &&str| match *known {
        "input" => !has_input,
        known => body.get(known).is_none(),
    };
    let check = |name: &String| match meant_field(name, known_fields).filter(is_missing) {
        Some(known) => Err(Error::invalid(name, format!("unknown field; did you mean {known:?}?"))),
        None => Ok(name.clone()),
    };
    names.filter(|name| !known_fields.contains(&name.as_str())).map(check).collect()
}
