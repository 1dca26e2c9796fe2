//! Short cuts past the router, for the few calls that are so frequent and so cheap that routing costs as much as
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

/// A short cut for requests with a method and a path.
pub struct ShortCut {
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

impl std::fmt::Debug for ShortCut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ShortCut({} {})", self.method, self.path)
    }
}

impl ShortCut {
    /// A short cut to a router's handler with its state, for paths that begin with `path` and bodies of at most
    /// `body_limit_bytes`.
    pub fn to<H, T, S>(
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
    pub fn to_whole<H, T, S>(
        state: &S,
        body_limit_bytes: usize,
        (method, path): (Method, &'static str),
        handler: H,
    ) -> Self
    where
        H: Handler<T, S> + Sync,
        S: Clone + Send + Sync + 'static,
    {
        Self {
            whole: true,
            ..Self::to(state, body_limit_bytes, (method, path, path), handler)
        }
    }

    /// The same short cut behind a guard.
    pub(super) fn guarded(self, guard: Arc<dyn Guard>, right: Right) -> Self {
        let inner = Arc::new(self.handler);
        let handler = Box::new(move |request| {
            let inner = Arc::clone(&inner);
            Arc::clone(&guard).protect(right, request, Box::new(move |request| inner(request)))
        });
        Self { handler, ..self }
    }

    /// The same short cut for the requests that fit the server's memory.
    pub(super) fn admitted(self, admission: Arc<Admission>) -> Self {
        let inner = self.handler;
        let handler = Box::new(move |request| admission.admit(request, &inner));
        Self { handler, ..self }
    }

    fn takes(&self, request: &hyper::Request<Incoming>) -> bool {
        let path = request.uri().path();
        let is_there = if self.whole {
            path == self.path
        } else {
            path.starts_with(self.path)
        };
        is_there && request.method() == self.method
    }
}

/// A router with short cuts. Clones share it.
#[derive(Debug, Clone)]
pub struct ShortCuts {
    router: TowerToHyperService<Router>,
    short_cuts: Arc<[(ShortCut, RequestMetrics)]>,
}

impl ShortCuts {
    /// Combines short cuts, the busiest first, with the router for everything else. `requests` are the metrics of the
    /// router.
    #[must_use]
    pub fn new(router: Router, short_cuts: Vec<ShortCut>, requests: RequestMetrics) -> Self {
        Self {
            router: TowerToHyperService::new(router),
            short_cuts: short_cuts.into_iter().zip(std::iter::repeat(requests)).collect(),
        }
    }
}

impl From<Router> for ShortCuts {
    /// A router without short cuts.
    fn from(router: Router) -> Self {
        Self {
            router: TowerToHyperService::new(router),
            short_cuts: Arc::new([]),
        }
    }
}

impl hyper::service::Service<hyper::Request<Incoming>> for ShortCuts {
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>> + Send>>;

    fn call(&self, request: hyper::Request<Incoming>) -> Self::Future {
        let Some((short_cut, requests)) = self.short_cuts.iter().find(|(short_cut, _)| short_cut.takes(&request))
        else {
            return Box::pin(self.router.call(request));
        };
        let (method, route) = (label_of(&short_cut.method), Route::Fixed(short_cut.route));
        let answering = requests.begin(method, &route, request.headers());
        let mut request = request.map(Body::new);
        let warnings = Warnings::begin(&mut request);
        let answer = (short_cut.handler)(request);
        let requests = requests.clone();
        Box::pin(async move {
            let response = requests.measure(method, route, answering, answer).await;
            Ok(warnings.finish(response).await)
        })
    }
}
