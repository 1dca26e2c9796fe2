//! Spans: pieces of work with a beginning and an end.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use crate::context::Context;
use crate::ids::{SpanContext, SpanId};

/// The kind of a span, as OpenTelemetry defines it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Work of the service itself.
    Internal,
    /// Answers a request.
    Server,
    /// Waits for the answer of another service.
    Client,
    /// Publishes a message on the bus.
    Producer,
    /// Handles a message from the bus.
    Consumer,
}

/// The value of an attribute.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A text.
    Text(Cow<'static, str>),
    /// A whole number.
    Int(i64),
    /// Any other number.
    Float(f64),
}

impl From<&'static str> for Value {
    fn from(text: &'static str) -> Self {
        Self::Text(Cow::Borrowed(text))
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(Cow::Owned(text))
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::Float(number)
    }
}

/// A finished span.
#[derive(Debug, Clone, PartialEq)]
pub struct SpanData {
    /// Its trace and its id.
    pub context: SpanContext,
    /// Its parent. `None` for the first span of a trace.
    pub parent: Option<SpanId>,
    /// The `tracestate` it came with.
    pub state: Option<Arc<str>>,
    /// Its name: short, and with few different values, such as `POST /deliveries`.
    pub name: Cow<'static, str>,
    /// Its kind.
    pub kind: Kind,
    /// When it began, Unix nanoseconds.
    pub started_ns: u64,
    /// When it ended, Unix nanoseconds; not before it began.
    pub ended_ns: u64,
    /// Its attributes, with names from OpenTelemetry's conventions where they exist.
    pub attributes: Vec<(&'static str, Value)>,
    /// What went wrong, if something did.
    pub error: Option<String>,
}

/// A span that has begun. It ends when it is dropped. A span that is not recorded costs nothing and passes on the
/// context it was given.
pub struct Span {
    /// The context for its children.
    context: Context,
    recorded: Option<(Box<SpanData>, Arc<dyn Sink>)>,
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let recorded = self.recorded.as_ref().map(|(data, _)| data);
        f.debug_struct("Span").field("context", &self.context).field("recorded", &recorded).finish()
    }
}

impl Span {
    /// Creates a span that is not recorded.
    #[must_use]
    pub fn unrecorded(context: Context) -> Self {
        Self { context, recorded: None }
    }

    pub(crate) fn recorded(context: Context, data: SpanData, sink: Arc<dyn Sink>) -> Self {
        Self { context, recorded: Some((Box::new(data), sink)) }
    }

    /// The context for its children.
    #[must_use]
    pub fn context(&self) -> &Context {
        &self.context
    }

    /// Whether it is recorded. If not, costly attributes need not be computed.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.recorded.is_some()
    }

    /// Adds an attribute.
    pub fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        if let Some((data, _)) = &mut self.recorded {
            data.attributes.push((name, value.into()));
        }
    }

    /// Adds an attribute that is computed only if the span is recorded.
    pub fn set_with<V: Into<Value>>(&mut self, name: &'static str, value: impl FnOnce() -> V) {
        if let Some((data, _)) = &mut self.recorded {
            data.attributes.push((name, value().into()));
        }
    }

    /// Marks the span as failed, with the reason.
    pub fn failed(&mut self, why: impl fmt::Display) {
        if let Some((data, _)) = &mut self.recorded {
            data.error = Some(why.to_string());
        }
    }

    /// Drops the span without recording it.
    pub fn discard(mut self) {
        self.recorded = None;
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        if let Some((mut data, sink)) = self.recorded.take() {
            data.ended_ns = now_ns().max(data.started_ns);
            sink.take(*data);
        }
    }
}

/// Receives finished spans. It is called wherever a span ends, so it must neither wait nor fail. If it cannot take a
/// span, it drops and counts it.
pub trait Sink: Send + Sync {
    /// Takes a span.
    fn take(&self, span: SpanData);
}

/// The time for spans. All services on one machine use the system's clock, so that their spans fit together.
pub(crate) fn now_ns() -> u64 {
    u64::try_from(clock::since_epoch().as_nanos()).unwrap_or(u64::MAX)
}
