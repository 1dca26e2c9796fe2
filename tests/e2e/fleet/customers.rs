//! Customers who order through lb and the gateways. Their orders have every urgency; some are outside the area, and some are cancelled.

use std::time::{Duration, Instant};

use domain::delivery::{Delivery, DeliveryStatus, REASON_DRONE_LOST, REASON_OUT_OF_AREA};
use domain::priority::Priority;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use reqwest::{Client, Method, RequestBuilder, Response};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::report;
use super::watcher::Watcher;
use crate::process::Deadline;
use crate::system::client;

/// Time between two orders. The fleet can carry more.
const ORDER_EVERY: Duration = Duration::from_secs(1);
/// How long a customer keeps trying, whatever fails.
const RETRY_FOR: Duration = Duration::from_secs(90);
/// Pause before a customer tries again.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// One of this many orders is cancelled.
const CANCEL_ONE_IN: u32 = 6;
/// Time of the cancellation after the order was accepted, in milliseconds.
const CANCEL_AFTER_MS: std::ops::Range<u64> = 0..5_000;
/// One of this many orders goes to Paris.
const OUTSIDE_ONE_IN: u32 = 15;

/// The result of a cancellation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cancelled {
    NotRequested,
    Yes,
    /// The parcel was already on board, or the order had ended.
    TooLate,
}

/// An order that was accepted.
#[derive(Debug)]
pub(super) struct Order {
    pub(super) id: String,
    is_inside: bool,
    cancelled: Cancelled,
}

/// An order that a customer is going to send.
#[derive(Debug)]
struct PlannedOrder {
    number: u32,
    order: Value,
    is_inside: bool,
    cancel_after: Option<Duration>,
}

pub(super) struct Customers {
    http: Client,
    url: String,
    seed: u64,
    begun: Instant,
}

impl Customers {
    /// Customers who send their orders to `url`.
    pub(super) fn new(url: String, seed: u64, begun: Instant) -> Self {
        let http = client();
        Self { http, url, seed, begun }
    }

    /// Sends orders for a while, then waits until all have a response.
    ///
    /// # Errors
    /// A wrong response, or a missing one.
    pub(super) async fn order_for(&self, span: Duration) -> Result<Vec<Order>, String> {
        let mut rng = StdRng::seed_from_u64(self.seed);
        let (mut tasks, mut orders) = (JoinSet::new(), Vec::new());
        let mut ticks = tokio::time::interval(ORDER_EVERY);
        let end = self.begun + span;
        for number in 0.. {
            ticks.tick().await;
            if Instant::now() >= end {
                break;
            }
            let planned = PlannedOrder::new(number, &mut rng);
            tasks.spawn(place_and_cancel(self.http.clone(), self.url.clone(), self.seed, planned));
            while let Some(ended) = tasks.try_join_next() {
                orders.push(ended.map_err(|error| error.to_string())??);
            }
        }
        while let Some(ended) = tasks.join_next().await {
            orders.push(ended.map_err(|error| error.to_string())??);
        }
        let at = self.begun.elapsed().as_secs_f64();
        report(&format!("{at:7.1} s  {} orders are accepted", orders.len()));
        Ok(orders)
    }

    /// Checks that each order ended in a way its customer may expect, and that the responses to customers match what the watcher saw.
    ///
    /// # Errors
    /// The first order for which this is not true.
    pub(super) async fn verify(&self, orders: &[Order], watcher: &Watcher) -> Result<(), String> {
        for order in orders {
            let request = || self.http.get(format!("{}/{}", self.url, order.id));
            let response = send_with_retries(request, &[200]).await?;
            let record: Delivery = response.json().await.map_err(|error| format!("{}: {error}", order.id))?;
            let violation = |what: &str| Err(format!("order {order:?} {what}\n{}", watcher.timeline(&order.id)));
            if record.status.is_open() {
                return violation(&format!("has ended, but the API reports it as {}", record.status.name()));
            }
            let reason = record.reason.as_deref();
            let is_expected = match record.status {
                DeliveryStatus::Cancelled => order.cancelled == Cancelled::Yes,
                // The customer may have cancelled it before.
                _ if order.cancelled == Cancelled::Yes => false,
                DeliveryStatus::Failed if !order.is_inside => reason == Some(REASON_OUT_OF_AREA),
                DeliveryStatus::Failed => reason == Some(REASON_DRONE_LOST) && record.picked_up_at.is_some(),
                status => status == DeliveryStatus::Delivered && order.is_inside,
            };
            if !is_expected {
                return violation(&format!("ended as {} ({reason:?})", record.status.name()));
            }
            if watcher.outcome(&order.id).split(' ').next() != Some(record.status.name()) {
                return violation(&format!("is reported as {}, which the watcher has not seen", record.status.name()));
            }
        }
        Ok(())
    }
}

