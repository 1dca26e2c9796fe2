//! An operator's actions: out of service and back, recalls, requests for a drone, and the end of a delivery after its pick-up.
//!
//! The gateway writes an operator's decision into the KV, where it takes effect at once. The dispatcher does what follows from it,
//! such as taking back an order.

mod assignment;
mod body;
mod end;
mod out_of_service;
mod recall;
mod records;

use std::sync::Arc;

use axum::extract::State;
use domain::control::requests::{OutOfServiceRequest, RecallRequest};
use domain::energy::EnergyModel;
use kv_client::Kv;
use service::auth::Right;
use service::http::Effect;
use service::http::route::{Route, delete, get, post, put};

use crate::api::handler::EXAMPLE_ID;
use crate::clock::Clock;
use crate::drones::DroneReader;
use crate::orders::Orders;
use crate::zones::Zones;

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
            .doc("endDelivery", "End a delivery after its pick-up")
            .returns(200, "Ended, by this request or an earlier one. Its drone is free")
            .errors(&[404, 409, 422]),
        put(request, Right::Operate, assignment::request)
            .doc("requestAssignment", "Name the drone for a delivery before its pick-up")
            .description(
                "This replaces an earlier request. The dispatcher assigns the drone as soon as that is safe, or rejects \
                 the request.",
            )
            .returns(200, "Stored, by this request or an earlier one. The outcome follows in `state`")
            .errors(&[404, 409, 422]),
        get(request, Right::View, assignment::show)
            .doc("getAssignment", "Get the request for a drone, and its outcome")
            .errors(&[404, 422]),
        delete(request, Right::Operate, assignment::withdraw)
            .doc("withdrawAssignment", "Withdraw the request for a drone before the pick-up")
            .description("If the drone is on its way, the dispatcher frees it, and the order waits again.")
            .returns(200, "Withdrawn, by this request or an earlier one")
            .errors(&[404, 409, 422]),
    ]
    .map(|route| route.example("id", EXAMPLE_ID))
}

/// The routes below `/drones` and `/fleet`.
pub(crate) fn fleet_routes() -> [Route<Arc<Control>>; 7] {
    let of_drone = |route: Route<Arc<Control>>| route.example("id", "drone-1").errors(&[404, 409, 422]);
    let (drone, fleet, recall) = ("/drones/{id}/out-of-service", "/fleet/out-of-service", "/drones/{id}/recall");
    [
        of_drone(put(drone, Right::Operate, out_of_service::take_drone_out))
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
        of_drone(delete(drone, Right::Operate, out_of_service::put_drone_back))
            .doc("putDroneInService", "Put a drone back in service"),
        of_drone(post(recall, Right::Operate, recall::recall_drone))
            .doc("recallDrone", "Call a drone back to a charger")
            .description(
                "It gets no order until it has arrived and charged. An order that is not picked up waits again.",
            )
            .request::<RecallRequest>()
            .optional_body(),
        of_drone(delete(recall, Right::Operate, recall::cancel_recall)).doc("cancelRecall", "Cancel a drone's recall"),
        get(fleet, Right::View, out_of_service::show_fleet)
            .doc("getFleetService", "Get whether the fleet is out of service, and the stops of removed drones"),
        put(fleet, Right::Operate, out_of_service::take_fleet_out)
            .effect(Effect::Stop)
            .doc("takeFleetOutOfService", "Take the whole fleet out of service")
            .description("This includes drones that join later. Orders are still accepted, and wait.")
            .request::<OutOfServiceRequest>()
            .optional_body(),
        delete(fleet, Right::Operate, out_of_service::put_fleet_back)
            .effect(Effect::Bulk)
            .doc("putFleetInService", "Put the fleet back in service")
            .description("Drones that were taken out by themselves stay out of service."),
    ]
}
