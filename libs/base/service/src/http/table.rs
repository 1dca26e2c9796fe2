//! A server's table of routes. Each is declared with the right that it needs.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{self, MethodRouter};
use http::Method;
use serde_json::{Value, json};

use crate::auth::Right;

/// Routes with their rights. [`super::Server`] serves them.
#[derive(Clone)]
#[must_use]
pub struct Routes<S = ()> {
    pub(super) router: Router<S>,
    pub(super) rights: Rights,
}

impl<S> std::fmt::Debug for Routes<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.router.fmt(f)
    }
}

/// The method, the path and the right of each route.
#[derive(Debug, Clone, Default)]
pub(super) struct Rights(Vec<(Method, String, Right)>);

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self {
            router: Router::new(),
            rights: Rights::default(),
        }
    }
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    /// An empty table.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a route for `GET` and `HEAD`.
    pub fn get<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(Method::GET, path, right, routing::get(handler))
    }

    /// Adds a route for `POST`.
    pub fn post<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(Method::POST, path, right, routing::post(handler))
    }

    /// Adds a route for `PUT`.
    pub fn put<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(Method::PUT, path, right, routing::put(handler))
    }

    /// Adds a route for `DELETE`.
    pub fn delete<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(Method::DELETE, path, right, routing::delete(handler))
    }

    fn add(mut self, method: Method, path: &str, right: Right, handler: MethodRouter<S>) -> Self {
        self.rights.0.push((method, path.to_owned(), right));
        self.layered(|router| router.route(path, handler))
    }

    /// Adds other routes.
    pub fn merge(mut self, other: Self) -> Self {
        self.rights.0.extend(other.rights.0);
        self.layered(|router| router.merge(other.router))
    }

    /// Adds other routes below `prefix`.
    pub fn nest(mut self, prefix: &str, other: Self) -> Self {
        let below = |(method, path, right)| (method, format!("{prefix}{path}"), right);
        self.rights.0.extend(other.rights.0.into_iter().map(below));
        self.layered(|router| router.nest(prefix, other.router))
    }

    /// Wraps the routes so far in axum's layers. They run after the right was checked.
    pub fn layered(self, wrap: impl FnOnce(Router<S>) -> Router<S>) -> Self {
        Self {
            router: wrap(self.router),
            ..self
        }
    }

    /// Gives the handlers their state.
    pub fn with_state<T>(self, state: S) -> Routes<T> {
        Routes {
            router: self.router.with_state(state),
            rights: self.rights,
        }
    }
}

impl Rights {
    /// The right of a route. Anything that was not declared is for administrators only.
    pub(super) fn of(&self, method: &Method, route: &str) -> Right {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        let found = self.0.iter().find(|(own, path, _)| path == route && own == method);
        found.map_or(Right::Admin, |(.., right)| *right)
    }

    /// The answer to `GET /rights`.
    pub(super) fn json(&self) -> Value {
        let row = |(method, path, right): &(Method, String, Right)| json!({"method": method.as_str(), "path": path, "public": *right == Right::Public, "roles": right.roles()});
        json!({"items": self.0.iter().map(row).collect::<Vec<_>>()})
    }
}
