//! Decodes a call, and passes it to the handler of its method.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use hyper::body::Incoming;
use prost::Message;
use service::auth::Peer;
use tokio::sync::Notify;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower_service::Service;

use super::rest::Rest;
use super::{stream, subscriptions};

/// The full name of the service.
const SERVICE: &str = "dronedispatch.reporting.v1.ReportingStream";
/// Largest request. It is read before the key is checked.
const REQUEST_MAX_BYTES: usize = 64 * 1024;
/// Longest time from the beginning of a call to its response, or to the opening of its stream.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// What the calls of one connection share.
#[derive(Debug, Clone)]
pub(super) struct Calls {
    pub(super) router: Router,
    pub(super) peer: Peer,
    /// Notified while the connection is in use.
    pub(super) activity: Arc<Notify>,
}

impl Calls {
    pub(super) async fn respond(self, request: http::Request<Incoming>) -> http::Response<Body> {
        self.activity.notify_one();
        let content_type = request.headers().get(CONTENT_TYPE);
        let is_grpc = content_type.is_some_and(|name| name.as_bytes().starts_with(b"application/grpc"));
        if !is_grpc || request.method() != Method::POST {
            // Errors of gRPC have the status 200, which an HTTP client would take for a success.
            let mut response = Status::invalid_argument("this port serves only gRPC").into_http();
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return response;
        }
        let late = |_| Status::deadline_exceeded(format!("the call took more than {CALL_TIMEOUT:?}")).into_http();
        timeout(CALL_TIMEOUT, self.dispatch(request)).await.unwrap_or_else(late)
    }

    async fn dispatch(self, request: http::Request<Incoming>) -> http::Response<Body> {
        let (rest, activity) = (&Rest::new(self.router, self.peer, request.headers()), &self.activity);
        let path = request.uri().path().trim_start_matches('/');
        match path.split_once('/') {
            Some((SERVICE, "StreamReports")) => {
                let handler = Handler(|message| stream::open(rest, message, Arc::clone(activity)));
                grpc().server_streaming(handler, request).await
            }
            Some((SERVICE, "ManageSubscription")) => {
                let handler = Handler(|message| unary(subscriptions::manage(rest, message)));
                grpc().unary(handler, request).await
            }
            Some((SERVICE, "GetDeliveryStatus")) => {
                let handler = Handler(|message| unary(subscriptions::delivery_status(rest, message)));
                grpc().unary(handler, request).await
            }
            _ => {
                let expected = "StreamReports, ManageSubscription or GetDeliveryStatus";
                Status::unimplemented(format!("no method {path:.200}; expected {expected} of {SERVICE}")).into_http()
            }
        }
    }
}

fn grpc<Out, In>() -> Grpc<ProstCodec<Out, In>>
where
    Out: Message + 'static,
    In: Message + Default + 'static,
{
    Grpc::new(ProstCodec::default()).max_decoding_message_size(REQUEST_MAX_BYTES)
}

async fn unary<Out>(message: impl Future<Output = Result<Out, Status>>) -> Result<Response<Out>, Status> {
    message.await.map(Response::new)
}

/// A function as the service that tonic calls.
struct Handler<F>(F);

impl<F, In, Out, Fut> Service<Request<In>> for Handler<F>
where
    F: FnMut(In) -> Fut,
    Fut: Future<Output = Result<Response<Out>, Status>>,
{
    type Response = Response<Out>;
    type Error = Status;
    type Future = Fut;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<In>) -> Fut {
        self.0(request.into_inner())
    }
}
