//! The simulated world that settings and a seed make: orders, fleet, chargers and zones.

use anyhow::{anyhow, bail};
use dispatch_sim::orders::TRIES;
use dispatch_sim::policy::coverage::LATTICE;
use dispatch_sim::world::Settings;
use dispatch_sim::{Charger, Classes as Ranks, Demand, Drone, Energy, Order, Pairs, Point};
use domain::drone::DroneType;
use domain::zones::ROME;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::args::{Args, Battery, Classes, Orders};
use crate::input::{FileOrder, FileOrders};
use crate::origins::{Origins, distance_factor};
use crate::routes::{Frame, Routes};

/// Chargers per side of the area: those of the product, one in each of 2 × 2 zones.
const ZONES: u32 = 2;

/// The dispatcher's default battery settings, in percent.
const PER_KM_PCT: f64 = 2.0;
const MARGIN_PCT: f64 = 5.0;
const CRITICAL_PCT: f64 = 30.0;
const FULL_PCT: f64 = 95.0;

/// The range of random weights in kg, the same as in the order generator.
const WEIGHTS_KG: std::ops::Range<f64> = 0.2..10.0;

/// Added to the seed for a second generator, which draws parcel weights, each order's depot and, for orders from a file, the drones' starting places. These
/// draws then do not affect the places and times of the orders.
const OTHER_DRAWS: u64 = 0x5EED_0F0D_DBA1_1A57;

/// The product's zones: the quarters of the area around this middle. Any drone may take any order.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Quarters(Point);

impl Pairs for Quarters {
    fn extra_min(&self, _: &Order, _: &Drone) -> Option<f64> {
        Some(0.0)
    }

    fn zones_apart(&self, order: &Order, drone: &Drone) -> u8 {
        let differ = |side: fn(Point, Point) -> bool| side(order.origin, self.0) != side(drone.at, self.0);
        u8::from(differ(|at, middle| at.x < middle.x)) + u8::from(differ(|at, middle| at.y < middle.y))
    }
}

/// The source of a scenario's orders.
#[derive(Debug, Clone, Copy)]
pub(crate) enum OrderSource<'a> {
    Random(Origins),
    File(&'a FileOrders),
}

/// A world to simulate.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Scenario {
    /// The orders, by time; ids count from 0 up.
    pub orders: Vec<Order>,
    /// Where drones are in the beginning.
    pub starts: Vec<Point>,
    /// Arrival rate × mean direct flight × 1.25 ÷ drones.
    pub utilisation: f64,
    pub(crate) origins: Origins,
    km_per_min: f64,
    /// South-west and north-east corner.
    area: (Point, Point),
    demand: Demand,
    classes: Option<Ranks>,
    energy: Option<Energy>,
    zones: Quarters,
    routes: Routes,
}

