//! A kvfront that responds from a script.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use axum::http::{Method, StatusCode, Uri};
use axum::{Json, Router};
use kv_api::RingStatus;
use serde_json::{Value, json};
use tokio::net::TcpListener;

/// The request that is expected, such as `PUT /ring`, and the response to it.
pub(super) type Step = (&'static str, u16, Value);

pub(super) const GET: &str = "GET /ring/change";
pub(super) const PUT: &str = "PUT /ring";
pub(super) const PREVIEW: &str = "POST /ring/preview";
pub(super) const DELETE: &str = "DELETE /ring/change";

pub(super) fn shows(request: &'static str, status: &RingStatus) -> Step {
    (request, if request == PUT { 202 } else { 200 }, json!(status))
}

pub(super) fn fails(request: &'static str, code: u16, detail: &str) -> Step {
    (request, code, json!({"detail": detail}))
}

pub(super) fn loses(request: &'static str) -> Step {
    (request, 503, json!({"detail": "the deadline has passed", "outcome": "unknown"}))
}

pub(super) struct Mock {
    pub(super) url: String,
    requests: Arc<Mutex<Vec<(String, String)>>>,
}

impl Mock {
    /// Takes the steps in order, and repeats the last one. Any other request gets 418.
    pub(super) async fn start(steps: impl Into<VecDeque<Step>>) -> Self {
        let (steps, requests) = (Arc::new(Mutex::new(steps.into())), Arc::<Mutex<Vec<_>>>::default());
        let noted = Arc::clone(&requests);
        let respond = move |method: Method, uri: Uri, body: String| {
            let request = format!("{method} {uri}");
            let mut steps = steps.lock().unwrap();
            let (expected, code, response) = steps[0].clone();
            if steps.len() > 1 {
                steps.pop_front();
            }
            let (code, response) = if request == expected {
                (StatusCode::from_u16(code).unwrap(), response)
            } else {
                (StatusCode::IM_A_TEAPOT, json!({"detail": format!("{request} instead of {expected}")}))
            };
            noted.lock().unwrap().push((request, body));
            std::future::ready((code, Json(response)))
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, Router::new().fallback(respond)).await });
        Self { url, requests }
    }

    /// The bodies of the requests of one kind so far.
    pub(super) fn bodies(&self, kind: &str) -> Vec<Value> {
        let requests = self.requests.lock().unwrap();
        let of_kind = requests.iter().filter(|(request, _)| request == kind);
        of_kind.map(|(_, body)| serde_json::from_str(body).unwrap_or_default()).collect()
    }
}
