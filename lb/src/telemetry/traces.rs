//! Requests as parts of traces.
//!
//! A request with a valid `traceparent` continues that trace, and any other request begins a new one. The gateway gets
//! the load balancer's span as the parent. This happens only if traces are exported. Otherwise `traceparent` is
//! forwarded like any other header.

use trace::{Context, Kind, Span, TRACEPARENT, TRACESTATE, Tracer};

use crate::error::ProxyError;
use crate::telemetry::access_entry::Entry;

/// Health checks and metrics begin no trace.
const UNTRACED_PATHS: [&[u8]; 3] = [b"/health", b"/ready", b"/metrics"];

/// The trace headers of a request.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    parent: Option<Vec<u8>>,
    /// The number of `traceparent` headers. If there is more than one, they are ignored.
    parents: usize,
    /// `tracestate`, which may be split over several headers.
    state: Option<String>,
}

impl Incoming {
    /// Reads a trace header. Returns false for any other header.
    pub(crate) fn capture(&mut self, name: &str, value: &[u8]) -> bool {
        if name.eq_ignore_ascii_case(TRACEPARENT) {
            self.parents += 1;
            self.parent = Some(value.to_vec());
        } else if name.eq_ignore_ascii_case(TRACESTATE) {
            let piece = String::from_utf8_lossy(value);
            self.state = Some(match self.state.take() {
                Some(before) => format!("{before},{piece}"),
                None => piece.into_owned(),
            });
        } else {
            return false;
        }
        true
    }

    /// Begins the span of the request, if it is part of a trace or may begin one.
    pub(crate) fn begin(self, tracer: &Tracer, method: &str, path: &[u8]) -> Option<Span> {
        let parent = self.parent.filter(|_| self.parents == 1);
        let context = Context::read(parent.as_deref(), self.state.as_deref(), None);
        if context.span.is_none() && UNTRACED_PATHS.contains(&path) {
            return None;
        }
        // Clients can invent any number of methods.
        let known = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"];
        let method = known.into_iter().find(|known| *known == method).unwrap_or("_OTHER");
        let mut span = tracer.begin(context, Kind::Server, method);
        span.set("http.request.method", method);
        Some(span)
    }
}

/// Ends the span of a request, with the fields of the access log as attributes.
pub(crate) fn end(mut span: Span, entry: &Entry, error: Option<&ProxyError>) {
    if !span.is_recorded() {
        return;
    }
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    span.set("url.path", text(&entry.path));
    span.set("request.id", text(&entry.request_id));
    span.set("client.address", entry.client.to_canonical().to_string());
    span.set("http.response.status_code", i64::from(entry.status));
    if let Some((gateway, _)) = entry.upstream {
        span.set("lb.gateway", gateway.to_string());
    }
    match error {
        Some(error) => span.failed(error),
        None if entry.status >= 500 => span.failed(entry.status),
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trace::{Sink, SpanData};

    use super::*;

    struct NullSink;

    impl Sink for NullSink {
        fn take(&self, _: SpanData) {}
    }

    const PARENT: &[u8] = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn begun(headers: &[(&str, &[u8])], path: &[u8]) -> Option<Context> {
        let tracer = Tracer::new(Box::new(NullSink), 1.0, Arc::new(|| 7));
        let mut incoming = Incoming::default();
        for (name, value) in headers {
            assert!(incoming.capture(name, value), "{name}");
        }
        assert!(!incoming.capture("user-agent", b"x") && !incoming.capture("traceparents", b"x"));
        incoming.begin(&tracer, "POST", path).map(|span| span.context().clone())
    }

    fn trace_of(context: Option<Context>) -> Option<String> {
        context?.span.map(|span| span.trace_id.to_string())
    }

    #[test]
    fn a_valid_trace_is_continued_and_an_invalid_one_is_replaced() {
        const THEIRS: &str = "0af7651916cd43dd8448eb211c80319c";
        let state: [(&str, &[u8]); 2] = [("TraceState", b"a=1"), ("tracestate", b"b=2")];
        let context = begun(&[&[("Traceparent", PARENT)], state.as_slice()].concat(), b"/deliveries");
        assert_eq!(context.as_ref().and_then(|context| context.state.as_deref()), Some("a=1,b=2"));
        assert_ne!(context.as_ref().unwrap().span.unwrap().traceparent().as_bytes(), PARENT, "a span of its own");
        assert_eq!(trace_of(context).as_deref(), Some(THEIRS));
        for headers in [
            [&[("traceparent", b"00-xyz".as_slice())], state.as_slice()].concat(),
            vec![("traceparent", PARENT), ("traceparent", PARENT)],
            state.to_vec(),
            Vec::new(),
        ] {
            let context = begun(&headers, b"/deliveries");
            assert_eq!(context.as_ref().and_then(|context| context.state.clone()), None);
            assert!(trace_of(context).is_some_and(|id| id != THEIRS), "{headers:?}");
        }
        assert_eq!(trace_of(begun(&[("traceparent", PARENT)], b"/health")).as_deref(), Some(THEIRS));
        assert!(begun(&[], b"/health").is_none());
    }
}
