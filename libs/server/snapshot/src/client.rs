//! Calls the routes of [`crate::protocol`].

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use http_client::{Credentials, Options, Request, Response, StatusCode};
use serde::{Deserialize, Serialize};

use crate::protocol::{
    Begin, Finish, HOLD_MAX_SEC, Head, HoldRequest, Line, PAGE_MAX_BYTES, Page, Rows, Service, Status,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a service may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The same for a request that only asks whether the service is there.
const STATUS_TIMEOUT: Duration = Duration::from_secs(15);
/// The part of an error response that is read.
const ERROR_MAX_BYTES: usize = 16 << 10;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no complete response.
    #[error(transparent)]
    Http(#[from] http_client::Error),
    /// The response is an error.
    #[error("{status}: {detail}")]
    Rejected {
        /// Its status.
        status: StatusCode,
        /// What the server says.
        detail: String,
    },
    /// The response does not follow the protocol.
    #[error("the response cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// A snapshot has not arrived whole.
    #[error("the snapshot is incomplete: {0}")]
    Incomplete(String),
    /// Results may have been recorded.
    #[error("the service resumed recording results before the backup was complete")]
    HoldEnded,
}

impl Error {
    /// Whether the same call may succeed later.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Http(error) => !error.is_handshake() && !matches!(error, http_client::Error::Invalid(_)),
            Self::Rejected { status, .. } => matches!(status.as_u16(), 429 | 502..=504),
            Self::HoldEnded => true,
            Self::Unreadable(_) | Self::Incomplete(_) => false,
        }
    }
}

/// A client of one service.
#[derive(Debug, Clone)]
pub struct Client {
    http: http_client::Client,
    service: Service,
    url: String,
}

impl Client {
    /// `base_url` is that of the service or of lb. Nothing is connected yet.
    #[must_use]
    pub fn new(service: Service, base_url: &str, credentials: &Credentials) -> Self {
        let options = Options { is_streaming: true, ..Options::new(CONNECT_TIMEOUT, SILENCE_MAX) };
        let base_url = base_url.trim_end_matches('/').trim_end_matches("/api/v1");
        Self {
            // An lb without a route asks a gateway, whose 404 tells that the service is absent.
            http: http_client::Client::new(credentials, options).meant_for("gateway,distributor,workflow"),
            service,
            url: format!("{base_url}{}", service.path()),
        }
    }

    /// The service that it calls.
    #[must_use]
    pub fn service(&self) -> Service {
        self.service
    }

    /// What the service and its database are ready for.
    pub fn status(&self) -> BoxFuture<'_, Result<Status, Error>> {
        Box::pin(async {
            let response = send(self.http.get(&self.url).timeout(STATUS_TIMEOUT)).await?;
            Ok(serde_json::from_slice(&response.bytes().await?)?)
        })
    }

    /// Keeps the service from recording results until the hold is dropped, or for [`HOLD_MAX_SEC`].
    pub fn hold(&self) -> BoxFuture<'_, Result<Hold, Error>> {
        let request = HoldRequest { timeout_sec: HOLD_MAX_SEC };
        self.post("/hold", &request).map_ok(Hold).boxed()
    }

    /// Begins a snapshot. Its moment is fixed when this returns.
    pub fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, Error>> {
        Box::pin(async {
            let mut lines = Lines {
                response: send(self.http.post(format!("{}/snapshot", self.url))).await?,
                buffer: Vec::new(),
                searched: 0,
            };
            match lines.next().await? {
                Line::Head(head) => Ok(Snapshot { head, lines, rows: 0 }),
                _ => Err(Error::Incomplete("it does not begin with a header line".to_owned())),
            }
        })
    }

    /// Begins a restore.
    pub fn begin(&self, begin: &Begin) -> BoxFuture<'_, Result<(), Error>> {
        self.post("/restore/begin", begin).and_then(drain).boxed()
    }

    /// Adds rows to a restore.
    pub fn add(&self, rows: &Rows) -> BoxFuture<'_, Result<(), Error>> {
        self.post("/restore/rows", rows).and_then(drain).boxed()
    }

    /// Finishes a restore.
    pub fn finish(&self, finish: &Finish) -> BoxFuture<'_, Result<(), Error>> {
        self.post("/restore/finish", finish).and_then(drain).boxed()
    }

    fn post(&self, route: &str, body: &impl Serialize) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(send(self.http.post(format!("{}{route}", self.url)).json(body)))
    }
}

async fn send(request: Request<'_>) -> Result<Response, Error> {
    #[derive(Deserialize)]
    struct ErrorBody {
        detail: String,
    }
    let response = request.send().await?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let body = serde_json::from_slice::<ErrorBody>(&response.beginning(ERROR_MAX_BYTES).await?);
    let detail = body.map_or_else(|_| "the response has no details".to_owned(), |body| body.detail);
    Err(Error::Rejected { status, detail })
}

/// Reads a response to its end, so that its connection can be used again.
async fn drain(response: Response) -> Result<(), Error> {
    response.bytes().await?;
    Ok(())
}

/// While it exists, the service records no result.
#[derive(Debug)]
pub struct Hold(Response);

impl Hold {
    /// Ends the hold, after the service has confirmed that it has lasted until this call.
    ///
    /// # Errors
    /// It has not.
    pub async fn release(mut self) -> Result<(), Error> {
        loop {
            // Confirmations that have already arrived prove nothing about this moment.
            let waiting = self.0.chunk().now_or_never();
            let is_fresh = waiting.is_none();
            let chunk = match waiting {
                Some(chunk) => chunk,
                None => self.0.chunk().await,
            };
            chunk.ok().flatten().ok_or(Error::HoldEnded)?;
            if is_fresh {
                return Ok(());
            }
        }
    }
}

/// A snapshot that is arriving.
#[derive(Debug)]
pub struct Snapshot {
    /// What is known before the rows.
    pub head: Head,
    lines: Lines,
    rows: u64,
}

impl Snapshot {
    /// The next rows; `None` once all have arrived.
    ///
    /// # Errors
    /// The snapshot is incomplete.
    pub async fn next(&mut self) -> Result<Option<Page>, Error> {
        match self.lines.next().await? {
            Line::Page(page) => {
                self.rows += page.rows.len() as u64;
                Ok(Some(page))
            }
            Line::End { rows } if rows == self.rows => Ok(None),
            Line::End { rows } => Err(Error::Incomplete(format!("{} of {rows} rows have arrived", self.rows))),
            Line::Failed { detail } => Err(Error::Incomplete(detail)),
            Line::Head(_) => Err(Error::Incomplete("it has a second header line".to_owned())),
        }
    }
}

#[derive(Debug)]
struct Lines {
    response: Response,
    buffer: Vec<u8>,
    /// The length of the buffer's start that has no line break.
    searched: usize,
}

impl Lines {
    async fn next(&mut self) -> Result<Line, Error> {
        loop {
            if let Some(at) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                let rest = self.buffer.split_off(std::mem::take(&mut self.searched) + at + 1);
                return Ok(serde_json::from_slice(&std::mem::replace(&mut self.buffer, rest))?);
            }
            self.searched = self.buffer.len();
            if self.searched > PAGE_MAX_BYTES {
                return Err(Error::Incomplete(format!("a line has more than {PAGE_MAX_BYTES} bytes")));
            }
            let chunk = self.response.chunk().await?;
            let chunk = chunk.ok_or_else(|| Error::Incomplete("the response has ended early".to_owned()))?;
            self.buffer.extend_from_slice(&chunk);
        }
    }
}
