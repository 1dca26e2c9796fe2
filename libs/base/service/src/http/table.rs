//! A server's table of routes. Each is declared with the right that it needs, and with its description.

use axum::Router;
use axum::handler::Handler;
use axum::routing;
use http::Method;
use serde::Serialize;

use super::route::spec::Entry;
use super::route::{Boxed, Route, undescribed};
use crate::auth::{Right, Role};

/// Routes with their rights. [`super::Server`] serves them.
#[derive(Clone)]
#[must_use]
pub struct Routes<S = ()> {
    pub(super) router: Router<S>,
    pub(super) table: Table,
}

impl<S> std::fmt::Debug for Routes<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.router.fmt(f)
    }
}

/// The rights and descriptions of routes, without their handlers.
#[derive(Debug, Clone, Default)]
pub struct Table(pub(super) Vec<Entry>);

/// The body of `GET /rights`.
#[derive(Serialize)]
pub(super) struct RightList {
    items: Vec<RouteRight>,
}

#[derive(Serialize)]
struct RouteRight {
    method: String,
    path: String,
    public: bool,
    roles: Vec<Role>,
}

impl<S: Clone + Send + Sync + 'static> Default for Routes<S> {
    fn default() -> Self {
        Self { router: Router::new(), table: Table::default() }
    }
}

impl<S: Clone + Send + Sync + 'static> Routes<S> {
    /// An empty table.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds described routes. The OpenAPI document lists them under `tag`.
    pub fn group(self, tag: &str, routes: impl IntoIterator<Item = Route<S>>) -> Self {
        routes.into_iter().fold(self, |routes, mut route| {
            tag.clone_into(&mut route.entry.spec.tag);
            routes.add(route)
        })
    }

    /// Adds a route for `GET` and `HEAD`. Like those of the next three methods, it has no description.
    pub fn get<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(undescribed(Method::GET, path, right, routing::get(Boxed::new(handler))))
    }

    /// Adds a route for `POST`.
    pub fn post<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(undescribed(Method::POST, path, right, routing::post(Boxed::new(handler))))
    }

    /// Adds a route for `PUT`.
    pub fn put<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(undescribed(Method::PUT, path, right, routing::put(Boxed::new(handler))))
    }

    /// Adds a route for `PATCH`.
    pub fn patch<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(undescribed(Method::PATCH, path, right, routing::patch(Boxed::new(handler))))
    }

    /// Adds a route for `DELETE`.
    pub fn delete<T: 'static>(self, path: &str, right: Right, handler: impl Handler<T, S>) -> Self {
        self.add(undescribed(Method::DELETE, path, right, routing::delete(Boxed::new(handler))))
    }

    fn add(mut self, Route { entry, handler }: Route<S>) -> Self {
        self.router = self.router.route(&entry.path, handler);
        self.table.0.push(entry);
        self
    }

    /// Adds other routes.
    pub fn merge(mut self, other: Self) -> Self {
        self.table.0.extend(other.table.0);
        self.layered(|router| router.merge(other.router))
    }

    /// Adds other routes below `prefix`.
    pub fn nest(mut self, prefix: &str, other: Self) -> Self {
        let other = other.each(|entry| entry.path.insert_str(0, prefix));
        self.table.0.extend(other.table.0);
        self.layered(|router| router.nest(prefix, other.router))
    }

    /// Leaves the routes so far out of the OpenAPI document.
    pub fn hidden(self) -> Self {
        self.each(|entry| entry.spec.is_hidden = true)
    }

    /// Appends `suffix` to the operation ids so far, for routes that are served under a second prefix.
    pub fn id_suffix(self, suffix: &str) -> Self {
        self.each(|entry| entry.spec.id += suffix)
    }

    fn each(mut self, change: impl FnMut(&mut Entry)) -> Self {
        self.table.0.iter_mut().for_each(change);
        self
    }

    /// What an OpenAPI document is derived from.
    #[must_use]
    pub fn table(&self) -> Table {
        self.table.clone()
    }

    /// Wraps the routes so far in axum's layers. They run after the right was checked.
    pub fn layered(self, wrap: impl FnOnce(Router<S>) -> Router<S>) -> Self {
        Self { router: wrap(self.router), ..self }
    }

    /// Gives the handlers their state.
    pub fn with_state<T>(self, state: S) -> Routes<T> {
        Routes { router: self.router.with_state(state), table: self.table }
    }
}

impl Table {
    /// The right of a route. Anything that was not declared is for administrators only.
    pub(super) fn right_of(&self, method: &Method, route: &str) -> Right {
        self.entry(method, route).map_or(Right::Admin, |entry| entry.right)
    }

    pub(super) fn entry(&self, method: &Method, route: &str) -> Option<&Entry> {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        self.0.iter().find(|it| it.path == route && it.method == method)
    }

    pub(super) fn rights(&self) -> RightList {
        let items = self.0.iter().map(|entry| RouteRight {
            method: entry.method.to_string(),
            path: entry.path.clone(),
            public: entry.right == Right::Public,
            roles: entry.right.roles(),
        });
        RightList { items: items.collect() }
    }
}
