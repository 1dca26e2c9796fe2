//! An answer, whose body is read with limits on time and size.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout_at};

use crate::error::{Error, with_causes};

/// Largest body that is read as a whole, in bytes.
const BODY_MAX_BYTES: usize = 64 << 20;

/// An answer whose head has arrived.
#[derive(Debug)]
pub struct Response {
    pub(crate) answer: http::Response<Incoming>,
    pub(crate) deadline: Instant,
    /// For streams: how far each piece moves the deadline.
    pub(crate) silence: Option<Duration>,
    /// Whether the error of a broken body lists its causes. Those are for operators, not for users.
    pub(crate) shows_causes: bool,
}

impl Response {
    /// Its status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.answer.status()
    }

    /// Its headers.
    #[must_use]
    pub fn headers(&self) -> &HeaderMap {
        self.answer.headers()
    }

    /// The same answer, if its status is 2xx.
    ///
    /// # Errors
    /// It has another status.
    pub fn success(self) -> Result<Self, Error> {
        match self.status() {
            status if status.is_success() => Ok(self),
            status => Err(Error::Broken(format!("the response has status {status}"))),
        }
    }

    /// The next piece of the body; `None` at its end. Cancel safe, but the time keeps running between calls.
    ///
    /// # Errors
    /// The time runs out, or the connection breaks.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let frame = timeout_at(self.deadline, self.answer.frame()).await.map_err(|_| Error::Timeout)?;
        if let Some(silence) = self.silence {
            self.deadline = Instant::now() + silence;
        }
        let text = |error: hyper::Error| {
            if self.shows_causes { with_causes(&error) } else { error.to_string() }
        };
        let frame = frame.transpose().map_err(text).map_err(Error::Broken)?;
        // Any other frame holds trailers, which come last.
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    /// The body, or its first `max_bytes`.
    ///
    /// # Errors
    /// Like [`Self::chunk`].
    pub async fn beginning(mut self, max_bytes: usize) -> Result<Vec<u8>, Error> {
        let mut body = Vec::new();
        while body.len() < max_bytes
            && let Some(piece) = self.chunk().await?
        {
            body.extend_from_slice(&piece);
        }
        body.truncate(max_bytes);
        Ok(body)
    }

    /// The whole body.
    ///
    /// # Errors
    /// Like [`Self::chunk`], or it has more than 64 MiB.
    pub async fn bytes(self) -> Result<Vec<u8>, Error> {
        let body = self.beginning(BODY_MAX_BYTES + 1).await?;
        if body.len() > BODY_MAX_BYTES {
            return Err(Error::Broken(format!("the response has more than {BODY_MAX_BYTES} bytes")));
        }
        Ok(body)
    }

    /// The whole body as JSON.
    ///
    /// # Errors
    /// Like [`Self::bytes`], or it cannot be parsed as a `T`.
    pub async fn json<T: DeserializeOwned>(self) -> Result<T, Error> {
        let body = self.bytes().await?;
        serde_json::from_slice(&body).map_err(|error| Error::Broken(format!("the response cannot be read: {error}")))
    }
}
