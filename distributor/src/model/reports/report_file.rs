//! The file of a report: one that a program has submitted, or the CSV of a generated report.

use api_common::checks::{check_name, is_line};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use distributor_api::DistributionId;
use distributor_api::report_file::FILE_TEXT_MAX;
use error::{Error, Result};
use expr::Json;
use jiff::tz::TimeZone;
use lettre::message::header::ContentType;
use ring::digest::{SHA256, digest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::period::month_or_day;
use crate::model::destinations::configuration::EndpointCheck;
use crate::model::messages::submission::{check_targets, check_terms};
use crate::model::with_terms::ReportFile;

pub(crate) const BINARY_TYPE: &str = "application/octet-stream";
/// The `subscription_id` of a submitted file that names no subscription. No subscription can have this name.
pub(crate) const ANY_SUBSCRIPTION: &str = "*";

#[derive(Debug, Clone)]
pub(crate) struct File {
    pub(crate) name: String,
    pub(crate) content_type: String,
    pub(crate) bytes: Vec<u8>,
}

impl File {
    /// Validates a request, and decodes its file. The caller checks the size.
    pub(crate) fn submitted(request: &ReportFile, endpoints: &dyn EndpointCheck) -> Result<Self> {
        check_file_name(&request.file_name)?;
        check_description(request)?;
        check_terms(&request.terms, request.destinations.as_deref().unwrap_or_default(), endpoints)?;
        check_receivers(request, endpoints)?;
        let content_type = match &request.content_type {
            Some(given) => check_content_type(given)?,
            None if request.file_name.to_lowercase().ends_with(".pdf") => "application/pdf",
            None => BINARY_TYPE,
        };
        let invalid = |issue: &str| Error::invalid("content_base64", format!("{issue}; expected the file in base64"));
        let bytes = BASE64_STANDARD.decode(request.content_base64.replace(['\r', '\n'], ""));
        let bytes = bytes.map_err(|error| invalid(error.to_string().trim_end_matches('.')))?;
        if bytes.is_empty() {
            return Err(invalid("it is empty"));
        }
        Ok(Self { name: request.file_name.clone(), content_type: content_type.to_owned(), bytes })
    }

    /// Adds the bytes to its description, for a webhook.
    pub(crate) fn added_to(&self, description: &str) -> Result<String> {
        let mut payload: Json = description.parse().map_err(Error::internal)?;
        if let Some(fields) = payload.as_object_mut() {
            fields.insert("content_base64".to_owned(), BASE64_STANDARD.encode(&self.bytes).into());
        }
        Ok(payload.to_string())
    }
}

/// The payload of a submitted file. The bytes are stored apart, so that filters, streams and lists stay fast.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Description {
    pub(crate) title: String,
    pub(crate) report_period: Option<String>,
    pub(crate) file_name: String,
    pub(crate) content_type: String,
    pub(crate) size_bytes: usize,
    pub(crate) sha256: String,
    pub(crate) download_url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    portfolio_id: Option<String>,
}

impl Description {
    pub(crate) fn new(id: &DistributionId, request: &ReportFile, file: &File) -> Self {
        Self {
            title: request.title.clone().unwrap_or_else(|| file.name.clone()),
            report_period: request.report_period.clone(),
            file_name: file.name.clone(),
            content_type: file.content_type.clone(),
            size_bytes: file.bytes.len(),
            sha256: base16ct::lower::encode_string(digest(&SHA256, &file.bytes).as_ref()),
            download_url: download_url(id),
            portfolio_id: request.terms.portfolio(),
        }
    }
}

pub(crate) fn download_url(id: &DistributionId) -> String {
    format!("/api/v1/reporting/files/{id}")
}

/// The JSON that a stream shows instead of a payload that requires encryption.
pub(crate) fn notice(id: Option<&DistributionId>) -> String {
    let (id, url) = (id.map(|id| id.as_str()), id.map(download_url));
    let fields = [("encryption_required", true.into()), ("report_id", id.into()), ("download_url", url.into())];
    Json::object(fields).to_string()
}

/// The name becomes part of paths and headers.
fn check_file_name(name: &str) -> Result<()> {
    // An override of the writing direction can show `fdp.exe` as `exe.pdf`.
    let is_unsafe = |letter| matches!(letter, '/' | '\\' | '"' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if name.len() > FILE_TEXT_MAX {
        let issue = format!("it has {} bytes; at most {FILE_TEXT_MAX} are allowed", name.len());
        return Err(Error::invalid("file_name", issue));
    }
    if !is_line(name, FILE_TEXT_MAX) || name.contains(is_unsafe) || name.trim_matches(['.', ' ']).is_empty() {
        let issue =
            format!("{name:?}; expected a name such as sales.pdf, without folders, quotes or control characters");
        return Err(Error::invalid("file_name", issue));
    }
    Ok(())
}

fn check_content_type(text: &str) -> Result<&str> {
    let is_plain = text.len() <= FILE_TEXT_MAX && text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    // Mail programs would look for further parts inside these.
    let is_composite = || ["multipart/", "message/"].iter().any(|kind| text.to_lowercase().starts_with(kind));
    if is_plain && !is_composite() && !text.ends_with('/') && ContentType::parse(text).is_ok() {
        return Ok(text);
    }
    let shown: String = text.chars().take(FILE_TEXT_MAX).collect();
    let issue = format!("{shown:?}; expected the type of a single file, such as application/pdf");
    Err(Error::invalid("content_type", issue))
}

fn check_description(request: &ReportFile) -> Result<()> {
    if request.title.as_ref().is_some_and(|title| !is_line(title, FILE_TEXT_MAX)) {
        let issue = format!("expected 1 to {FILE_TEXT_MAX} characters in one line");
        return Err(Error::invalid("title", issue));
    }
    if let Some(period) = &request.report_period {
        month_or_day(period, &TimeZone::UTC)?;
    }
    Ok(())
}

fn check_receivers(request: &ReportFile, endpoints: &dyn EndpointCheck) -> Result<()> {
    let invalid = |issue: &str| Err(Error::invalid("destinations", issue));
    match (&request.subscription_id, request.destinations.as_deref()) {
        (None, None) => Ok(()),
        (Some(name), None) => check_name("subscription_id", name),
        (None, Some([])) => invalid("it is empty; leave it out to reach all subscribers"),
        (None, Some(targets)) => check_targets(targets, endpoints),
        (Some(_), Some(_)) => invalid("cannot be combined with subscription_id"),
    }
}
