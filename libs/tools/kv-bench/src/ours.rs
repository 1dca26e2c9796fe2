//! The client for our KV: HTTP/1.1 on one keep-alive connection. It is written by hand so that it takes little CPU time from the servers.

use std::fmt::Write as _;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::client::{Client, Connect, OpError, Swap, clip, number_in};
use crate::wire::Wire;
use crate::work::KEY_PREFIX;

/// Most header lines in an answer.
const MAX_HEADERS: usize = 32;
/// Largest body of an answer, in bytes. The largest page is far smaller.
const MAX_BODY_BYTES: usize = 16 << 20;

/// A kvfront.
#[derive(Debug, Clone)]
pub(crate) struct Ours {
    /// `host:port`.
    pub(crate) authority: String,
    /// The header with the API key, with its line end; empty without one.
    key_header: String,
}

impl Ours {
    pub(crate) fn new(authority: String, key: Option<&str>) -> Self {
        let key_header = key.map(|key| format!("authorization: Bearer {}\r\n", key.trim())).unwrap_or_default();
        Self { authority, key_header }
    }

    /// Creates a stored API key, as an application would have, and returns the same kvfront with that key. The current key must be an
    /// administrator's.
    pub(crate) async fn with_stored_key(&self) -> anyhow::Result<Self> {
        let new = serde_json::json!({"name": "bench", "roles": ["kv:bench-"]}).to_string();
        let made = self.connect(0).await?.call("POST", "/keys", &new).await?;
        let made: serde_json::Value = serde_json::from_slice(&made)?;
        Ok(Self::new(self.authority.clone(), made["key"].as_str()))
    }

    /// The kvfront at `http://host:port`.
    pub(crate) fn at(url: &str, key: Option<&str>) -> anyhow::Result<Self> {
        match url.strip_prefix("http://").map(|rest| rest.trim_end_matches('/')) {
            Some(authority) if authority.contains(':') && !authority.contains('/') => {
                Ok(Self::new(authority.to_owned(), key))
            }
            _ => anyhow::bail!("--url {url}: http://host:port is expected"),
        }
    }

    /// Whether it reports that it is ready.
    pub(crate) async fn is_ready(&self) -> Result<(), OpError> {
        let mut client = self.connect(0).await?;
        client.call("GET", "/ready", "").await.map(drop)
    }
}

impl Connect for Ours {
    type Client = OursClient;

    async fn connect(&self, _client: usize) -> Result<OursClient, OpError> {
        Ok(OursClient {
            wire: Wire::connect(&self.authority).await?,
            authority: self.authority.clone(),
            request: String::new(),
            key_header: self.key_header.clone(),
        })
    }
}

/// A connection to a kvfront.
#[derive(Debug)]
pub(crate) struct OursClient {
    wire: Wire,
    key_header: String,
    authority: String,
    /// The current request. The buffer is reused.
    request: String,
}

#[derive(Deserialize)]
struct ReadAnswer<'a> {
    key: &'a str,
    #[serde(borrow)]
    value: &'a RawValue,
    version: &'a str,
}

#[derive(Deserialize)]
struct WriteAnswer<'a> {
    ok: bool,
    version: Option<&'a str>,
    #[serde(borrow)]
    current: Option<&'a RawValue>,
    token: Option<&'a str>,
}

#[derive(Deserialize)]
struct ListAnswer<'a> {
    #[serde(borrow)]
    items: Vec<ReadAnswer<'a>>,
}

#[derive(Deserialize)]
struct BatchAnswer {
    results: Vec<BatchResult>,
}

#[derive(Deserialize)]
struct BatchResult {
    status: u16,
    ok: Option<bool>,
    detail: Option<String>,
}

impl OursClient {
    /// Sends a request and returns the body of its answer, which must be a 200 or 201.
    async fn call(&mut self, method: &str, path: &str, body: &str) -> Result<Bytes, OpError> {
        self.request.clear();
        // Writing to a String cannot fail.
        let _ = write!(
            self.request,
            "{method} {path} HTTP/1.1\r\nhost: {}\r\n{}content-length: {}\r\n\r\n{body}",
            self.authority,
            self.key_header,
            body.len()
        );
        self.wire.send(self.request.as_bytes()).await?;
        let (status, length) = self.head().await?;
        let answer = self.wire.take(length).await?;
        if matches!(status, 200 | 201) {
            return Ok(answer);
        }
        Err(OpError::Refused(clip(&format!("{status} {}", String::from_utf8_lossy(&answer)))))
    }

    /// Reads the head of an answer. Returns the status and the length of the body.
    async fn head(&mut self) -> Result<(u16, usize), OpError> {
        loop {
            if let Some((status, length, head)) = parse_head(&self.wire.buffer)? {
                let _ = self.wire.take(head).await?;
                return Ok((status, length));
            }
            self.wire.fill().await?;
        }
    }

    /// Makes a change that must succeed.
    async fn change(&mut self, method: &str, path: &str, body: &str) -> Result<(), OpError> {
        let answer = self.call(method, path, body).await?;
        match parse::<WriteAnswer<'_>>(&answer)?.ok {
            true => Ok(()),
            false => Err(unexpected(&answer)),
        }
    }
}

