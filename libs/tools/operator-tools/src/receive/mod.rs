//! `dronedispatch receive`: a receiver of webhooks and of workflows' calls, to see what arrives and to try out what happens when it does not.

mod registration;

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use clap::Args as ClapArgs;
use http::{HeaderMap, Method, StatusCode, Uri};
use lru::LruCache;
use outbound::signature::{self, is_signed};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use service::Shutdown;
use service::auth::ClientArgs;
use service::http::{Limits, serve_router};
use service::settings::{Share, non_negative_sec, share};
use tokio::net::TcpListener;

use crate::connection::{Lookup, Target};
use crate::ports::PortBase;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// The header that tells calls of workflows apart.
const KEY: &str = "idempotency-key";
/// Messages whose number of arrivals is remembered.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(100_000).unwrap();

/// Run a test webhook receiver, or a mock service for workflows
///
/// Prints requests, and fails on demand. It registers with the distributor for all order events, under the name
/// `receive`. With --service it registers with the workflow service instead. `GET /ledger` shows how often each message
/// or call has arrived.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// Port to listen on; 0 picks a free port. The default is also Consul's usual port
    #[arg(long, default_value = "8500", value_name = "PORT")]
    pub port: u16,

    /// Where to register, http://host:port; by default the local lb
    #[arg(long, env = "LB_URL", value_name = "URL")]
    pub url: Option<String>,

    /// Where that is
    #[command(flatten)]
    pub port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// How the distributor reaches this receiver; by default http://127.0.0.1:PORT/
    #[arg(long, value_name = "URL")]
    pub endpoint: Option<String>,

    /// Comma-separated events to register for; `*` is a wildcard
    #[arg(long, default_value = "delivery_*", value_delimiter = ',', value_name = "EVENTS")]
    pub events: Vec<String>,

    /// The secret of a destination that you have registered yourself: this command then registers nothing
    #[arg(long, env = "WEBHOOK_SECRET", hide_env_values = true, value_name = "SECRET")]
    pub secret: Option<String>,

    /// Mock a service: register under this name for workflows, and respond to each call with {"id":NUMBER}
    #[arg(long, value_name = "NAME", conflicts_with_all = ["secret", "events"])]
    pub service: Option<String>,

    /// Status codes of the first responses, such as 500,500,200; all later ones are 200
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(200..=599), value_name = "STATUSES")]
    pub answer: Vec<u16>,

    /// Delay before each response, seconds
    #[arg(long, default_value = "0", value_parser = non_negative_sec, value_name = "SEC")]
    pub delay: f64,

    /// Fraction of responses to drop, 0 to 1
    #[arg(long, default_value = "0", value_parser = share, value_name = "SHARE")]
    pub lose_answers: Share,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| receive(args, shutdown)), COULD_NOT_RUN)
}

/// What the requests share.
struct Receiver {
    /// The secret that signs webhooks. Calls of workflows are not signed.
    secret: Option<String>,
    delay: Duration,
    lose_answers: f64,
    answers: Mutex<VecDeque<u16>>,
    arrivals: Mutex<LruCache<String, Arrivals>>,
    /// Signalled when nobody reads the output any more.
    closed: Shutdown,
}

/// The arrivals of one message id.
#[derive(Debug, Clone, Copy)]
struct Arrivals {
    /// The position of this id among all ids, in order of first arrival.
    number: usize,
    count: u32,
}

async fn receive(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, args.port));
    let listener = service::net::bind("receive", address, "choose another with --port").await?;
    let address = listener.local_addr()?;
    let api = || {
        let target = Target::choose(&Lookup::LB, args.url.as_deref(), args.port_base)?;
        target.announce();
        target.client(&args.client.credentials()?)
    };
    let endpoint = args.endpoint.clone().unwrap_or_else(|| format!("http://{address}/"));
    let (secret, registration) = match (&args.service, &args.secret) {
        (Some(name), _) => (None, Some(registration::of_service(api()?, &endpoint, name).await?)),
        (None, Some(secret)) => (Some(secret.clone()), None),
        (None, None) => {
            let (secret, registration) = registration::of_webhooks(api()?, &endpoint, &args.events).await?;
            (Some(secret), Some(registration))
        }
    };
    screen::print(&format!("receiving at http://{address}; Ctrl-C ends it\n"))?;
    serve(args, listener, secret, shutdown).await;
    if let Some(registration) = registration {
        registration.end().await?;
    }
    Ok(0)
}

