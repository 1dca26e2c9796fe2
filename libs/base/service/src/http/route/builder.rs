//! Describes a route.

use axum::routing::MethodRouter;
use schemars::JsonSchema;

use super::spec::{Content, Entry, Header, ResponseSpec, Spec, schema_of};
use crate::http::warnings::Effect;

/// A route with its description. Texts are Markdown. A call overrides what the handler's signature implies.
#[derive(Debug)]
#[must_use]
pub struct Route<S> {
    pub(crate) entry: Entry,
    pub(crate) handler: MethodRouter<S>,
}

impl<S> Route<S> {
    /// Sets the operation's name in generated clients, and its summary. Every route of a document needs them.
    pub fn doc(self, id: &str, summary: &str) -> Self {
        self.with(|spec| (spec.id, spec.summary) = (id.to_owned(), summary.to_owned()))
    }

    /// Adds a longer description.
    pub fn description(self, description: &str) -> Self {
        self.with(|spec| spec.description = Some(description.to_owned()))
    }

    /// Declares what the route does, if that is not the default of its method.
    pub fn effect(self, effect: Effect) -> Self {
        self.with(|spec| spec.effect = effect)
    }

    /// Leaves the call of [`Warnings::check`](crate::http::Warnings::check) to a handler whose own errors take precedence.
    pub fn checked_by_handler(self) -> Self {
        self.with(|spec| spec.is_checked_by_server = false)
    }

    /// Adds error statuses to those that every route may return.
    pub fn errors(self, statuses: &[u16]) -> Self {
        self.with(|spec| spec.errors.extend(statuses))
    }

    /// Names a status with which the handler returns its body. The first call replaces the status of the return type.
    pub fn returns(self, status: u16, description: &str) -> Self {
        self.responds(status, description, Content::Output)
    }

    /// Adds a JSON response that the handler's return type does not show.
    pub fn response<T: JsonSchema>(self, status: u16, description: &str) -> Self {
        self.responds(status, description, Content::Json(schema_of::<T>()))
    }

    /// Adds a text response, such as a page or an event stream.
    pub fn content(self, status: u16, media_type: &str, description: &str) -> Self {
        self.responds(status, description, Content::Text(media_type.to_owned()))
    }

    /// Adds a response without a body.
    pub fn empty(self, status: u16, description: &str) -> Self {
        self.responds(status, description, Content::Empty)
    }

    /// Adds a header to the response with this status.
    pub fn response_header(self, status: u16, name: &str, description: &str) -> Self {
        let header = Header::new(name, description, schema_of::<str>(), false);
        self.with(|spec| spec.response_headers.push((status, header)))
    }

    /// Adds a schema that no body refers to, such as that of a stream's events.
    pub fn component<T: JsonSchema>(self) -> Self {
        self.with(|spec| spec.components.push(schema_of::<T>()))
    }

    /// Sets the JSON request body.
    pub fn request<T: JsonSchema>(self) -> Self {
        self.with(|spec| spec.body = Some(schema_of::<T>())).errors(&[413, 415])
    }

    /// Says that the request body may be left out.
    pub fn optional_body(self) -> Self {
        self.with(|spec| spec.is_body_optional = true)
    }

    /// Adds the fields of `T` as query parameters.
    pub fn query<T: JsonSchema>(self) -> Self {
        self.with(|spec| spec.queries.push(schema_of::<T>()))
    }

    /// Sets the type of the path parameters: a single value, a tuple or a struct.
    pub fn path<T: JsonSchema>(self) -> Self {
        self.with(|spec| spec.path = Some(schema_of::<T>()))
    }

    /// Adds an optional request header.
    pub fn header<T: JsonSchema>(self, name: &str, description: &str) -> Self {
        let header = Header::new(name, description, schema_of::<T>(), false);
        self.with(|spec| spec.headers.push(header))
    }

    /// Adds a request header that must be present.
    pub fn required_header<T: JsonSchema>(self, name: &str, description: &str) -> Self {
        let header = Header::new(name, description, schema_of::<T>(), true);
        self.with(|spec| spec.headers.push(header))
    }

    /// Sets the example of a parameter.
    pub fn example(self, parameter: &str, value: &str) -> Self {
        self.with(|spec| spec.examples.push((parameter.to_owned(), value.to_owned())))
    }

    pub(super) fn output<T: JsonSchema>(self, status: u16) -> Self {
        self.with(|spec| spec.output = Some((status, schema_of::<T>())))
    }

    fn responds(mut self, status: u16, description: &str, content: Content) -> Self {
        self.entry.spec.responses.push(ResponseSpec { status, description: description.to_owned(), content });
        self
    }

    fn with(mut self, change: impl FnOnce(&mut Spec)) -> Self {
        change(&mut self.entry.spec);
        self
    }
}
