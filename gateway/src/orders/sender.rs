//! The sender of an order: its principal, and what our own services say about the order in headers.

use http::{HeaderMap, HeaderName, HeaderValue};
use service::auth::Principal;
use service::http::{ApiError, Warnings};

/// The header with which a workflow names its chain. The order's events carry it on, so that a workflow whose order
/// triggers the same workflow again comes to an end.
pub(crate) const CHAIN_HEADER: HeaderName = HeaderName::from_static("dronedispatch-chain");
/// Longest value of the header.
const CHAIN_MAX_BYTES: usize = 256;
/// The header with which `ordergen` ends a wave: the seconds until its next order.
const PAUSE_HEADER: HeaderName = HeaderName::from_static("dronedispatch-pause");
/// The prefix of the ids of our own services' API keys. A workflow orders with such a key, in the role of a customer.
const DERIVED_KEY_ID: &str = "derived.";

/// The sender of an order.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) principal: Principal,
    /// It is a generator, whose orders are made up.
    pub(crate) is_generator: bool,
    pub(crate) chain: Option<String>,
    pub(crate) pause_sec: Option<u32>,
}

impl Sender {
    /// # Errors
    /// 422 naming the header.
    pub(crate) fn new(
        principal: Principal,
        is_generator: bool,
        headers: &HeaderMap,
        warnings: &Warnings,
    ) -> Result<Self, ApiError> {
        // A customer must not be able to use up a chain of the staff's workflows, or to put a note on their dashboard.
        let is_trusted = !principal.is_customer() || principal.id.starts_with(DERIVED_KEY_ID);
        let trusted = |name: &HeaderName| {
            let value = headers.get(name)?;
            if !is_trusted {
                warnings.add(format!("the header {name} is ignored; customers cannot set it"));
            }
            is_trusted.then_some(value)
        };
        Ok(Self {
            chain: trusted(&CHAIN_HEADER).map(parse_chain).transpose()?,
            pause_sec: trusted(&PAUSE_HEADER).map(parse_pause).transpose()?,
            principal,
            is_generator,
        })
    }
}

fn parse_chain(value: &HeaderValue) -> Result<String, ApiError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-".contains(&byte);
    let is_chain = |text: &&str| (1..=CHAIN_MAX_BYTES).contains(&text.len()) && text.bytes().all(is_allowed);
    value.to_str().ok().filter(is_chain).map(str::to_owned).ok_or_else(|| {
        let expected = format!("1 to {CHAIN_MAX_BYTES} letters, digits, dots and dashes, as a workflow sent them");
        invalid(&CHAIN_HEADER, value, &expected)
    })
}

fn parse_pause(value: &HeaderValue) -> Result<u32, ApiError> {
    let seconds = value.to_str().ok().and_then(|text| text.parse().ok());
    seconds.ok_or_else(|| invalid(&PAUSE_HEADER, value, &format!("whole seconds from 0 to {}", u32::MAX)))
}

fn invalid(name: &HeaderName, value: &HeaderValue, expected: &str) -> ApiError {
    ApiError::invalid(format!("{name}: got {value:?}; expected {expected}")).with_field(name.as_str())
}
