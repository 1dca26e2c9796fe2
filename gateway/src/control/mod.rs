//! An operator's actions: out of service and back, recalls, requests for a drone, and the end of a delivery.
//!
//! The gateway writes an operator's decision into the KV, where it takes effect at once. The dispatcher does what follows from it,
//! such as taking back an order.

mod assignment;
mod body;
mod drone_stop;
mod end;
mod fleet_stop;
mod precondition;
mod recall;
mod records;

use std::sync::Arc;

use axum::extract::State;
use domain::control::requests::{DroneStops, OutOfServiceRequest, RecallRequest};
use domain::delivery::assignment::AssignmentRequest;
use domain::energy::EnergyModel;
use kv_client::Kv;
use service::auth::Right;
use service::http::Effect;
use service::http::route::{Route, delete, get, post, put};

use self::fleet_stop::FleetStops;
use self::precondition::conditional;
use crate::api::handler::EXAMPLE_ID;
use crate::clock::Clock;
use crate::drones::DroneReader;
use crate::orders::Orders;
use crate::zones::Zones;

const ETAG_DOC: &str = "For `If-Match`, so that a later request applies only to what this response shows";

/// The state of these handlers.
pub(crate) struct Control {
    pub(crate) kv: Kv,
    pub(crate) clock: Clock,
    pub(crate) zones: Arc<Zones>,
    pub(crate) energy: EnergyModel,
    pub(crate) orders: Arc<Orders>,
    pub(crate) drones: Arc<DroneReader>,
}

type Shared = State<Arc<Control>>;

impl Control {
    /// Unix seconds.
    fn now(&self) -> f64 {
        (self.clock)()
    }
}

/// The routes below `/deliveries`.
pub(crate) fn delivery_routes() -> [Route<Arc<Control>>; 4] {
    let request = "/deliveries/{id}/assignment";
    [
        post("/deliveries/{id}/end", Right::Operate, end::end_delivery)
            .doc("endDelivery", "End a delivery as delivered, or after its pick-up as failed")
            .returns(200, "Ended, by this request or an earlier one. Its drone is free")
            .errors(&[404, 409, 422]),
        conditional(put(request, Right::Operate, assignment::request), request)
            .doc("requestAssignment", "Name the drone for a delivery before its pick-up")
            .description(
                "This replaces an earlier request. The dispatcher assigns the drone as soon as that is safe, or rejects \
                 the request.",
            )
            .returns(200, "Stored, by this request or an earlier one. The outcome follows in `state`")
            .errors(&[404, 409, 422]),
        get(request, Right::View, assignment::show)
            .doc("getAssignment", "Get the request for a drone, and its outcome")
            .response::<AssignmentRequest>(200, "The latest request")
            .response_header(200, "ETag", ETAG_DOC)
            .errors(&[404, 422]),
        conditional(delete(request, Right::Operate, assignment::withdraw), request)
            .doc("withdrawAssignment", "Withdraw the request for a drone before the pick-up")
            .description("If the drone is on its way, the dispatcher frees it, and the order waits again.")
            .returns(200, "Withdrawn, by this request or an earlier one")
            .errors(&[404, 409, 422]),
    ]
    .map(|route| route.example("id", EXAMPLE_ID))
}

/// The routes below `/drones` and `/fleet`.
pub(crate) fn fleet_routes() -> [Route<Arc<Control>>; 8] {
    let of_drone = |route: Route<Arc<Control>>| route.example("id", "drone-1").errors(&[404, 409, 422]);
    let (drone, fleet, recall) = ("/drones/{id}/out-of-service", "/fleet/out-of-service", "/drones/{id}/recall");
    [
        get(drone, Right::View, drone_stop::show_stops)
            .doc("getDroneStops", "Get the stops that hold a drone")
            .example("id", "drone-1")
            .response::<DroneStops>(200, "What a resume or a recall would lift")
            .response_header(200, "ETag", ETAG_DOC)
            .errors(&[404, 422]),
        of_drone(put(drone, Right::Operate, drone_stop::take_drone_out))
            .effect(Effect::Stop)
            .doc("takeDroneOutOfService", "Take a drone out of service")
            .description(
                "An order that is not picked up waits again. A drone in the air still delivers its parcel. One on the \
                 ground stays there until it is put back or recalled. The stop outlives the drone's record.",
            )
            .returns(200, "Stopped")
            .returns(202, "The stop is stored, but the record is not marked yet, so the drone may still take off. Repeat the request")
            .request::<OutOfServiceRequest>()
            .optional_body(),
        of_drone(conditional(delete(drone, Right::Operate, drone_stop::put_drone_back), drone))
            .doc("putDroneInService", "Put a drone back in service"),
        of_drone(conditional(post(recall, Right::Operate, recall::recall_drone), drone))
            .doc("recallDrone", "Call a drone back to a charger")
            .description(
                "It gets no order until it has arrived and charged. An order that is not picked up waits again.",
            )
            .request::<RecallRequest>()
            .optional_body(),
        of_drone(conditional(delete(recall, Right::Operate, recall::cancel_recall), drone)).doc("cancelRecall", "Cancel a drone's recall"),
        get(fleet, Right::View, fleet_stop::show_fleet)
            .doc("getFleetService", "Get whether the fleet is out of service, and the stops of removed drones")
            .response::<FleetStops>(200, "The stops")
            .response_header(200, "ETag", ETAG_DOC),
        put(fleet, Right::Operate, fleet_stop::take_fleet_out)
            .effect(Effect::Stop)
            .doc("takeFleetOutOfService", "Take the whole fleet out of service")
            .description("This includes drones that join later. Orders are still accepted, and wait.")
            .request::<OutOfServiceRequest>()
            .optional_body(),
        conditional(delete(fleet, Right::Operate, fleet_stop::put_fleet_back), fleet)
            .effect(Effect::Bulk)
            .doc("putFleetInService", "Put the fleet back in service")
            .description("Drones that were taken out by themselves stay out of service."),
    ]
}
