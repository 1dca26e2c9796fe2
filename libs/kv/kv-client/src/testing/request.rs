//! How the fake server parses a request's path and query.

use axum::extract::Query;
use axum::http::{Method, Uri};
use kv_api::decode_key;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::state::Call;
use super::store::{Reply, invalid};

pub(super) fn route(method: &Method, path: &str) -> Result<(Call, String), Reply> {
    let key = |raw: &str| decode_key(raw).map(std::borrow::Cow::into_owned).map_err(|error| invalid(&error));
    let plain = |call| Ok((call, String::new()));
    match (method.as_str(), path) {
        ("GET", "/health") => plain(Call::Health),
        ("GET", "/kv") => plain(Call::Scan),
        ("GET", "/watch") => plain(Call::Watch),
        ("GET", "/cluster") => plain(Call::Cluster),
        ("POST", "/kv/cas") => plain(Call::Cas),
        ("POST", "/kv/batch") => plain(Call::Batch),
        ("POST", "/kv/incr") => plain(Call::Incr),
        ("GET", "/count") => plain(Call::Count),
        ("DELETE", "/kv") => plain(Call::DeletePrefix),
        ("GET", "/locks") => plain(Call::Locks),
        ("GET", "/locks/watch") => plain(Call::WatchLocks),
        (method, path) => {
            for (on, prefix, call) in [
                ("GET", "/kv/", Call::Get),
                ("PUT", "/kv/", Call::Put),
                ("DELETE", "/kv/", Call::Delete),
                ("GET", "/lock/", Call::LockStatus),
                ("POST", "/lock/acquire/", Call::Acquire),
                ("POST", "/lock/renew/", Call::Renew),
                ("POST", "/lock/release/", Call::Release),
            ] {
                if let Some(raw) = path.strip_prefix(prefix)
                    && method == on
                {
                    return Ok((call, key(raw)?));
                }
            }
            Err((404, json!({"detail": "Not Found"})))
        }
    }
}

pub(super) fn query<Q: DeserializeOwned>(uri: &Uri) -> Result<Q, Reply> {
    Query::try_from_uri(uri).map(|Query(query)| query).map_err(|error| invalid(&error))
}