/// The status, the length of the body, and the length of the head. `None` while the head is incomplete.
fn parse_head(bytes: &[u8]) -> Result<Option<(u16, usize, usize)>, OpError> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut answer = httparse::Response::new(&mut headers);
    let head = match answer.parse(bytes).map_err(OpError::wrong)? {
        httparse::Status::Partial => return Ok(None),
        httparse::Status::Complete(head) => head,
    };
    let length = answer
        .headers
        .iter()
        .find(|header| header.name.eq_ignore_ascii_case("content-length"))
        .and_then(|header| std::str::from_utf8(header.value).ok()?.parse().ok())
        .filter(|length| *length <= MAX_BODY_BYTES);
    match (answer.code, length) {
        (Some(status), Some(length)) => Ok(Some((status, length, head))),
        _ => Err(OpError::wrong("a response without a usable Content-Length")),
    }
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, OpError> {
    serde_json::from_slice(body).map_err(|error| OpError::wrong(format!("{error}: {}", String::from_utf8_lossy(body))))
}

fn unexpected(body: &[u8]) -> OpError {
    OpError::wrong(String::from_utf8_lossy(body))
}

impl Client for OursClient {
    type Version = String;

    async fn get(&mut self, key: &str) -> Result<(), OpError> {
        self.current(key).await.map(drop)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result<(), OpError> {
        let body = format!("{{\"value\":{value}}}");
        self.change("PUT", &format!("/kv/{key}"), &body).await
    }

    async fn create(&mut self, key: &str, value: &str) -> Result<(), OpError> {
        let body = format!("{{\"key\":\"{key}\",\"version\":null,\"new\":{value}}}");
        self.change("POST", "/kv/cas", &body).await
    }

    async fn current(&mut self, key: &str) -> Result<(u64, String), OpError> {
        let answer = self.call("GET", &format!("/kv/{key}"), "").await?;
        let found: ReadAnswer<'_> = parse(&answer)?;
        if found.key != key {
            return Err(unexpected(&answer));
        }
        Ok((number_in(found.value.get().as_bytes())?, found.version.to_owned()))
    }

    async fn swap(&mut self, key: &str, version: &String, value: &str) -> Result<Swap<String>, OpError> {
        let body = format!("{{\"key\":\"{key}\",\"version\":\"{version}\",\"new\":{value}}}");
        let answer = self.call("POST", "/kv/cas", &body).await?;
        let changed: WriteAnswer<'_> = parse(&answer)?;
        match (changed.ok, changed.version, changed.current) {
            (true, Some(version), _) => Ok(Swap::Won(version.to_owned())),
            (false, Some(version), Some(current)) => {
                Ok(Swap::Lost(number_in(current.get().as_bytes())?, version.to_owned()))
            }
            _ => Err(unexpected(&answer)),
        }
    }

    async fn put_all(&mut self, keys: &[String], value: &str) -> Result<(), OpError> {
        let mut body = String::with_capacity(keys.len() * (value.len() + 64));
        for key in keys {
            let opening = if body.is_empty() { "{\"ops\":[" } else { "," };
            let _ = write!(body, "{opening}{{\"op\":\"put\",\"key\":\"{key}\",\"value\":{value}}}");
        }
        body.push_str("]}");
        let answer = self.call("POST", "/kv/batch", &body).await?;
        let results = parse::<BatchAnswer>(&answer)?.results;
        if results.len() != keys.len() {
            return Err(unexpected(&answer));
        }
        match results.iter().find(|one| one.status != 200 || one.ok != Some(true)) {
            None => Ok(()),
            Some(BatchResult { status, detail, .. }) => {
                let detail = detail.as_deref().unwrap_or_default();
                Err(OpError::Refused(clip(&format!("in a batch: {status} {detail}"))))
            }
        }
    }

    async fn scan(&mut self, after: &str, limit: usize) -> Result<(), OpError> {
        let path = format!("/kv?prefix={KEY_PREFIX}&limit={limit}&after={after}");
        let answer = self.call("GET", &path, "").await?;
        let page: ListAnswer<'_> = parse(&answer)?;
        if page.items.len() != limit {
            return Err(OpError::wrong(format!("a page has {} keys; expected {limit}", page.items.len())));
        }
        page.items.iter().try_for_each(|item| number_in(item.value.get().as_bytes()).map(drop))
    }

    async fn lock_unlock(&mut self, key: &str) -> Result<(), OpError> {
        let answer = self.call("POST", &format!("/lock/acquire/{key}"), "").await?;
        let taken: WriteAnswer<'_> = parse(&answer)?;
        match (taken.ok, taken.token) {
            (true, Some(token)) => self.change("POST", &format!("/lock/release/{key}?token={token}"), "").await,
            _ => Err(unexpected(&answer)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_read_when_it_is_complete() {
        let head = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 12\r\n\r\n";
        assert_eq!(parse_head(head).unwrap(), Some((503, 12, head.len())));
        assert_eq!(parse_head(&head[..30]).unwrap(), None);
        assert!(parse_head(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").is_err());
        assert!(parse_head(b"nonsense\r\n\r\n").is_err());
    }

    #[test]
    fn urls_name_host_and_port() {
        assert_eq!(Ours::at("http://127.0.0.1:9000/", None).unwrap().authority, "127.0.0.1:9000");
        assert!(Ours::at("https://127.0.0.1:9000", None).is_err());
        assert!(Ours::at("127.0.0.1:9000", None).is_err());
    }
}
