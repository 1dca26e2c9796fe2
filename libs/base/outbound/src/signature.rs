//! Signatures of webhooks, as Standard Webhooks prescribe
//! (<https://github.com/standard-webhooks/standard-webhooks/blob/main/spec/standard-webhooks.md>).

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ring::hmac;

/// The header with the id of a message. A repetition has the same id.
pub const ID: &str = "webhook-id";
/// The header with the time of sending, Unix seconds.
pub const TIMESTAMP: &str = "webhook-timestamp";
/// The header with the signatures, separated by spaces.
pub const SIGNATURE: &str = "webhook-signature";
/// The prefix of a secret.
pub const SECRET_PREFIX: &str = "whsec_";
/// The only version of signatures with a shared secret.
const VERSION: &str = "v1,";

/// The value of [`SIGNATURE`]: one signature for each secret.
#[must_use]
pub fn sign(secrets: &[String], id: &str, timestamp: &str, body: &str) -> String {
    let signature = |secret: &String| {
        let tag = hmac::sign(&key(secret)?, signed(id, timestamp, body).as_bytes());
        Some(format!("{VERSION}{}", BASE64_STANDARD.encode(tag)))
    };
    secrets.iter().filter_map(signature).collect::<Vec<_>>().join(" ")
}

/// Whether one of the signatures was made with this secret.
#[must_use]
pub fn is_signed(secret: &str, id: &str, timestamp: &str, body: &str, signatures: &str) -> bool {
    let Some(key) = key(secret) else { return false };
    signatures.split(' ').any(|signature| {
        let tag = signature.strip_prefix(VERSION).and_then(|tag| BASE64_STANDARD.decode(tag).ok());
        tag.is_some_and(|tag| hmac::verify(&key, signed(id, timestamp, body).as_bytes(), &tag).is_ok())
    })
}

/// Decodes the key from a base64 secret. Empty or invalid text gives `None`, because a fallback key could be guessed.
fn key(secret: &str) -> Option<hmac::Key> {
    let text = secret.strip_prefix(SECRET_PREFIX).unwrap_or(secret);
    let bytes = BASE64_STANDARD.decode(text).ok().filter(|bytes| !bytes.is_empty())?;
    Some(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}

fn signed(id: &str, timestamp: &str, body: &str) -> String {
    format!("{id}.{timestamp}.{body}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the specification's reference implementations.
    #[test]
    fn signatures_are_those_of_the_standard() {
        let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let (id, body) = ("msg_p5jXN8AQM9LWM0D4loKWxJek", r#"{"test": 2432232314}"#);
        let expected = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";
        assert_eq!(sign(&[secret.to_owned()], id, "1614265330", body), expected);
        let several = format!("v1,AAAA {expected}");
        assert!(is_signed(secret, id, "1614265330", body, &several));
        assert!(!is_signed(secret, id, "1614265331", body, &several));
        assert!(!is_signed("whsec_AAAA", id, "1614265330", body, &several));
        let with_empty_key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, b""), signed(id, "0", body).as_bytes());
        let forged = format!("v1,{}", BASE64_STANDARD.encode(with_empty_key));
        assert!(!is_signed("my-secret", id, "0", body, &forged) && !is_signed("", id, "0", body, &forged));
    }
}
