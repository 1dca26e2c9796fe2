//! Routes and middleware of every server.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::extract::{DefaultBodyLimit, MatchedPath, Request};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::StatusCode;
use tokio::runtime::Handle;

use super::admission::{Admission, current_ticket, is_exempt, is_urgent};
use super::error::ApiError;
use super::fast_path::{FastPath, FastPaths};
use super::measured::{RequestMetrics, Route, died, label_of};
use super::openapi::SERVICE_TAG;
use super::route::{self, common::Health};
use super::table::{Routes, Table};
use super::traced::Traced;
use super::warnings::Warnings;
use crate::auth::{Answer, Guard, Right};
use crate::memory::Gauge;
use crate::metrics::Metrics;
use crate::tasks::Tasks;
use crate::tasks::metrics::register_health;

/// What every server has around its own routes: `/ready`, `/metrics`, the check of rights, JSON answers for unknown paths and methods,
/// a body limit, admission by [memory](crate::memory), request metrics, [`Warnings`], and answers for handlers that panic.
/// `/health` is left to the service.
#[derive(Debug, Clone)]
pub struct Server {
    tasks: Tasks,
    metrics: Metrics,
    requests: RequestMetrics,
    admission: Arc<Admission>,
    body_limit_bytes: usize,
    guard: Option<Arc<dyn Guard>>,
}

impl Server {
    /// Without a guard, everybody may use every route.
    #[must_use]
    pub fn new(tasks: Tasks, metrics: Metrics, body_limit_bytes: usize, guard: Option<Arc<dyn Guard>>) -> Self {
        register_health(&metrics, &tasks);
        let requests = RequestMetrics::register(&metrics);
        Self {
            admission: Admission::new(Gauge::of_process(), &metrics),
            tasks,
            metrics,
            requests,
            body_limit_bytes,
            guard,
        }
    }

    /// The same, with tracing.
    #[must_use]
    pub fn traced(self, traced: Traced) -> Self {
        let requests = self.requests.traced(traced);
        Self { requests, ..self }
    }

    /// The router that serves `routes`. With a guard, `GET /rights` lists them.
    pub fn router(self, routes: Routes) -> Router {
        let common = [route::ready("/ready", self.tasks), route::metrics("/metrics", self.metrics)];
        let mut routes = routes.group(SERVICE_TAG, common);
        if self.guard.is_some() {
            let table = Arc::new(routes.table.rights());
            routes = routes.get("/rights", Right::Admin, move || std::future::ready(super::Json(table)));
        }
        let checks = Arc::new(Checks {
            requests: self.requests,
            admission: self.admission,
            table: routes.table,
            guard: self.guard,
        });
        routes
            .router
            .fallback(|| async { ApiError::not_found("Not Found") })
            .method_not_allowed_fallback(|| async {
                ApiError::new(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
            })
            .layer(DefaultBodyLimit::max(self.body_limit_bytes))
            .layer(middleware::from_fn(move |request, next| Arc::clone(&checks).answer(request, next)))
    }

    /// Like [`Self::router`], with fast paths in front, the busiest first. Each fast path requires the right of its route.
    #[must_use]
    pub fn with_fast_paths(self, routes: Routes, fast_paths: Vec<FastPath>) -> FastPaths {
        let checked = |mut fast_path: FastPath| {
            let right = routes.table.right_of(&fast_path.method, fast_path.route);
            if let Some(guard) = &self.guard {
                fast_path = fast_path.guarded(Arc::clone(guard), right);
            }
            if is_exempt(fast_path.route, right) {
                return fast_path;
            }
            fast_path.admitted(Arc::clone(&self.admission))
        };
        let fast_paths = fast_paths.into_iter().map(checked).collect();
        let requests = self.requests.clone();
        FastPaths::new(self.router(routes), fast_paths, requests)
    }
}

/// What each request passes between the router and its handler.
struct Checks {
    requests: RequestMetrics,
    admission: Arc<Admission>,
    table: Table,
    guard: Option<Arc<dyn Guard>>,
}

impl Checks {
    async fn answer(self: Arc<Self>, mut request: Request, next: Next) -> Response {
        let warnings = Warnings::begin(&mut request);
        let request = warnings.watch_body(request);
        let method = label_of(request.method());
        let matched = request.extensions().get::<MatchedPath>().cloned();
        let route = Route::of(matched.as_ref());
        let answering = self.requests.begin(method, &route, request.headers());
        let path = matched.as_ref().map(MatchedPath::as_str);
        let right = path.map_or(Right::AnyKey, |path| self.table.right_of(request.method(), path));
        // Only a put can be a stop, which saves all other requests the search.
        let put = path.filter(|_| request.method() == http::Method::PUT);
        let entry = put.and_then(|path| self.table.entry(request.method(), path));
        let is_urgent = entry.is_some_and(|entry| is_urgent(entry.spec.effect, &request));
        let checks = Arc::clone(&self);
        let handle = |request: Request| -> Answer {
            if request.method().is_safe() {
                Box::pin(next.run(request))
            } else {
                Box::pin(checks.change(request, next))
            }
        };
        let guarded = |request| match self.guard.clone() {
            Some(guard) => guard.protect(right, request, Box::new(handle)),
            None => handle(request),
        };
        // Boxed, or each layer of `measure` would keep room for the request.
        let answer = Box::pin(async {
            if is_urgent || path.is_some_and(|path| is_exempt(path, right)) {
                guarded(request).await
            } else {
                self.admission.admit(request, guarded).await
            }
        });
        let response = self.requests.measure(method, route, answering, answer).await;
        warnings.finish(response).await
    }

