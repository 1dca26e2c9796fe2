//! Chains: a workflow or a webhook causes a request to one of our own services, which causes the next one.
//!
//! Every call of a step and every webhook carries its [`Chain`] in the header [`HEADER`], and a service that stores work for such
//! a request stores the chain with it. So a loop is recognised whichever way it takes. This module bounds a chain's length. The
//! workflow service also bounds its size, by counting the workflows with the same [`Chain::origin`].

use std::fmt;
use std::str::FromStr;

use error::{Error, Result};
use http::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

use crate::checks::hash_of;

/// The header that carries a chain: `WEBHOOKS`, or `WEBHOOKS.ORIGIN.LAST.DEFINITION.DEFINITION…` once it has a workflow.
pub const HEADER: HeaderName = HeaderName::from_static("dronedispatch-chain");
/// Most workflows that start one another in a row.
pub const WORKFLOWS_MAX: usize = 20;
/// Most webhooks that cause one another without a workflow in between. Nothing counts their branches, so it is small.
pub const WEBHOOKS_MAX: u8 = 3;
/// Longest chain as text, in bytes.
pub(crate) const TEXT_MAX_BYTES: usize = 256;
/// Longest id of a workflow, in bytes: a UUID.
const ID_MAX_BYTES: usize = 36;
/// Hexadecimal digits of the hash that stands for a definition. Receivers of the header do not learn its name.
const DEFINITION_DIGITS: usize = 8;

/// What led to a request. The default is the empty chain, of a request that none of our services caused.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Chain {
    /// Webhooks since the last workflow.
    webhooks: u8,
    /// The id of the first workflow; empty if there is none.
    origin: String,
    /// The id of the last workflow; empty if there is none.
    last: String,
    /// A hash of each workflow's definition, oldest first.
    definitions: Vec<String>,
}

/// A chain has reached a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChainTooLong {
    /// See [`WORKFLOWS_MAX`].
    #[error("the chain is too long: {WORKFLOWS_MAX} workflows have started one another in a row, which is the limit")]
    Workflows,
    /// See [`WEBHOOKS_MAX`].
    #[error(
        "the chain is too long: {WEBHOOKS_MAX} webhooks in a row have led back to DroneDispatch, which is the limit"
    )]
    Webhooks,
}

/// A text is not a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected the unchanged value from a webhook or from a workflow's call")]
pub struct InvalidChain;

impl Chain {
    /// The chain of a request; empty without the header.
    ///
    /// # Errors
    /// [`Error::invalid`]
    pub fn from_headers(headers: &HeaderMap) -> Result<Self> {
        let Some(value) = headers.get(HEADER) else {
            return Ok(Self::default());
        };
        let text = String::from_utf8_lossy(&value.as_bytes()[..value.len().min(TEXT_MAX_BYTES + 1)]);
        text.parse().map_err(|error| Error::invalid("DroneDispatch-Chain", format!("{text:?}; {error}")))
    }

    /// Sets the header of an outgoing request, replacing any value that it has.
    pub fn insert_into(&self, headers: &mut HeaderMap) {
        // A chain is ASCII.
        if let Ok(value) = HeaderValue::try_from(self.to_string()) {
            headers.insert(HEADER, value);
        }
    }

    /// The chain to send with a webhook that this chain has caused.
    ///
    /// # Errors
    /// The webhook must not be sent.
    pub fn through_webhook(&self) -> Result<Self, ChainTooLong> {
        if self.webhooks >= WEBHOOKS_MAX {
            return Err(ChainTooLong::Webhooks);
        }
        Ok(Self { webhooks: self.webhooks + 1, ..self.clone() })
    }

    /// The chain of a workflow that this chain starts. `id` is the workflow's UUID, and `definition` the id of its document.
    ///
    /// # Errors
    /// The workflow must not run.
    pub fn through_workflow(&self, id: &str, definition: &str) -> Result<Self, ChainTooLong> {
        if self.depth() >= WORKFLOWS_MAX {
            return Err(ChainTooLong::Workflows);
        }
        let mut definitions = self.definitions.clone();
        definitions.push(short_hash(definition));
        Ok(Self { webhooks: 0, origin: self.origin().unwrap_or(id).to_owned(), last: id.to_owned(), definitions })
    }

    /// The id of the last workflow, if it has this definition.
    #[must_use]
    pub fn last_of(&self, definition: &str) -> Option<&str> {
        let is_same = *self.definitions.last()? == short_hash(definition);
        is_same.then_some(self.last.as_str())
    }

    /// The chain of the workflow `id`, which takes the place of the last one. It is no longer than this chain.
    #[must_use]
    pub fn replacing_last(&self, id: &str) -> Self {
        Self { webhooks: 0, last: id.to_owned(), ..self.clone() }
    }

