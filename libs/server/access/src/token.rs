//! The form of our own credentials: `dd_ID_SECRET`.
//!
//! SECRET has 64 hexadecimal digits, and 8 more with the CRC-32 of everything before them. So scanners can recognise a leaked key, and
//! we can tell a mistyped one from a revoked one.

use ring::digest::{SHA256, digest};
use service::secrets::KEY_PREFIX;
use subtle::ConstantTimeEq as _;

const SECRET_BYTES: usize = 32;
const CHECKSUM_DIGITS: usize = 8;

/// How the ids of derived keys begin. The ids of stored keys are hexadecimal digits.
pub(crate) const DERIVED: &str = "derived.";
/// How the ids of sessions begin.
pub(crate) const SESSION: &str = "session.";
/// How the ids of log-in links begin.
pub(crate) const LINK: &str = "link.";

/// A token with a random secret.
pub(crate) fn generate(id: &str) -> String {
    compose(id, &rand::random())
}

pub(crate) fn compose(id: &str, secret: &[u8; SECRET_BYTES]) -> String {
    let text = [KEY_PREFIX, id, "_", &base16ct::lower::encode_string(secret)].concat();
    let checksum = checksum(&text);
    text + &checksum
}

/// The id of a token; `None` if its form or checksum is wrong.
pub(crate) fn id_of(token: &str) -> Option<&str> {
    let (text, given) = token.split_at_checked(token.len().checked_sub(CHECKSUM_DIGITS)?)?;
    let (id, secret) = text.strip_prefix(KEY_PREFIX)?.rsplit_once('_')?;
    (secret.len() == 2 * SECRET_BYTES && given == checksum(text)).then_some(id)
}

fn checksum(text: &str) -> String {
    base16ct::lower::encode_string(&crc32fast::hash(text.as_bytes()).to_be_bytes())
}

/// 64 random bits.
pub(crate) fn new_id() -> String {
    base16ct::lower::encode_string(&rand::random::<[u8; 8]>())
}

/// The stored hash of a token. A slow hash would add nothing, because 256 random bits cannot be guessed.
pub(crate) fn sha256(token: &str) -> String {
    base16ct::lower::encode_string(digest(&SHA256, token.as_bytes()).as_ref())
}

/// Compares in a time that does not reveal where the texts differ.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    let ((words, rest), (other_words, other_rest)) = (one.as_bytes().as_chunks(), other.as_bytes().as_chunks());
    // Each `ct_eq` costs a function call, so compare eight bytes at a time.
    let words = words.iter().zip(other_words).map(|(a, b)| u64::from_ne_bytes(*a).ct_eq(&u64::from_ne_bytes(*b)));
    one.len() == other.len() && words.fold(rest.ct_eq(other_rest), |all, word| all & word).into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert_eq, proptest};
    use service::secrets::hide_passwords;

    use super::{generate, id_of, is_same};

    #[test]
    fn texts_differ_in_any_byte_and_in_length() {
        let text = "a".repeat(20);
        assert!(is_same(&text, &text));
        for at in 0..text.len() {
            assert!(!is_same(&text, &text[..at]) && !is_same(&text, &format!("{}b{}", &text[..at], &text[at + 1..])));
        }
    }

    proptest! {
        #[test]
        fn any_changed_character_is_noticed(id in "[a-z0-9._-]{1,30}", place in 0_usize..200, other: char) {
            let token = generate(&id);
            prop_assert_eq!(id_of(&token), Some(id.as_str()));
            let (mut changed, place) = (token.clone(), place % token.len());
            changed.replace_range(place..=place, &other.to_string());
            prop_assert_eq!(id_of(&changed).is_some(), changed == token);
            prop_assert_eq!(id_of(&token[..place]), None);
        }
    }

    #[test]
    fn logs_hide_tokens() {
        let line = format!("é http://{0}@host/{0} dd_short", generate("1f"));
        assert_eq!(hide_passwords(&line), "é http://***@host/*** dd_short");
    }
}
