//! The trace and the id that accompany a request through all services.
//!
//! `traceparent` is read and written strictly by the W3C Recommendation *Trace Context* (level 1, 2021). `tracestate`
//! is passed on unchanged, or left out if it is invalid. Without a recording [`Tracer`], an incoming context is still
//! passed on, but nothing is recorded or allocated. This crate does not use the network: finished spans go to a
//! [`Sink`].
//!
//! - [`SpanContext`]: trace id, span id, and whether the trace is recorded. [`Traceparent`]: its text.
//! - [`Context`]: a span context with `tracestate` and the request's id for logs.
//! - [`Tracer`] and [`Span`]: begin and end spans.
//! - [`Scope`]: the context and tracer of the current task. Calls to the KV, messages on the bus and log lines find
//!   them there.

mod context;
mod ids;
mod scope;
mod span;
mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod tracer;

pub use context::{Context, REQUEST_ID, TRACEPARENT, TRACESTATE};
pub use ids::{ParseError, SpanContext, SpanId, TraceId, Traceparent};
pub use scope::{Scope, carried, current, with_current, within};
pub use span::{Kind, Sink, Span, SpanData, Value};
pub use tracer::{Random, Tracer};