    /// The id of the first workflow.
    #[must_use]
    pub fn origin(&self) -> Option<&str> {
        Some(self.origin.as_str()).filter(|origin| !origin.is_empty())
    }

    /// The number of workflows.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.definitions.len()
    }

    /// Whether a definition occurs twice.
    #[must_use]
    pub fn has_loop(&self) -> bool {
        (1..self.depth()).any(|at| self.definitions[..at].contains(&self.definitions[at]))
    }

    /// Whether none of our services caused the request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.webhooks == 0 && self.definitions.is_empty()
    }
}

fn short_hash(definition: &str) -> String {
    hash_of(&definition)[..DEFINITION_DIGITS].to_owned()
}

impl fmt::Display for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.webhooks)?;
        if self.definitions.is_empty() {
            return Ok(());
        }
        let mut parts = [&self.origin, &self.last].into_iter().chain(&self.definitions);
        parts.try_for_each(|part| write!(f, ".{part}"))
    }
}

impl FromStr for Chain {
    type Err = InvalidChain;

    fn from_str(text: &str) -> Result<Self, InvalidChain> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-');
        if text.len() > TEXT_MAX_BYTES || !text.bytes().all(is_plain) {
            return Err(InvalidChain);
        }
        let mut parts = text.split('.');
        let webhooks = parts.next().and_then(|count| count.parse().ok()).ok_or(InvalidChain)?;
        let (origin, last) = (parts.next(), parts.next().unwrap_or_default());
        let definitions: Vec<String> = parts.map(str::to_owned).collect();
        let is_complete = origin.is_none_or(|origin| {
            [origin, last].iter().all(|id| (1..=ID_MAX_BYTES).contains(&id.len()))
                && (1..=WORKFLOWS_MAX).contains(&definitions.len())
                && definitions.iter().all(|hash| hash.len() == DEFINITION_DIGITS)
        });
        if !is_complete {
            return Err(InvalidChain);
        }
        Ok(Self { webhooks, origin: origin.unwrap_or_default().to_owned(), last: last.to_owned(), definitions })
    }
}

impl TryFrom<String> for Chain {
    type Error = InvalidChain;

    fn try_from(text: String) -> Result<Self, InvalidChain> {
        text.parse()
    }
}

impl From<Chain> for String {
    fn from(chain: Chain) -> Self {
        chain.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "01a1fcdb-cf0a-747f-8ff7-325d53dafb5d";
    const LATER_ID: &str = "01a1fcdb-cf0a-747f-8ff7-325d53dafb5e";

    fn sent(chain: &Chain) -> Chain {
        let mut headers = HeaderMap::new();
        chain.insert_into(&mut headers);
        Chain::from_headers(&headers).unwrap()
    }

    #[test]
    fn the_longest_chain_fits_its_header_and_cannot_grow() {
        let mut chain = Chain::from_headers(&HeaderMap::new()).unwrap();
        assert!(chain.is_empty() && sent(&chain).is_empty());
        for number in 0..WORKFLOWS_MAX {
            let id = if number == 0 { ID } else { LATER_ID };
            chain = chain.through_workflow(id, &format!("step-{number}")).unwrap();
            for _ in 0..WEBHOOKS_MAX {
                chain = chain.through_webhook().unwrap();
            }
            assert_eq!(sent(&chain), chain);
            assert_eq!(chain.through_webhook(), Err(ChainTooLong::Webhooks));
        }
        assert_eq!((chain.origin(), chain.has_loop()), (Some(ID), false));
        assert_eq!(chain.through_workflow(ID, "one-more"), Err(ChainTooLong::Workflows));
    }

    #[test]
    fn a_definition_that_returns_is_a_loop() {
        let through = |names: &[&str]| {
            let next = |chain: Chain, name: &&str| chain.through_workflow(ID, name).unwrap();
            names.iter().fold(Chain::default(), next)
        };
        assert!(!through(&["a", "b", "c"]).has_loop());
        assert!(through(&["a", "a"]).has_loop() && through(&["a", "b", "a", "c"]).has_loop());
    }

    #[test]
    fn a_damaged_header_is_rejected_by_name() {
        let too_deep = format!("0.x.y{}", ".0a1b2c3d".repeat(WORKFLOWS_MAX + 1));
        for text in ["", "x", "-1", "256", "1.", "1.x", "1..y.0a1b2c3d", "1.x.y.0a", "1 ", &too_deep] {
            let headers = HeaderMap::from_iter([(HEADER, HeaderValue::from_str(text).unwrap())]);
            let error = Chain::from_headers(&headers).unwrap_err().to_string();
            assert!(error.starts_with("DroneDispatch-Chain: "), "{text:?}: {error}");
        }
    }
}
