//! Versions as entity tags: `ETag`, `If-Match` and `If-None-Match` (RFC 9110, §13.1).

use axum::http::header::ETAG;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use kv_api::{PreconditionFailure, Version};
use register::Ballot;
use register::command::VersionSet;
use service::http::{ApiError, Warnings};

pub(crate) const MATCH: &str = "If-Match";
pub(crate) const NONE_MATCH: &str = "If-None-Match";

/// The error for a delete with two conditions, whose failures would have different statuses.
pub const VERSION_AND_PRECONDITION: &str = "version: give it or If-Match and If-None-Match, not both";

/// Maximum characters of a header that an error quotes.
const SHOWN_CHARS: usize = 100;

/// The `ETag` of a version.
#[must_use]
pub fn etag(version: &Version) -> Option<HeaderValue> {
    HeaderValue::try_from(["\"", &version.0, "\""].concat()).ok()
}

/// The 412 for a key that has the `current` version, or is absent.
#[must_use]
pub fn precondition_failed(current: Option<Ballot>) -> ApiError {
    let version = current.map(Version::from);
    let state = match &version {
        Some(version) => format!("has the version {}", version.0),
        None => "is absent".to_owned(),
    };
    let detail = format!("{MATCH} or {NONE_MATCH} does not hold: the key {state}; nothing was changed");
    let mut error = ApiError::new(StatusCode::PRECONDITION_FAILED, detail);
    if let Some(etag) = version.as_ref().and_then(etag) {
        error = error.with_header(ETAG, etag);
    }
    error.with_fields(&PreconditionFailure { ok: false, version })
}

/// `If-Match` compares strongly, so a weak tag matches nothing.
pub(crate) fn if_match(headers: &HeaderMap, warnings: &Warnings) -> Result<VersionSet, ApiError> {
    versions(headers, MATCH, |tag| {
        if tag.is_weak {
            warnings.add(format!("{MATCH}: a weak tag never matches; send the version without W/"));
        }
        !tag.is_weak
    })
}

/// `If-None-Match` compares weakly.
pub(crate) fn if_none_match(headers: &HeaderMap) -> Result<VersionSet, ApiError> {
    versions(headers, NONE_MATCH, |_| true)
}

/// The versions in all lines of a header.
fn versions(headers: &HeaderMap, name: &str, counts: impl Fn(&Tag) -> bool) -> Result<VersionSet, ApiError> {
    let lines = headers.get_all(name).iter();
    let lines: Vec<_> = lines.map(|line| String::from_utf8_lossy(line.as_bytes())).collect();
    let list = lines.join(",");
    if lines.iter().all(|line| line.trim() == "*") {
        return Ok(VersionSet::Any);
    }
    let tags = parse_tags(&list).ok_or_else(|| {
        let shown: String = list.chars().take(SHOWN_CHARS).collect();
        let detail = format!("{name}: got {shown:?}; expected * without quotes, or a list of versions in quotes");
        ApiError::malformed(detail).with("field", name)
    })?;
    let listed = tags.into_iter().filter(counts).filter_map(|tag| tag.version);
    Ok(VersionSet::Listed(listed.collect()))
}

struct Tag {
    /// `None` for a tag that this store never sends.
    version: Option<Ballot>,
    is_weak: bool,
}

/// `None` unless the list is well-formed and has a tag. A version may lack its quotes, as it does in response bodies.
fn parse_tags(mut list: &str) -> Option<Vec<Tag>> {
    const SEPARATORS: [char; 3] = [',', ' ', '\t'];
    let mut tags = Vec::new();
    loop {
        list = list.trim_start_matches(SEPARATORS);
        if list.is_empty() {
            return (!tags.is_empty()).then_some(tags);
        }
        let weak = list.strip_prefix("W/");
        let tag = weak.unwrap_or(list);
        let version = if let Some(quoted) = tag.strip_prefix('"') {
            // As a tag, a quoted star would match nothing, and `If-None-Match` would always hold.
            let (text, rest) = quoted.split_once('"').filter(|(text, _)| *text != "*")?;
            list = rest;
            text.parse().ok()
        } else {
            let (text, rest) = tag.split_once(SEPARATORS).unwrap_or((tag, ""));
            list = rest;
            Some(text.parse().ok()?)
        };
        tags.push(Tag { version, is_weak: weak.is_some() });
    }
}
