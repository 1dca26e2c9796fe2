//! A request, from its URL to the head of its answer.

use std::fmt::Display;
use std::pin::Pin;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION, PROXY_AUTHORIZATION};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::capture_connection;
use percent_encoding::percent_decode_str;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use url::{Position, Url};

use crate::Client;
use crate::addressee::{FOR_HEADER, SERVICE_HEADER, wrong_peer};
use crate::connector::OpenedAt;
use crate::error::{ConnectFailure, Error, behind, with_causes};
use crate::response::Response;
use crate::watched::TlsRejection;

/// Longer timeouts are cut to this, so that a deadline can be computed for `Duration::MAX` too.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);
/// How long a connection is reused whose peer may be a wrong one. Closing it at once would cost a handshake for each rejection.
pub(crate) const DOUBTFUL_LIFETIME: Duration = Duration::from_secs(5);

/// A request that is being put together. Errors show when it is sent.
#[must_use]
pub struct Request<'a> {
    client: &'a Client,
    method: Method,
    url: Result<Url, Error>,
    headers: HeaderMap,
    body: Bytes,
    timeout: Duration,
}

impl Client {
    /// Begins a request.
    pub fn request(&self, method: Method, url: impl AsRef<str>) -> Request<'_> {
        let request = Request::new(self, method, url.as_ref());
        match self.addressees {
            Some(services) => request.header(FOR_HEADER, services),
            None => request,
        }
    }

    /// Begins a `GET`.
    pub fn get(&self, url: impl AsRef<str>) -> Request<'_> {
        self.request(Method::GET, url)
    }

    /// Begins a `POST`.
    pub fn post(&self, url: impl AsRef<str>) -> Request<'_> {
        self.request(Method::POST, url)
    }

    /// Whether the name should be resolved again, because the peer does not say who it is. Steady requests would otherwise keep a
    /// connection to a foreign program open for ever.
    fn has_doubted_long(&self, response: &http::Response<Incoming>) -> bool {
        let status = response.status();
        // An overloaded server needs no further handshakes.
        let is_busy = matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
        let is_old = |OpenedAt(at): &OpenedAt| at.elapsed() >= DOUBTFUL_LIFETIME;
        (self.is_checked || status.as_u16() >= 400 && !is_busy)
            && !response.headers().contains_key(SERVICE_HEADER)
            && response.extensions().get().is_some_and(is_old)
    }
}

impl<'a> Request<'a> {
    fn new(client: &'a Client, method: Method, url: &str) -> Self {
        let url = match &client.policy {
            Some(rules) => rules.target(url).map(|(url, _)| url),
            None => Url::parse(url).map_err(invalid),
        };
        let authorization = url.as_ref().ok().and_then(basic).or_else(|| client.authorization.clone());
        Self {
            client,
            method,
            url,
            headers: authorization.map(|value| (AUTHORIZATION, value)).into_iter().collect(),
            body: Bytes::new(),
            timeout: client.options.timeout,
        }
    }

    /// Sets a header.
    pub fn header(
        mut self,
        name: impl TryInto<HeaderName, Error: Display>,
        value: impl TryInto<HeaderValue, Error: Display>,
    ) -> Self {
        match (name.try_into().map_err(invalid), value.try_into().map_err(invalid)) {
            (Ok(name), Ok(value)) => drop(self.headers.insert(name, value)),
            (Err(error), _) | (_, Err(error)) => self.url = Err(error),
        }
        self
    }

    /// Sets several headers.
    pub fn headers(mut self, headers: HeaderMap) -> Self {
        self.headers.extend(headers);
        self
    }

    /// Sets the body.
    pub fn body(self, body: Bytes) -> Self {
        Self { body, ..self }
    }

    /// Sets a body of JSON.
    pub fn json(mut self, body: &impl Serialize) -> Self {
        match serde_json::to_vec(body) {
            Ok(body) => self.body = body.into(),
            Err(error) => self.url = Err(invalid(error)),
        }
        self.header(CONTENT_TYPE, "application/json")
    }

    /// Replaces the client's timeout.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sends it, and waits for the head of the answer. Any status is an answer.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn send(self) -> Pin<Box<dyn Future<Output = Result<Response, Error>> + Send + 'a>> {
        Box::pin(async move {
            let timeout = self.timeout.min(TIMEOUT_MAX);
            let deadline = Instant::now() + timeout;
            let silence = self.client.options.is_streaming.then_some(timeout);
            let shows_causes = self.client.policy.is_none();
            let answer = timeout_at(deadline, self.exchange()).await.map_err(|_| Error::Timeout)??;
            Ok(Response { answer, deadline, silence, shows_causes })
        })
    }

    async fn exchange(mut self) -> Result<http::Response<Incoming>, Error> {
        let (mut url, mut redirects) = (self.url?, 0);
        loop {
            let mut request = http::Request::new(Full::new(self.body.clone()));
            let without_user = format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterQuery]);
            *request.uri_mut() = without_user.try_into().map_err(invalid)?;
            *request.method_mut() = self.method.clone();
            *request.headers_mut() = self.headers.clone();
            if let Some(value) = &self.client.proxy_authorization {
                request.headers_mut().entry(PROXY_AUTHORIZATION).or_insert_with(|| value.clone());
            }
            let connection = capture_connection(&mut request);
            let answer = self.client.pool.request(request).await.map_err(|error| {
                let cause = with_causes(std::error::Error::source(&error).unwrap_or(&error));
                if let Some(own) = behind::<Error>(&error) {
                    own.clone()
                } else if let Some(rejection) = behind::<TlsRejection>(&error) {
                    Error::Connect(ConnectFailure::Handshake(rejection.to_string()))
                } else if error.is_connect() {
                    Error::Connect(ConnectFailure::Unreachable(cause))
                } else {
                    Error::Broken(cause)
                }
            })?;
            let expected = self.headers.get(FOR_HEADER).and_then(|value| value.to_str().ok());
            let wrong = expected.and_then(|expected| Some(Error::wrong_peer(wrong_peer(expected, &answer)?, expected)));
            if (wrong.is_some() || self.client.has_doubted_long(&answer))
                && let Some(connection) = &*connection.connection_metadata()
            {
                connection.poison();
            }
            if let Some(error) = wrong {
                return Err(error);
            }
            match redirect(&answer, &self.method, &url) {
                Some(next) if redirects < self.client.options.max_redirects => {
                    if next.origin() != url.origin() {
                        self.headers.remove(AUTHORIZATION);
                    }
                    (url, redirects) = (next, redirects + 1);
                }
                _ => return Ok(answer),
            }
        }
    }
}

/// Where the same request is to be sent instead.
fn redirect(answer: &http::Response<Incoming>, method: &Method, url: &Url) -> Option<Url> {
    let status = answer.status().as_u16();
    if !(matches!(status, 307 | 308) || matches!(status, 301..=303) && method == Method::GET) {
        return None;
    }
    url.join(answer.headers().get(LOCATION)?.to_str().ok()?).ok()
}

/// `Authorization` for the user and password of a URL, if it has any.
fn basic(url: &Url) -> Option<HeaderValue> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }
    let both = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let both: Vec<u8> = percent_decode_str(&both).collect();
    let mut value = HeaderValue::try_from(format!("Basic {}", BASE64_STANDARD.encode(both))).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn invalid(error: impl Display) -> Error {
    Error::Invalid(error.to_string())
}