    /// Runs a request that may change something, unless it has a part that its route must not ignore.
    async fn change(self: Arc<Self>, mut request: Request, next: Next) -> Response {
        let path = request.extensions().get::<MatchedPath>();
        if let Some(entry) = path.and_then(|path| self.table.entry(request.method(), path.as_str())) {
            let warnings = Warnings::of(request.extensions());
            request = match warnings.admit(&entry.spec, request).await {
                Ok(request) => request,
                Err(error) => return error.into_response(),
            };
        }
        next.run(request).await
    }
}

/// What `/health` answers, unless a service has more to say.
pub async fn health() -> Response {
    super::Json(Health::OK).into_response()
}

/// Runs `work` to its end even if the client disconnects, because a half-finished write is worse than an unread answer.
///
/// It runs in the current task, and becomes a separate task only if the caller stops waiting. It keeps its
/// [`trace::Scope`] and its reserved memory in both cases.
///
/// # Errors
/// 500 if the work panicked, otherwise the error of the work.
pub fn detached<T, F>(work: F) -> impl Future<Output = Result<T, ApiError>> + Send
where
    T: Send + 'static,
    F: Future<Output = Result<T, ApiError>> + Send + 'static,
{
    // Boxed before anything wraps it: each `async` layer keeps room for another copy of the future that it was given.
    run_detached(Box::pin(work))
}

async fn run_detached<T: Send + 'static>(work: BoxFuture<'static, Result<T, ApiError>>) -> Result<T, ApiError> {
    let ticket = current_ticket();
    let work = Box::pin(AssertUnwindSafe(trace::carried(work)).catch_unwind().inspect(move |_| drop(ticket)));
    Detached(Some(work)).await.unwrap_or_else(|_| {
        tracing::error!("a request handler panicked");
        Err(died())
    })
}

/// A future that continues as a task if it is dropped before its end.
struct Detached<F>(Option<Pin<Box<F>>>)
where
    F: Future<Output: Send> + Send + 'static;

impl<F: Future<Output: Send> + Send> Future for Detached<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(work) = &mut self.0 else {
            // Polled again after its end, which `await` never does.
            return Poll::Pending;
        };
        let output = std::task::ready!(work.as_mut().poll(cx));
        self.0 = None;
        Poll::Ready(output)
    }
}

impl<F: Future<Output: Send> + Send> Drop for Detached<F> {
    fn drop(&mut self) {
        if let Some(work) = self.0.take() {
            finish(Box::pin(work.map(drop)));
        }
    }
}

/// Takes boxed work, so that the code of a task is compiled once and not for each handler.
fn finish(work: BoxFuture<'static, ()>) {
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(work);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::sync::Notify;

    use super::*;

    #[test]
    fn detached_work_is_not_copied_into_its_caller() {
        let state = [0_u8; 8_192];
        assert!(size_of_val(&detached(async move { Ok(state.len()) })) < 1_024);
    }

    #[tokio::test]
    async fn what_nobody_waits_for_any_more_is_done_all_the_same() {
        let (go_on, done) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let work = {
            let (go_on, done) = (Arc::clone(&go_on), Arc::clone(&done));
            async move {
                go_on.notified().await;
                done.notify_one();
                Ok(7)
            }
        };
        let mut running = Box::pin(detached(work));
        assert!(running.as_mut().now_or_never().is_none());
        drop(running);
        go_on.notify_one();
        let ended = tokio::time::timeout(Duration::from_secs(10), done.notified());
        ended.await.expect("it went on");
        assert_eq!(detached(async { Ok(8) }).await.unwrap(), 8);
    }
}
