//! Single requests to the ring's routes, at one of several kvfronts.

use std::time::Duration;

use futures_util::future::join_all;
use http_client::{Client, Credentials, Error, Method, Options, Request, StatusCode};
use kv_api::{DamageReport, ErrorBody, RescueAnswer, RescueBody, RingBody, RingPreview, RingStatus};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::failure::Failure;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a status may take.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a change may take to begin or to be abandoned. kvfront asks every node first.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// Longest quotation of a response that is no error body, in characters.
const QUOTED_CHARS_MAX: usize = 300;

/// Why one kvfront gave no status.
#[derive(Debug, thiserror::Error)]
pub(super) enum Miss {
    /// Every kvfront would reject this request.
    #[error("{0}")]
    Rejected(String),
    /// It does not have the ring's routes.
    #[error("{0}")]
    Unable(String),
    /// The request had no effect. Another kvfront, or a later attempt, may succeed.
    #[error("{0}")]
    Away(String),
    /// The request may have had its effect.
    #[error("{0}")]
    Unclear(String),
}

/// What all kvfronts say.
pub(super) struct Survey {
    /// The newest status.
    pub(super) status: RingStatus,
    /// Why one of them cannot take part in a change.
    pub(super) unable: Option<String>,
}

/// The kvfronts of `--url`. Requests go to the same one until it fails.
pub(super) struct Kvfronts {
    client: Client,
    urls: Vec<String>,
    current: usize,
}

impl Kvfronts {
    pub(super) fn new(urls: &str, credentials: &Credentials) -> Result<Self, Failure> {
        kv_client::check_url(urls).map_err(|error| Failure::Usage(format!("KVFRONT_URL (--url): {error}")))?;
        let urls = urls.split(',').map(|url| url.trim().trim_end_matches('/'));
        Ok(Self {
            client: Client::new(credentials, Options::new(CONNECT_TIMEOUT, READ_TIMEOUT)).meant_for("kvfront"),
            urls: urls.filter(|url| !url.is_empty()).map(str::to_owned).collect(),
            current: 0,
        })
    }

    pub(super) const fn count(&self) -> usize {
        self.urls.len()
    }

    /// Sends the next request to the next kvfront.
    pub(super) const fn move_on(&mut self) {
        self.current = (self.current + 1) % self.urls.len();
    }

    /// Asks all kvfronts, and continues with the first one that has the newest status.
    pub(super) async fn survey(&mut self) -> Result<Survey, Failure> {
        let results = join_all(self.urls.iter().map(|url| self.status_at(url))).await;
        let (mut newest, mut misses) = (None::<RingStatus>, Vec::new());
        for (index, result) in results.into_iter().enumerate() {
            match result {
                Ok(status) if newest.as_ref().is_some_and(|newest| newest.number >= status.number) => {}
                Ok(status) => (self.current, newest) = (index, Some(status)),
                Err(miss) => misses.push(miss),
            }
        }
        if let Some(status) = newest {
            let unable = misses.iter().find(|miss| matches!(miss, Miss::Unable(_)));
            let unable = unable.map(Miss::to_string);
            return Ok(Survey { status, unable });
        }
        if let Some(rejection) = misses.iter().find(|miss| matches!(miss, Miss::Rejected(_))) {
            return Err(Failure::Rejected(rejection.to_string()));
        }
        let reasons: Vec<_> = misses.iter().map(Miss::to_string).collect();
        Err(Failure::Unavailable(reasons.join("; ")))
    }

    /// `GET /ring/change`
    pub(super) async fn status(&mut self) -> Result<RingStatus, Miss> {
        let result = self.status_at(&self.urls[self.current]).await;
        result.inspect_err(|_| self.move_on())
    }

    /// `PUT /ring`
    pub(super) async fn put(&mut self, body: &RingBody) -> Result<RingStatus, Miss> {
        let url = &self.urls[self.current];
        let request = self.client.request(Method::PUT, format!("{url}/ring")).json(body);
        let result = self.exchange(url, request.timeout(WRITE_TIMEOUT)).await;
        result.inspect_err(|_| self.move_on())
    }

