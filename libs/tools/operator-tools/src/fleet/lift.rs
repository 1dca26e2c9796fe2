//! Names the stops that a resume or a recall lifts, to the gateway and to the operator. A request that arrives late then lifts no other.

use std::time::Instant;

use domain::control::OutOfService;
use http_client::Method;
use serde::Deserialize;
use service::http::ask_first::WAITED_HEADER;

use super::report;
use crate::gateway::{Gateway, Request};
use crate::screen;

/// The stops of a drone or the fleet, as the command has read them.
pub(super) struct Seen {
    tag: String,
    stops: Stops,
    asked_at: Instant,
}

#[derive(Deserialize)]
struct Stops {
    out_of_service: Option<OutOfService>,
    /// Only for a drone.
    fleet_out_of_service: Option<OutOfService>,
}

impl Seen {
    /// Reads the stops at `path`.
    pub(super) async fn read(api: &Gateway, path: &str) -> anyhow::Result<Self> {
        let asked_at = Instant::now();
        let (tag, stops) = api.request(Method::GET, path).send_for_tag().await?;
        Ok(Self { tag, stops, asked_at })
    }

    /// A request that applies only to these stops, and not if one of them came while the command waited for them.
    pub(super) fn request<'a>(&self, api: &'a Gateway, method: Method, path: &str) -> Request<'a> {
        let waited_ms = self.asked_at.elapsed().as_millis().to_string();
        api.request(method, path).header("if-match", &self.tag).header(WAITED_HEADER, &waited_ms)
    }

    /// Says what a resume has lifted, or a recall for one flight.
    pub(super) fn name_lifted(&self, is_recall: bool) {
        let of_fleet = self.stops.fleet_out_of_service.iter().filter(|_| is_recall);
        for stop in self.stops.out_of_service.iter().chain(of_fleet) {
            screen::complain(&report::lifted(stop, is_recall));
        }
    }
}