impl PlannedOrder {
    fn new(number: u32, rng: &mut StdRng) -> Self {
        let mut point = || json!({ "lat": rng.random_range(41.81..41.97), "lon": rng.random_range(12.38..12.59) });
        let mut order = json!({ "origin": point(), "destination": point() });
        order["weight"] = json!(rng.random_range(0.2..10.0));
        if rng.random_bool(0.5) {
            order["priority"] = json!(Priority::ALL[rng.random_range(0..Priority::ALL.len())].name());
        }
        if rng.random_bool(0.25) {
            // Some times are in the past, some in the future.
            order["deadline"] = json!(clock::unix_sec() + rng.random_range(-60.0..600.0));
        }
        let is_inside = !rng.random_ratio(1, OUTSIDE_ONE_IN);
        if !is_inside {
            order["destination"] = json!({ "lat": 48.85, "lon": 2.35 });
        }
        let is_cancelled = is_inside && rng.random_ratio(1, CANCEL_ONE_IN);
        let cancel_after = Duration::from_millis(rng.random_range(CANCEL_AFTER_MS));
        Self { number, order, is_inside, cancel_after: is_cancelled.then_some(cancel_after) }
    }
}

async fn place_and_cancel(http: Client, url: String, seed: u64, planned: PlannedOrder) -> Result<Order, String> {
    let key = format!("fleet-{seed}-{}", planned.number);
    let mut deadline = Deadline::new(RETRY_FOR);
    let id = loop {
        let request = || http.post(&url).header("Idempotency-Key", &key).json(&planned.order);
        let response = send_with_retries(request, &[200, 201]).await?;
        // The program that responds may die in the middle of it.
        match response.json::<Value>().await {
            Ok(record) => break record["id"].as_str().ok_or("an order without an id")?.to_owned(),
            Err(error) if deadline.is_over() => return Err(error.to_string()),
            Err(_) => tokio::time::sleep(RETRY_AFTER).await,
        }
    };
    let mut cancelled = Cancelled::NotRequested;
    if let Some(after) = planned.cancel_after {
        tokio::time::sleep(after).await;
        let request = || http.request(Method::DELETE, format!("{url}/{id}"));
        let response = send_with_retries(request, &[200, 409]).await?;
        cancelled = if response.status() == 200 { Cancelled::Yes } else { Cancelled::TooLate };
    }
    Ok(Order { id, is_inside: planned.is_inside, cancelled })
}

/// Repeats a request until its response has one of `statuses`. Failed connections and the statuses 502 to 504 are retried.
async fn send_with_retries(request: impl Fn() -> RequestBuilder, statuses: &[u16]) -> Result<Response, String> {
    let mut deadline = Deadline::new(RETRY_FOR);
    loop {
        let last = match request().send().await {
            Ok(response) if statuses.contains(&response.status().as_u16()) => return Ok(response),
            Ok(response) => {
                let status = response.status();
                let text = response.text().await.unwrap_or_default();
                if !matches!(status.as_u16(), 502..=504) {
                    return Err(format!("unexpected response {status}: {text}"));
                }
                format!("{status}: {text}")
            }
            Err(error) => error.to_string(),
        };
        if deadline.is_over() {
            return Err(format!("no response within {RETRY_FOR:?}; the last was {last}"));
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}
