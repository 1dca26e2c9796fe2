//! Infers a route's description from the signature of its handler.

use axum::body::{Body, Bytes};
use axum::extract::{Extension, OriginalUri, RawQuery, Request, State};
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};
use axum::routing::{self, MethodRouter};
use http::{HeaderMap, Method, StatusCode, Uri};
use schemars::JsonSchema;
use serde::Serialize;

use super::boxed::Boxed;
use super::builder::Route;
use super::spec::{Entry, Spec};
use crate::auth::{Principal, Right};
use crate::http::extract::{Json, Path, Query};
use crate::http::warnings::{Effect, Warnings};

/// An argument of a handler.
pub trait Input {
    /// Adds what the argument reads from the request. By default that is nothing that the document shows.
    fn describe<S>(route: Route<S>) -> Route<S> {
        route
    }
}

/// The return type of a handler.
pub trait Output {
    /// Adds the response. By default the route has to describe it.
    fn describe<S>(route: Route<S>) -> Route<S> {
        route
    }
}

/// An async function whose arguments are [`Input`]s and whose result is an [`Output`]. `T` is as in axum's [`Handler`].
pub trait Signature<T> {
    /// Adds the arguments and the result.
    fn describe<S>(route: Route<S>) -> Route<S>;
}

macro_rules! signatures {
    ($(($($argument:ident)*))*) => {$(
        impl<F, Fut, M, $($argument: Input),*> Signature<(M, $($argument,)*)> for F
        where
            F: FnOnce($($argument),*) -> Fut,
            Fut: Future<Output: Output>,
        {
            fn describe<S>(route: Route<S>) -> Route<S> {
                $(let route = $argument::describe(route);)*
                <Fut::Output as Output>::describe(route)
            }
        }
    )*};
}

signatures!(() (A) (A B) (A B C) (A B C D) (A B C D E) (A B C D E G) (A B C D E G H) (A B C D E G H I));

macro_rules! methods {
    ($($name:ident $method:ident),*) => {$(
        #[doc = concat!("A route for `", stringify!($method), "` that requires `right`.")]
        pub fn $name<H, T: 'static, S>(path: &str, right: Right, handler: H) -> Route<S>
        where
            H: Handler<T, S> + Signature<T>,
            S: Clone + Send + Sync + 'static,
        {
            let mut route = undescribed(Method::$method, path, right, routing::$name(Boxed::new(handler)));
            route.entry.spec.is_checked_by_server = true;
            H::describe(route)
        }
    )*};
}

methods!(get GET, post POST, put PUT, patch PATCH, delete DELETE);

pub(crate) fn undescribed<S>(method: Method, path: &str, right: Right, handler: MethodRouter<S>) -> Route<S> {
    let spec = Spec { effect: Effect::of(&method), ..Spec::default() };
    let entry = Entry { method, path: path.to_owned(), right, spec };
    Route { entry, handler }
}

/// Implements [`Input`] or [`Output`] for a wrapper around `T`.
macro_rules! describe {
    ($trait:ident for $type:ty where T: $bound:ident $(, $other:ident)* => |$route:ident| $described:expr) => {
        impl<T: $bound $(, $other)*> $trait for $type {
            fn describe<S>($route: Route<S>) -> Route<S> {
                $described
            }
        }
    };
}

describe!(Input for Json<T> where T: JsonSchema => |route| route.request::<T>());
describe!(Input for Query<T> where T: JsonSchema => |route| route.query::<T>());
describe!(Input for Path<T> where T: JsonSchema => |route| route.path::<T>());
describe!(Input for Option<T> where T: Input => |route| T::describe(route));
describe!(Input for Result<T, E> where T: Input, E => |route| T::describe(route));
impl<T> Input for State<T> {}
impl<T> Input for Extension<T> {}
impl Input for Principal {}
impl Input for Warnings {}
impl Input for HeaderMap {}
impl Input for Method {}
impl Input for Uri {}
impl Input for OriginalUri {}
impl Input for RawQuery {}
impl Input for Request {}
impl Input for Body {}
impl Input for Bytes {}

describe!(Output for Json<T> where T: JsonSchema => |route| route.output::<T>(200));
describe!(Output for axum::Json<T> where T: JsonSchema => |route| route.output::<T>(200));
describe!(Output for Created<T> where T: JsonSchema => |route| route.output::<T>(201));
describe!(Output for Accepted<T> where T: JsonSchema => |route| route.output::<T>(202));
describe!(Output for Result<T, E> where T: Output, E => |route| T::describe(route));
describe!(Output for (A, T) where T: Output, A => |route| T::describe(route));
describe!(Output for (A, B, T) where T: Output, A, B => |route| T::describe(route));
impl Output for Response {}

/// A JSON response with the status 201.
#[derive(Debug, Clone, Copy)]
pub struct Created<T>(pub T);

/// A JSON response with the status 202.
#[derive(Debug, Clone, Copy)]
pub struct Accepted<T>(pub T);

impl<T: Serialize> IntoResponse for Created<T> {
    fn into_response(self) -> Response {
        (StatusCode::CREATED, Json(self.0)).into_response()
    }
}

impl<T: Serialize> IntoResponse for Accepted<T> {
    fn into_response(self) -> Response {
        (StatusCode::ACCEPTED, Json(self.0)).into_response()
    }
}
