//! Fast paths that bypass the router, for the few calls that are so frequent and so cheap that routing costs as much as
//! handling them.
//!
//! A router matches the path, stores the match, and calls several nested boxed services for every request. A server can
//! list its busiest calls here, and they go directly to the same handlers that the router would call.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Request};
use axum::handler::Handler;
use axum::response::Response;
use http::Method;
use hyper::body::Incoming;
use hyper_util::service::TowerToHyperService;

use super::admission::Admission;
use super::measured::{RequestMetrics, Route, label_of};
use super::warnings::Warnings;
use crate::auth::{Answer, Guard, Right};

/// A fast path for requests with a method and a path.
pub struct FastPath {
    /// The method.
    pub method: Method,
    /// The start of the path, or the complete path if `whole` is set.
    pub path: &'static str,
    /// Whether `path` is the complete path.
    pub whole: bool,
    /// The router's name for the route, for metrics.
    pub route: &'static str,
    /// Answers the request, as the router's own handler does.
    pub handler: Box<dyn Fn(Request) -> Answer + Send + Sync>,
}

impl std::fmt::Debug for FastPath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FastPath({} {})", self.method, self.path)
    }
}

impl FastPath {
    /// A fast path to a router's handler with its state, for paths that begin with `path` and bodies of at most
    /// `body_limit_bytes`.
    pub fn prefix<H, T, S>(
        state: &S,
        body_limit_bytes: usize,
        (method, path, route): (Method, &'static str, &'static str),
        handler: H,
    ) -> Self
    where
        H: Handler<T, S> + Sync,
        S: Clone + Send + Sync + 'static,
    {
        let state = state.clone();
        Self {
            method,
            path,
            whole: false,
            route,
            handler: Box::new(move |mut request| {
                DefaultBodyLimit::max(body_limit_bytes).apply(&mut request);
                Box::pin(handler.clone().call(request, state.clone()))
            }),
        }
    }

    /// The same for a single call: `path` is the complete path and the route.
    pub fn exact<H, T, S>(
        state: &S,
        body_limit_bytes: usize,
        (method, path): (Method, &'static str),
        handler: H,
    ) -> Self
    where
        H: Handler<T, S> + Sync,
        S: Clone + Send + Sync + 'static,
    {
        Self { whole: true, ..Self::prefix(state, body_limit_bytes, (method, path, path), handler) }
    }

    /// The same fast path behind a guard.
    pub(super) fn guarded(self, guard: Arc<dyn Guard>, right: Right) -> Self {
        let inner = Arc::new(self.handler);
        let handler = Box::new(move |request| {
            let inner = Arc::clone(&inner);
            Arc::clone(&guard).protect(right, request, Box::new(move |request| inner(request)))
        });
        Self { handler, ..self }
    }

    /// The same fast path for the requests that fit the server's memory.
    pub(super) fn admitted(self, admission: Arc<Admission>) -> Self {
        let inner = self.handler;
        let handler = Box::new(move |request| admission.admit(request, &inner));
        Self { handler, ..self }
    }

    fn takes(&self, request: &hyper::Request<Incoming>) -> bool {
        let path = request.uri().path();
        let is_there = if self.whole { path == self.path } else { path.starts_with(self.path) };
        is_there && request.method() == self.method
    }
}

/// A router with fast paths. Clones share it.
#[derive(Debug, Clone)]
pub struct FastPaths {
    router: TowerToHyperService<Router>,
    fast_paths: Arc<[(FastPath, RequestMetrics)]>,
}

impl FastPaths {
    /// Combines fast paths, the busiest first, with the router for everything else. `requests` are the metrics of the
    /// router.
    #[must_use]
    pub fn new(router: Router, fast_paths: Vec<FastPath>, requests: RequestMetrics) -> Self {
        Self {
            router: TowerToHyperService::new(router),
            fast_paths: fast_paths.into_iter().zip(std::iter::repeat(requests)).collect(),
        }
    }
}

impl From<Router> for FastPaths {
    /// A router without fast paths.
    fn from(router: Router) -> Self {
        Self { router: TowerToHyperService::new(router), fast_paths: Arc::new([]) }
    }
}

impl hyper::service::Service<hyper::Request<Incoming>> for FastPaths {
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn call(&self, request: hyper::Request<Incoming>) -> Self::Future {
        let Some((fast_path, requests)) = self.fast_paths.iter().find(|(fast_path, _)| fast_path.takes(&request))
        else {
            return Box::pin(self.router.call(request));
        };
        let (method, route) = (label_of(&fast_path.method), Route::Fixed(fast_path.route));
        let answering = requests.begin(method, &route, request.headers());
        let mut request = request.map(Body::new);
        let warnings = Warnings::begin(&mut request);
        let answer = (fast_path.handler)(request);
        let requests = requests.clone();
        Box::pin(async move {
            let response = requests.measure(method, route, answering, answer).await;
            Ok(warnings.finish(response).await)
        })
    }
}