impl Scenario {
    /// The scenario of one seed.
    ///
    /// # Errors
    /// If a file has orders that no drone can fly, or no-fly zones leave no room.
    pub(crate) fn new(args: &Args, source: OrderSource<'_>, seed: u64) -> anyhow::Result<Self> {
        let (listed, origins) = match source {
            OrderSource::Random(origins) => (None, origins),
            OrderSource::File(orders) => (Some(orders), Origins::Uniform),
        };
        let mut reference = args.reference(seed);
        let mut other = StdRng::seed_from_u64(seed.wrapping_add(OTHER_DRAWS));
        let frame = listed.map_or_else(Frame::of_rome, |book| book.frame);
        let routes = Routes::new(args.no_fly.no_fly_zones.clone(), frame);
        let is_free = |place: &Point| routes.zone_of(*place).is_none();
        let no_room = || {
            anyhow!(
                "--no-fly-zones: of {TRIES} places none is outside the zones; expected zones that leave room for orders and drones"
            )
        };
        let depots = origins.depots(reference.square_km, is_free).ok_or_else(no_room)?;
        // The reference derives its arrival rate from the flights of uniform origins.
        reference.utilisation /= distance_factor(&depots, reference.square_km);
        let (mut orders, starts, area, weights);
        if let Some(listed) = listed {
            let listed: Vec<&FileOrder> =
                (listed.orders).iter().filter(|it| it.order.placed_min <= reference.until_min).collect();
            orders = listed.iter().map(|it| it.order).collect::<Vec<_>>();
            weights = listed.iter().map(|it| it.class).collect::<Vec<_>>();
            area = around(&orders);
            let mut within = |low: f64, high: f64| if low < high { other.random_range(low..high) } else { low };
            let mut places =
                std::iter::repeat_with(|| Point::new(within(area.0.x, area.1.x), within(area.0.y, area.1.y)));
            starts = (0..reference.drones)
                .map(|_| places.by_ref().take(TRIES).find(is_free))
                .collect::<Option<Vec<_>>>()
                .ok_or_else(no_room)?;
        } else {
            (orders, starts) = reference.draw_where(|place| is_free(&place)).ok_or_else(no_room)?;
            weights = orders.iter().map(|_| DroneType::for_weight(other.random_range(WEIGHTS_KG))).collect();
            for order in &mut orders {
                order.origin = depots.choose(&mut other).copied().unwrap_or(order.origin);
            }
            area = (Point::default(), Point::new(reference.square_km, reference.square_km));
        }
        let no_fly = &args.no_fly.no_fly_zones;
        let drawn = match listed {
            None => no_fly.check_area(&ROME),
            // A file's orders may lie anywhere and may cover only part of the zones' area. So only check for swapped coordinates.
            Some(_) => no_fly.check_exchanged(&frame.bounds(area)),
        };
        drawn.map_err(|error| anyhow!("--no-fly-zones (NO_FLY_ZONES): {error}"))?;
        if orders.is_empty() {
            bail!("--hours: no order within that time; expected more hours, or a higher --utilisation");
        }
        check_places(&orders, &routes)?;
        let per_min = if matches!(args.orders, Orders::File(_)) { rate(&orders) } else { reference.orders_per_min() };
        let classes = (args.classes == Classes::Three).then(|| ranks(starts.len(), &weights, reference.km_per_min()));
        let mut energy = (args.battery == Battery::On).then(|| energy(args, area));
        if let Some(energy) = &mut energy {
            close_chargers(energy, &routes)?;
        }
        if let Some(far) =
            energy.as_ref().and_then(|energy| orders.iter().find(|order| !energy.can_ever_fly(&routes, order)))
        {
            bail!(
                "--battery on: order {} of {:.1} km is beyond any battery; expected at most about {:.0} km with the way from and to a charger \
                 (--battery off flies it)",
                far.id,
                far.direct_km(),
                (FULL_PCT - MARGIN_PCT) / PER_KM_PCT
            );
        }
        let mut demand = Demand::even(area, LATTICE, per_min);
        demand.points.retain(|(place, _)| is_free(place));
        if !depots.is_empty() {
            demand.points = depots.iter().map(|depot| (*depot, 1.0)).collect();
        }
        Ok(Self {
            origins,
            utilisation: utilisation(
                &orders,
                &starts,
                per_min,
                reference.km_per_min(),
                listed.is_none().then_some(args.utilisation),
            ),
            demand,
            km_per_min: reference.km_per_min(),
            zones: Quarters(middle(area)),
            area,
            orders,
            starts,
            classes,
            energy,
            routes,
        })
    }

    /// The middle of the area.
    pub(crate) fn middle(&self) -> Point {
        middle(self.area)
    }

    /// How many no-fly zones there are.
    pub(crate) fn no_fly_zones(&self) -> usize {
        self.routes.no_fly.zones().len()
    }

    /// The simulation's settings. Heavier drones may carry lighter parcels; call [`Scenario::own_class_only`] first to forbid that.
    #[must_use]
    pub(crate) fn settings(&self) -> Settings<'_> {
        Settings {
            classes: self.classes.as_ref(),
            energy: self.energy.as_ref(),
            pairs: &self.zones,
            ways: &self.routes,
            ..Settings::plain(self.km_per_min, &self.demand)
        }
    }

    /// The same scenario, but drones carry only parcels of their own class, as with the greedy policy.
    pub(crate) fn own_class_only(mut self) -> Self {
        if let Some(classes) = &mut self.classes {
            classes.heavier_may = false;
        }
        self
    }
}

