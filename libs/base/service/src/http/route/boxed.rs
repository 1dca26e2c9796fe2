//! One handler type for all routes of a server, because axum compiles its adapters again for each type.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::Response;
use futures_util::future::BoxFuture;

type Responding = BoxFuture<'static, Response>;

/// Any handler with the state `S`.
#[derive(Clone)]
pub(crate) struct Boxed<S>(Arc<dyn Fn(Request, S) -> Responding + Send + Sync>);

impl<S> Boxed<S> {
    pub(crate) fn new<T>(handler: impl Handler<T, S>) -> Self {
        Self(Arc::new(move |request, state| Box::pin(handler.clone().call(request, state))))
    }
}

impl<S: Clone + 'static> Handler<Self, S> for Boxed<S> {
    type Future = Responding;

    fn call(self, request: Request, state: S) -> Responding {
        (self.0)(request, state)
    }
}
