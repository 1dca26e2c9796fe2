//! The connection to a member, and the one log-in that all calls and watches share.
//!
//! etcd checks passwords with a slow hash, so many log-ins at once leave it no time for anything else.

use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::connection::CONNECT_TIMEOUT;
use crate::endpoint::Endpoint;
use crate::{Backoff, Connection, Error};

/// The pause after a log-in that failed or did not last.
const LOGIN_PAUSE_FIRST: Duration = Duration::from_millis(100);
const LOGIN_PAUSE_MAX: Duration = Duration::from_secs(2);

type Opening = Shared<BoxFuture<'static, Result<Connection, Error>>>;

enum State {
    Closed,
    /// Any caller drives it, so it survives the one that began it.
    Opening(Opening),
    Open {
        connection: Connection,
        since: Instant,
    },
    /// Callers get the last error.
    Paused {
        error: Error,
        until: Instant,
    },
}

struct Inner {
    state: State,
    backoff: Backoff,
}

impl Inner {
    fn pause(&mut self, error: &Error) {
        self.state = State::Paused { error: error.clone(), until: Instant::now() + self.backoff.next_pause() };
    }
}

pub(crate) struct Session {
    pub(crate) endpoint: Endpoint,
    inner: Mutex<Inner>,
}

impl Session {
    pub(crate) fn new(endpoint: Endpoint) -> Self {
        let inner =
            Mutex::new(Inner { state: State::Closed, backoff: Backoff::new(LOGIN_PAUSE_FIRST, LOGIN_PAUSE_MAX) });
        Self { endpoint, inner }
    }

    /// The shared connection. Cancel-safe.
    pub(crate) fn connection(&self) -> BoxFuture<'_, Result<Connection, Error>> {
        Box::pin(async move {
            let opening = match &mut self.inner.lock().state {
                State::Open { connection, .. } => return Ok(connection.clone()),
                State::Paused { error, until } if Instant::now() < *until => return Err(error.clone()),
                State::Opening(opening) => opening.clone(),
                state @ (State::Closed | State::Paused { .. }) => {
                    let opening = self.endpoint.clone().open().boxed().shared();
                    *state = State::Opening(opening.clone());
                    opening
                }
            };
            let opened = timeout(CONNECT_TIMEOUT, opening.clone()).await;
            let opened = opened.map_err(|_| self.endpoint.no_connection())?;
            let mut inner = self.inner.lock();
            if matches!(&inner.state, State::Opening(current) if current.ptr_eq(&opening)) {
                match &opened {
                    Ok(connection) => {
                        let (connection, since) = (connection.clone(), Instant::now());
                        inner.state = State::Open { connection, since };
                    }
                    // No log-in was sent, and a member that returns should be used at once.
                    Err(Error::Unreachable(_)) => inner.state = State::Closed,
                    Err(error) => inner.pause(error),
                }
            }
            opened
        })
    }

    /// A further connection, with the token of the shared one.
    pub(crate) fn extra_connection(&self) -> BoxFuture<'_, Result<Connection, Error>> {
        Box::pin(async move {
            let shared = self.connection().await?;
            let extra = self.endpoint.connect().await?;
            // If it hides its cluster, only its responses are checked. That is enough for a watch, which changes nothing.
            self.endpoint.check_connection(&extra)?;
            Ok(extra.with_token_of(&shared))
        })
    }

    /// Drops the shared connection after a call on `failed` has ended with `error`, unless it was replaced already.
    pub(crate) fn discard(&self, failed: &Connection, error: &Error) {
        let mut inner = self.inner.lock();
        let age = match &inner.state {
            State::Open { connection, since } if connection.is_same(failed) => since.elapsed(),
            _ => return,
        };
        if self.endpoint.security.login.is_some() && age < LOGIN_PAUSE_MAX {
            inner.pause(error);
        } else {
            inner.backoff.reset();
            inner.state = State::Closed;
        }
    }
}