async fn serve(args: &Args, listener: TcpListener, secret: Option<String>, shutdown: Shutdown) {
    let receiver = Arc::new(Receiver {
        secret,
        delay: Duration::try_from_secs_f64(args.delay).unwrap_or_default(),
        lose_answers: args.lose_answers.0,
        answers: Mutex::new(args.answer.iter().copied().collect()),
        arrivals: Mutex::new(LruCache::new(REMEMBERED)),
        closed: shutdown.clone(),
    });
    let router = Router::new().route("/ledger", get(ledger)).fallback(take).with_state(receiver);
    serve_router(listener, router, Limits::default(), shutdown).await;
}

/// The response to a call of a workflow. A repeated call gets the same id.
#[derive(Serialize)]
struct Receipt {
    id: usize,
}

async fn take(
    State(receiver): State<Arc<Receiver>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> Response {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let id = header(if receiver.secret.is_some() { signature::ID } else { KEY });
    let arrivals = {
        let mut known = receiver.arrivals.lock();
        let number = known.len() + 1;
        let arrivals = known.get_or_insert_mut(id.to_owned(), || Arrivals { number, count: 0 });
        arrivals.count += 1;
        *arrivals
    };
    let answer = receiver.answers.lock().pop_front();
    let status = answer.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or(StatusCode::OK);
    let is_lost = rand::random_bool(receiver.lose_answers);
    let what = match &receiver.secret {
        Some(secret) => {
            let timestamp = header(signature::TIMESTAMP);
            message(&body, is_signed(secret, id, timestamp, &body, header(signature::SIGNATURE)))
        }
        None => format!("{method} {}  {}", screen::name(&uri.to_string()), screen::name(&body)),
    };
    if screen::print(&line(&what, arrivals.count, status, is_lost)).is_err() {
        receiver.closed.stop();
    }
    tokio::time::sleep(receiver.delay).await;
    if is_lost {
        // The body fails in mid-stream, which breaks the connection.
        let broken = futures_util::stream::iter([Err::<String, _>(std::io::Error::other("lost on purpose"))]);
        return Body::from_stream(broken).into_response();
    }
    if receiver.secret.is_none() && status.is_success() {
        return (status, axum::Json(Receipt { id: arrivals.number })).into_response();
    }
    status.into_response()
}

/// `delivery_completed  01a2…  signed`
fn message(body: &str, is_signed: bool) -> String {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let text = |value: &Value| value.as_str().map(|text| screen::name(text).into_owned());
    let data = &body["data"];
    let what = text(&data["reference"]).or_else(|| text(&data["id"])).unwrap_or_default();
    let signed = if is_signed { "signed" } else { "NOT SIGNED with this secret" };
    format!("{:<20} {what}  {signed}", text(&body["type"]).unwrap_or_default())
}

fn line(what: &str, arrivals: u32, status: StatusCode, is_lost: bool) -> String {
    let again = if arrivals > 1 { format!(", arrival {arrivals}") } else { String::new() };
    let answer = if is_lost { "the answer is lost".to_owned() } else { format!("answered {}", status.as_u16()) };
    format!("{what}{again}, {answer}\n")
}

/// The response of `GET /ledger`.
#[derive(Serialize)]
struct Ledger {
    /// How often each id has arrived.
    arrivals: BTreeMap<String, u32>,
    messages: usize,
}

async fn ledger(State(receiver): State<Arc<Receiver>>) -> axum::Json<Ledger> {
    let known = receiver.arrivals.lock();
    axum::Json(Ledger {
        arrivals: known.iter().map(|(id, known)| (id.clone(), known.count)).collect(),
        messages: known.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_what_came_and_what_was_answered() {
        let body = r#"{"type":"delivery_completed","data":{"id":"1","reference":"A-1042"}}"#;
        let shown = line(&message(body, true), 1, StatusCode::OK, false);
        assert_eq!(shown, "delivery_completed   A-1042  signed, answered 200\n");
        let shown = line(&message("no JSON", false), 2, StatusCode::OK, true);
        assert!(shown.contains("NOT SIGNED") && shown.contains("arrival 2, the answer is lost"), "{shown}");
    }
}
