//! Recognises the records with which Consul's API implements locks. A full node treats them like locks, and not like other new keys.

/// The store's key for a Consul key is this prefix and its name.
pub const KEY_PREFIX: &str = "consul:kv/";
/// The store's key for a session is this prefix and its id.
pub const SESSION_PREFIX: &str = "consul:session/";
/// The longest such record. A session, or a lock's description of its holder, has less than a kilobyte as a rule.
const MAX_LOCK_RECORD_BYTES: usize = 8_192;

/// Whether this value, in JSON, is a session or a key that a session holds. A client's own value is in Base64, so it cannot look like
/// either.
#[must_use]
pub fn is_lock_record(key: &str, json: &str) -> bool {
    let is_session = |id| json.strip_prefix(r#"{"id":""#).is_some_and(|rest| rest.split('"').next() == Some(id));
    json.len() <= MAX_LOCK_RECORD_BYTES
        && (key.strip_prefix(SESSION_PREFIX).is_some_and(is_session)
            || key.starts_with(KEY_PREFIX) && json.contains(r#""holder":{"session":"#))
}
