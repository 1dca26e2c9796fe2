//! Trace spans of flights. A span begins with the tick that first sees a drone's target for its order, and
//! ends with the tick in which the drone is there.
//!
//! The span follows the last one in the order's record. The event about the arrival carries the flight's
//! context, so the dispatcher's spans continue from it. Without a tracer nothing is recorded.

use std::collections::BTreeMap;

use domain::delivery::Leg;
use domain::drone::Drone;
use domain::geo::Point;
use domain::zones::ZonesConfig;
use trace::{Context, Kind, Scope, Span, Tracer};

/// The target of a drone's flight for its order, and the trace it belongs to.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Way {
    /// The order.
    pub delivery_id: String,
    /// To the parcel, or with it.
    pub leg: Leg,
    /// Where the leg ends.
    pub target: Point,
    /// The order's trace and its last span.
    pub context: Context,
}

/// The flights of a fleet.
#[derive(Debug, Default)]
pub(crate) struct Flights {
    tracer: Tracer,
    active: BTreeMap<String, Flight>,
}

#[derive(Debug)]
struct Flight {
    delivery_id: String,
    leg: Leg,
    target: Point,
    /// `None` once the arrival has been reported.
    span: Option<Span>,
}

impl Flights {
    /// No flights yet.
    #[must_use]
    pub(crate) fn new(tracer: Tracer) -> Self {
        Self { tracer, active: BTreeMap::new() }
    }

    /// Whether tracing is on.
    #[must_use]
    pub(crate) fn is_on(&self) -> bool {
        self.tracer.is_on()
    }

    /// Updates the flights: `way_of` gives each drone's current one. A missing flight was aborted,
    /// and its span ends with an error.
    pub(crate) fn follow<'a>(
        &mut self,
        drones: impl Iterator<Item = &'a Drone>,
        zones: &ZonesConfig,
        way_of: impl Fn(&Drone) -> Option<Way>,
    ) {
        let mut before = std::mem::take(&mut self.active);
        for drone in drones {
            let Some(way) = way_of(drone).filter(|way| way.context.span.is_some_and(|span| span.sampled)) else {
                continue;
            };
            let flight = before.remove(&drone.id).filter(|flight| flight.is(&way));
            let flight = flight.unwrap_or_else(|| self.begin(drone, zones, way));
            self.active.insert(drone.id.clone(), flight);
        }
        for mut span in before.into_values().filter_map(|flight| flight.span) {
            span.failed("broken off");
        }
    }

    /// Ends the span when a drone reports its arrival for the first time. Returns the scope for that event.
    pub(crate) fn arrived(&mut self, drone: &Drone) -> Option<Scope> {
        let flight = self.active.get_mut(&drone.id)?;
        if flight.target != drone.pos || drone.current_delivery.as_deref() != Some(flight.delivery_id.as_str()) {
            return None;
        }
        let span = flight.span.take()?;
        Some(Scope::new(span.context().clone(), &self.tracer))
    }

    fn begin(&self, drone: &Drone, zones: &ZonesConfig, way: Way) -> Flight {
        let name = match way.leg {
            Leg::ToOrigin => "fly to origin",
            Leg::ToDestination => "fly to destination",
        };
        let mut span = self.tracer.follow(way.context, Kind::Internal, name);
        span.set_with("delivery.id", || way.delivery_id.clone());
        span.set_with("drone.id", || drone.id.clone());
        span.set_with("distance_km", || zones.way_km(drone.pos, way.target));
        Flight { delivery_id: way.delivery_id, leg: way.leg, target: way.target, span: Some(span) }
    }
}

impl Flight {
    fn is(&self, way: &Way) -> bool {
        self.delivery_id == way.delivery_id && self.leg == way.leg && self.target == way.target
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use domain::zones::ROME;
    use trace::testing::Kept;

    use super::*;

    fn names(kept: &Kept) -> Vec<(String, bool)> {
        let spans = kept.lock();
        spans.iter().map(|span| (span.name.to_string(), span.error.is_some())).collect()
    }

    fn way(leg: Leg, target: Point) -> Way {
        let parent = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        Way { delivery_id: "d1".to_owned(), leg, target, context: Context::read(Some(parent), None, None) }
    }

    #[test]
    fn a_flight_span_ends_when_the_drone_reports_its_arrival() {
        let kept = Kept::default();
        let number = std::sync::atomic::AtomicU64::new(1);
        let random = move || number.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let mut flights = Flights::new(Tracer::new(Box::new(kept.clone()), 1.0, Arc::new(random)));
        let zones = ZonesConfig::build(ROME, 2, 2).unwrap();
        let mut drone = Drone::new(1, &zones);
        drone.current_delivery = Some("d1".to_owned());
        let (origin, destination) = (Point { lat: 41.9, lon: 12.5 }, Point { lat: 41.95, lon: 12.5 });
        for _ in 0..2 {
            flights.follow([&drone].into_iter(), &zones, |_| Some(way(Leg::ToOrigin, origin)));
            assert!(flights.arrived(&drone).is_none() && names(&kept).is_empty(), "on its way");
        }
        drone.pos = origin;
        let scope = flights.arrived(&drone).expect("it is there");
        assert_eq!(names(&kept), [("fly to origin".to_owned(), false)]);
        let span = kept.lock()[0].clone();
        assert_eq!(scope.context.span, Some(span.context));
        assert_eq!(span.parent.unwrap().to_string(), "b7ad6b7169203331");
        // While it waits for the dispatcher, it reports its position again and again.
        flights.follow([&drone].into_iter(), &zones, |_| Some(way(Leg::ToOrigin, origin)));
        assert!(flights.arrived(&drone).is_none());
        flights.follow([&drone].into_iter(), &zones, |_| Some(way(Leg::ToDestination, destination)));
        flights.follow([&drone].into_iter(), &zones, |_| None);
        assert_eq!(names(&kept).last(), Some(&("fly to destination".to_owned(), true)), "broken off");
    }
}