/// Refuses orders from or to a no-fly zone, and orders with latitude and longitude swapped, as the gateway does.
fn check_places(orders: &[Order], routes: &Routes) -> anyhow::Result<()> {
    for (number, order) in orders.iter().enumerate() {
        for (end, place) in [("origin", order.origin), ("destination", order.destination)] {
            let at = routes.place(place);
            if ROME.contains_exchanged(at) {
                bail!(
                    "--orders: the {end} of order {number}, by time from 0, is lat {:.5}, lon {:.5}, which lies in Rome with the two exchanged; \
                     expected the latitude as lat and the longitude as lon",
                    at.lat,
                    at.lon
                );
            }
            if let Some(zone) = routes.zone_of(place) {
                bail!(
                    "--orders: the {end} of order {number}, by time from 0, is inside no_fly[{zone}]; expected a place outside the no-fly zones"
                );
            }
        }
    }
    Ok(())
}

/// Removes the chargers that a no-fly zone reaches, as they are closed in a city.
fn close_chargers(energy: &mut Energy, routes: &Routes) -> anyhow::Result<()> {
    energy.chargers.retain(|charger| routes.zone_near_charge(charger.at).is_none());
    if energy.chargers.is_empty() {
        bail!("--no-fly-zones: they close all chargers; expected at least one outside them, or --battery off");
    }
    Ok(())
}

/// The middle between two corners.
fn middle((low, high): (Point, Point)) -> Point {
    Point::new(f64::midpoint(low.x, high.x), f64::midpoint(low.y, high.y))
}

/// The smallest rectangle that contains all origins and destinations.
fn around(orders: &[Order]) -> (Point, Point) {
    let ends = || orders.iter().flat_map(|order| [order.origin, order.destination]);
    let low = ends().fold((f64::INFINITY, f64::INFINITY), |low, end| (low.0.min(end.x), low.1.min(end.y)));
    let high = ends().fold((f64::NEG_INFINITY, f64::NEG_INFINITY), |high, end| (high.0.max(end.x), high.1.max(end.y)));
    (Point::new(low.0, low.1), Point::new(high.0, high.1))
}

/// Orders per minute; 0 for orders that are all placed at once.
#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
fn rate(orders: &[Order]) -> f64 {
    let last_min = orders.last().map_or(0.0, |order| order.placed_min);
    if last_min > 0.0 { orders.len() as f64 / last_min } else { 0.0 }
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
fn utilisation(orders: &[Order], starts: &[Point], per_min: f64, km_per_min: f64, asked: Option<f64>) -> f64 {
    asked.unwrap_or_else(|| {
        let mean_km = orders.iter().map(Order::direct_km).sum::<f64>() / orders.len().max(1) as f64;
        per_min * mean_km / km_per_min * dispatch_sim::orders::EMPTY_FLIGHT_FACTOR / starts.len().max(1) as f64
    })
}

/// The product's three classes. Drones are assigned to them round-robin, and each class has its own cruise speed.
fn ranks(drones: usize, parcels: &[DroneType], km_per_min: f64) -> Ranks {
    let rank = |kind: DroneType| match kind {
        DroneType::Light => 0,
        DroneType::Medium => 1,
        DroneType::Heavy => 2,
    };
    Ranks {
        drones: DroneType::ALL.into_iter().cycle().take(drones).map(rank).collect(),
        orders: parcels.iter().copied().map(rank).collect(),
        km_per_min: DroneType::ALL.map(|kind| kind.cruise_scale() * km_per_min).to_vec(),
        heavier_may: true,
    }
}

fn energy(args: &Args, area: (Point, Point)) -> Energy {
    let chargers = Demand::even(area, ZONES, 0.0).points.into_iter();
    Energy {
        per_km_pct: PER_KM_PCT,
        margin_pct: MARGIN_PCT,
        critical_pct: CRITICAL_PCT,
        full_pct: FULL_PCT,
        charge_pct_per_min: args.charge_per_min,
        chargers: chargers.map(|(at, _)| Charger { at, slots: args.charger_slots }).collect(),
    }
}