    /// `POST /ring/preview`
    pub(super) async fn preview(&mut self, body: &RingBody) -> Result<RingPreview, Miss> {
        let url = &self.urls[self.current];
        let request = self.client.request(Method::POST, format!("{url}/ring/preview"));
        let result = self.exchange(url, request.json(body)).await;
        result.inspect_err(|_| self.move_on())
    }

    /// `DELETE /ring/change`
    pub(super) async fn delete(&mut self) -> Result<RingStatus, Miss> {
        let url = &self.urls[self.current];
        let request = self.client.request(Method::DELETE, format!("{url}/ring/change"));
        let result = self.exchange(url, request.timeout(WRITE_TIMEOUT)).await;
        result.inspect_err(|_| self.move_on())
    }

    /// `GET /damage`
    pub(super) async fn damage(&self) -> Result<DamageReport, Miss> {
        let url = &self.urls[self.current];
        self.exchange(url, self.client.get(format!("{url}/damage")).timeout(WRITE_TIMEOUT)).await
    }

    /// `POST /damage/rescue`
    pub(super) async fn rescue(&self, body: &RescueBody) -> Result<RescueAnswer, Miss> {
        let url = &self.urls[self.current];
        let request = self.client.request(Method::POST, format!("{url}/damage/rescue")).json(body);
        self.exchange(url, request.timeout(WRITE_TIMEOUT)).await
    }

    async fn status_at(&self, url: &str) -> Result<RingStatus, Miss> {
        self.exchange(url, self.client.get(format!("{url}/ring/change"))).await
    }

    async fn exchange<T: DeserializeOwned>(&self, url: &str, request: Request<'_>) -> Result<T, Miss> {
        let failed = |error: Error| {
            let why = format!("no response from {url}: {error}");
            match error {
                _ if error.is_wrong_peer() => Miss::Unable(format!("{url}: {error} (--url)")),
                Error::Invalid(_) | Error::Forbidden(_) | Error::Connect(_) => Miss::Away(why),
                Error::Timeout | Error::Broken(_) => Miss::Unclear(why),
            }
        };
        let response = request.send().await.map_err(failed)?;
        let code = response.status();
        let body = response.bytes().await.map_err(failed)?;
        if code.is_success() {
            let unreadable = |error| Miss::Unclear(format!("the response of {url} is not a kvfront's: {error}"));
            return serde_json::from_slice(&body).map_err(unreadable);
        }
        let ErrorBody { detail, outcome } = serde_json::from_slice(&body).unwrap_or_else(|_| ErrorBody {
            detail: String::from_utf8_lossy(&body).chars().take(QUOTED_CHARS_MAX).collect(),
            outcome: None,
        });
        let said = format!("{url} responded {code}: {detail}");
        Err(match code {
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => {
                self.why_unable(url, said).await
            }
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Miss::Rejected(format!(
                "{said}. The status needs the API_KEY of a viewer, and a change or a dry run the API_KEY of an administrator; the \
                 installation's SECRET_FILE serves for both"
            )),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS if outcome.is_none() => Miss::Away(said),
            _ if code.is_client_error() => Miss::Rejected(format!("kvfront rejects it: {detail}")),
            _ => Miss::Unclear(said),
        })
    }

    /// Finds out what kind of server lacks the ring's routes.
    async fn why_unable(&self, url: &str, said: String) -> Miss {
        #[derive(Deserialize)]
        struct Cluster {
            engine: Engine,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "lowercase")]
        enum Engine {
            Etcd,
        }
        let cluster = async { self.client.get(format!("{url}/cluster")).send().await?.json::<Cluster>().await };
        match cluster.await.map(|cluster| cluster.engine) {
            Ok(Engine::Etcd) => Miss::Rejected(format!(
                "{url} keeps its keys in etcd, which has no ring; change its members with `etcdctl member`"
            )),
            Err(_) => Miss::Unable(format!("{said}; a kvfront of this release is expected there (--url)")),
        }
    }
}
