//! The token of a lock.

use std::fmt;
use std::ops::Deref;

use schemars::JsonSchema;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use crate::rules::MAX_OWNER_BYTES;

/// Proves who holds a lock. `Debug` and errors hide it, so that whatever is logged cannot free somebody's lock.
#[derive(Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline, description = "", extend("maxLength" = MAX_OWNER_BYTES))]
pub struct Token(String);

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

impl Deref for Token {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl From<String> for Token {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl From<&str> for Token {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl<'de> Deserialize<'de> for Token {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Serde's own error would repeat what it found.
        let text = String::deserialize(deserializer).map_err(|_| D::Error::custom("a text is expected"))?;
        Ok(Self(text))
    }
}

#[cfg(test)]
mod tests {
    use crate::{BatchOp, LockAnswer, RenewQuery};

    #[test]
    fn a_token_is_sent_and_not_shown() {
        let renew: RenewQuery = serde_json::from_str(r#"{"token":"s3cret"}"#).unwrap();
        assert_eq!(&*renew.token, "s3cret");
        assert_eq!(serde_json::to_string(&renew).unwrap(), r#"{"token":"s3cret"}"#);
        let unlock: BatchOp = serde_json::from_str(r#"{"op":"unlock","key":"k","token":"s3cret"}"#).unwrap();
        let answer = LockAnswer { token: Some("s3cret".into()), ..LockAnswer::default() };
        let mistaken = serde_json::from_str::<BatchOp>(r#"{"op":"unlock","key":"k","token":53}"#).unwrap_err();
        for shown in [format!("{renew:?}"), format!("{unlock:?}"), format!("{answer:?}"), mistaken.to_string()] {
            assert!(shown.contains("oken") && !shown.contains("s3cret") && !shown.contains("53"), "{shown}");
        }
    }
}
