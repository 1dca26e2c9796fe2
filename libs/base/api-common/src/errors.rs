//! The bodies of error responses. The distributor and the workflow service send [`CodedErrorBody`], all others [`ErrorBody`].
#![expect(missing_docs, reason = "doc comments become the API's descriptions, and some names say it all")]

use std::fmt;

use clock::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

// `Extra` holds the fields that only one API has.
/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Error")]
pub struct ErrorBody<Extra = NoFields> {
    /// What is wrong: the field, its value, and what was expected.
    pub detail: String,
    /// The path of the invalid field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = &"origin.lat")]
    pub field: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "UnknownOutcome")]
    pub outcome: Option<UnknownOutcome>,
    #[serde(flatten)]
    pub extra: Extra,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NoFields {}

crate::named_enum! {
    /// The request may have taken effect.
    #[schemars(inline)]
    pub enum UnknownOutcome {
        Unknown = "unknown",
    }
}

crate::named_enum! {
    pub enum ErrorCode {
        Validation = "VALIDATION_ERROR",
        Authentication = "AUTHENTICATION_FAILED",
        Authorization = "AUTHORIZATION_FAILED",
        NotFound = "NOT_FOUND",
        MethodNotAllowed = "METHOD_NOT_ALLOWED",
        Conflict = "CONFLICT",
        PayloadTooLarge = "PAYLOAD_TOO_LARGE",
        UnsupportedMediaType = "UNSUPPORTED_MEDIA_TYPE",
        KeyReused = "IDEMPOTENCY_KEY_REUSED",
        RateLimit = "RATE_LIMIT_EXCEEDED",
        Unavailable = "SERVICE_UNAVAILABLE",
        Internal = "INTERNAL_ERROR",
    }
}

/// Why a request, or one item of a bulk request, failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct CodedError {
    // Documented as a string, so that generated clients accept codes that are added later.
    /// The class of the error.
    #[schemars(with = "String", example = &"VALIDATION_ERROR")]
    pub error: ErrorCode,
    pub message: String,
    /// The same as `message`.
    pub detail: String,
    pub details: ErrorDetails,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "UnknownOutcome")]
    pub outcome: Option<UnknownOutcome>,
    /// What the server ignored in the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Empty unless one field caused the error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ErrorDetails {
    /// The path of the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub field: Option<String>,
    /// What is wrong with it, and what was expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub issue: Option<String>,
    /// All mistakes, if a workflow document or its input was rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<Finding>,
}

/// An error or a warning about one place in a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The path of the field.
    pub field: String,
    /// The id of the step that the field belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub step: Option<String>,
    /// What is wrong. It names field and step too.
    pub message: String,
    /// The line in the text, from 1. Null if the text was not part of the request.
    pub line: Option<u32>,
    /// The character in the line, from 1.
    pub column: Option<u32>,
}

/// All mistakes in a request. As the cause of an [`error::Error`], they become [`ErrorDetails::errors`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistakes(pub Vec<Finding>);

impl fmt::Display for Mistakes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let messages: Vec<&str> = self.0.iter().map(|finding| finding.message.as_str()).collect();
        formatter.write_str(&messages.join("; "))
    }
}

impl std::error::Error for Mistakes {}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Error")]
pub struct CodedErrorBody {
    #[serde(flatten)]
    pub error: CodedError,
    /// Finds the request in the service's log.
    pub request_id: Option<String>,
    pub timestamp: Timestamp,
    /// The same as the header `Retry-After`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub retry_after_seconds: Option<u64>,
}
