//! Requests that take the server seconds, because it waits or works through many keys.

use std::time::Duration;

use http_client::Method;
use kv_api::RequestName;
use tokio::time::sleep;

use super::{Attempt, BoxFuture, BufferedResponse, Effect, Failure, Transport, call_name, call_span, without_query};
use crate::KvError;

/// The routes whose requests take several steps in kvfront, each with a deadline of its own.
const MULTI_STEP_ROUTES: [&str; 4] = ["/kv/batch", "/kv", "/export", "/locks"];

impl Transport {
    /// Ends when a response from the kvfront at `base` is no longer worth waiting for.
    ///
    /// With slow disks or links, a request of several steps outlasts the timeout although each step succeeds. A second attempt would
    /// compete with the first, and take as long. So it gets another timeout whenever its kvfront is ready at the end of one.
    pub(super) async fn overdue(&self, base: &str, path: &str, extra_time: Duration) {
        let limit = self.options.request_timeout;
        if !extra_time.is_zero() || !MULTI_STEP_ROUTES.contains(&without_query(path)) {
            return sleep(limit.saturating_add(extra_time)).await;
        }
        // The check fits into the timeout, so that it does not delay the failover from a hung kvfront.
        let for_check = limit / 3;
        loop {
            sleep(limit - for_check).await;
            let check = self.unchecked.get(format!("{base}/ready")).timeout(for_check).send();
            let (ready, ()) = tokio::join!(check, sleep(for_check));
            if !ready.is_ok_and(|response| response.status().is_success()) {
                return;
            }
        }
    }

    /// Sends a request without an id, which may take `extra_time` longer than others. It is retried only if it changed nothing.
    pub(crate) fn slow<'a>(
        &'a self,
        effect: Effect,
        method: &'a Method,
        path: &'a str,
        extra_time: Duration,
    ) -> BoxFuture<'a, Result<BufferedResponse, Failure>> {
        Box::pin(async move {
            self.check_restore().await?;
            let (mut span, what) = (call_span(method, path), call_name(method, path));
            let mut attempt = Attempt { extra_time, ..Attempt::first(None, span.context().clone()) };
            loop {
                match self.send_once(effect, &attempt, method, path, None, &what).await {
                    Err(failure) if failure.error.is_retryable() && attempt.number <= self.options.read_retries => {}
                    result => return result.inspect_err(|failure| span.failed(&failure.error)),
                }
                sleep(self.options.retry_backoff.mul_f64(rand::random_range(0.5..1.5))).await;
                attempt.number += 1;
            }
        })
    }

    /// Sends the acquire in `path`, and lets the server wait for up to `wait`.
    ///
    /// Retries of an acquire with a request id do not wait. They find out whether the first attempt was granted, so that a lost response
    /// does not leave the lock without a holder for its whole time to live.
    pub(crate) fn acquire<'a>(
        &'a self,
        name: Option<RequestName>,
        path: &'a str,
        wait: Duration,
    ) -> BoxFuture<'a, Result<BufferedResponse, KvError>> {
        Box::pin(async move {
            self.check_restore().await?;
            let (effect, method) = (Effect::Write, &Method::POST);
            let (mut span, what) = (call_span(method, path), call_name(method, path));
            let mut attempt = Attempt::first(name, span.context().clone());
            let attempts = async {
                let mut unknown = None;
                if !wait.is_zero() {
                    attempt.extra_time = wait;
                    let waiting = format!("{path}&wait_sec={}", wait.as_secs_f64());
                    match self.send_once(effect, &attempt, method, &waiting, None, &what).await {
                        Err(Failure { error, .. }) if error.is_outage() && name.is_some() => {
                            unknown = Some(error).filter(KvError::is_outcome_unknown);
                        }
                        result => return result.map_err(|failure| failure.error),
                    }
                    attempt.extra_time = Duration::ZERO;
                    attempt.number += 1;
                }
                let response = self.with_retries(effect, attempt, method, path, None, &what).await;
                response.map_err(|error| unknown.unwrap_or(error))
            };
            attempts.await.inspect_err(|error| span.failed(error))
        })
    }
}
