//! A request to start a workflow, from a named definition or from the document in the request.

use expr::Json;
use jobs::Transaction;
use requests::Refusal;
use requests::chain::Chain;
use requests::checks::hash_of;
use service::http::nearest;

use crate::core::document::Definition;
use crate::core::size::check_size;
use crate::definitions;
use crate::engine::Engine;
use crate::services::ConfiguredServices;
use crate::starts::{self, INPUT_MAX, Start, StartReceipt};

/// The fields of a request that names a definition.
pub(crate) const NAMED_FIELDS: [&str; 3] = ["workflow_definition_id", "version", "input"];

/// A checked request.
#[derive(Debug)]
pub(crate) struct StartRequest {
    source: Source,
    input: Json,
    key: String,
    cause: Chain,
    body_hash: String,
    /// The hash with numbers rounded to 64 bits, as stored by releases that did not keep their digits.
    rounded_body_hash: String,
}

/// Where the document is.
#[derive(Debug)]
enum Source {
    Named {
        id: String,
        version: Option<String>,
        unknown_fields: Vec<String>,
    },
    Inline {
        document: Json,
        definition: Definition,
    },
}

impl StartRequest {
    /// Reads a request. The same key again gives the same workflow.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]
    pub(crate) fn new(mut body: Json, key: String, cause: Chain) -> Result<Self, Refusal> {
        let (body_hash, rounded_body_hash) = (hash_of(&body), hash_of(&body.to_value()));
        let has_input = body.get("input").is_some();
        let input = body.as_object_mut().and_then(|fields| fields.remove("input"));
        let input = input.unwrap_or_default();
        check_size("input", &input, INPUT_MAX)?;
        let source = match text_field(&body, "workflow_definition_id")? {
            Some(id) => Source::Named {
                id,
                version: text_field(&body, "version")?,
                unknown_fields: unknown_fields(&body, has_input)?,
            },
            None => Source::Inline {
                definition: Definition::inline(&body)?,
                document: body,
            },
        };
        Ok(Self {
            source,
            input,
            key,
            cause,
            body_hash,
            rounded_body_hash,
        })
    }

    /// The fields beside [`NAMED_FIELDS`]. Those of a document are among the warnings of [`Self::start`].
    pub(crate) fn unknown_fields(&self) -> &[String] {
        match &self.source {
            Source::Named { unknown_fields, .. } => unknown_fields,
            Source::Inline { .. } => &[],
        }
    }

    /// Starts the workflow. Also returns the probable mistakes in its document and input.
    ///
    /// # Errors
    /// [`Refusal::NotFound`], and those of [`Start::start`].
    pub(crate) fn start(
        &self,
        engine: &Engine,
        configured: &ConfiguredServices,
        tx: &mut dyn Transaction,
        owner: &str,
        now: i64,
    ) -> Result<(StartReceipt, Vec<String>), Refusal> {
        let stored;
        let (definition, version, document_hash) = match &self.source {
            Source::Inline { document, definition } => (
                definition,
                definition.version.clone(),
                definitions::keep(tx, document, now)?,
            ),
            Source::Named { id, version, .. } => {
                let (version, hash) = definitions::find(tx, owner, id, version.as_deref())?;
                stored = engine.definition(tx, &hash)?;
                (&*stored, version, hash)
            }
        };
        let mut warnings = definitions::warnings(tx, configured, owner, definition)?;
        warnings.extend(definition.time_warnings(now));
        warnings.extend(input_warning(&self.input));
        if self.rounded_body_hash != self.body_hash
            && let Some(existing) = starts::find(tx, owner, &self.key)?
            && existing.body_hash == self.rounded_body_hash
        {
            return Ok((existing.receipt, warnings));
        }
        let start = Start {
            id: definition.id.clone(),
            version,
            document_hash,
            input: self.input.clone(),
            key: self.key.clone(),
            body_hash: self.body_hash.clone(),
            follows: false,
            cause: self.cause.clone(),
        };
        Ok((start.start(engine, tx, owner, now)?, warnings))
    }
}

/// Any input is allowed, but only an object has fields. A condition on a missing field is false without an error.
fn input_warning(input: &Json) -> Option<String> {
    let kind = match input {
        Json::Null | Json::Object(_) => return None,
        Json::String(text) if text.trim_start().starts_with('{') => "a text (is its JSON encoded twice?)",
        Json::String(_) => "a text",
        Json::Array(_) => "a list",
        Json::Number(_) => "a number",
        Json::Bool(_) => "a boolean",
    };
    Some(format!(
        "input is {kind}, not an object, so every input.NAME is missing"
    ))
}

fn text_field(body: &Json, name: &str) -> Result<Option<String>, Refusal> {
    match &body[name] {
        Json::Null => Ok(None),
        Json::String(text) => Ok(Some(text.clone())),
        other => Err(Refusal::invalid(name, format!("{other}; expected a text"))),
    }
}

/// # Errors
/// A misspelt `version` would start any version, and without its `input` a workflow may skip an approval.
fn unknown_fields(body: &Json, has_input: bool) -> Result<Vec<String>, Refusal> {
    let names = body.as_object().into_iter().flat_map(|fields| fields.keys());
    let is_missing = |known: &&str| match *known {
        "input" => !has_input,
        known => body.get(known).is_none(),
    };
    let check = |name: &String| match nearest(name, &NAMED_FIELDS).filter(is_missing) {
        Some(known) => Err(Refusal::invalid(
            name,
            format!("unknown field; did you mean {known:?}?"),
        )),
        None => Ok(name.clone()),
    };
    names
        .filter(|name| !NAMED_FIELDS.contains(&name.as_str()))
        .map(check)
        .collect()
}
