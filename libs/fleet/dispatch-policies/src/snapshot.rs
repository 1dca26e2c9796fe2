//! The input and output of a policy: [`Snapshot`] and [`Plan`].

use crate::geometry::Point;

/// An order that nobody has picked up yet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Order {
    /// The caller's name for it.
    pub id: u64,
    /// Where the parcel is.
    pub origin: Point,
    /// Where it has to go.
    pub destination: Point,
    /// When it was placed; minutes on the clock of [`Snapshot::now_min`].
    pub placed_min: f64,
}

impl Order {
    /// Length of the loaded leg, in km.
    #[must_use]
    pub fn direct_km(&self) -> f64 {
        self.origin.km_to(self.destination)
    }
}

/// A drone, described by where and when it can start for a pick-up.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Drone {
    /// The caller's name for it.
    pub id: u64,
    /// Where it is now if it is ready, else where it will be when it is (the destination of its parcel, the charger).
    pub at: Point,
    /// Minutes from now until it can be sent anywhere; 0 for a drone that is ready. A drone that flies a parcel or charges is not ready
    /// before that is over; one on the way to a pick-up is ready all the while.
    pub ready_in_min: f64,
    /// Its speed, positive.
    pub km_per_min: f64,
    /// What it is on its way to, if it is ready.
    pub heading: Heading,
}

impl Drone {
    /// Whether it can be sent somewhere now.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.ready_in_min <= 0.0
    }

    /// Minutes from now until it can be at `point`.
    #[must_use]
    pub fn minutes_to(&self, point: Point) -> f64 {
        self.ready_in_min + self.at.km_to(point) / self.km_per_min
    }
}

/// What a ready drone is on its way to.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub enum Heading {
    /// Nothing: it waits where it is.
    #[default]
    Nowhere,
    /// The pick-up of an order, by its index in [`Snapshot::orders`].
    Pickup(usize),
    /// A place where it will wait for orders.
    Place(Point),
}

/// The cost of a pair beside the straight flight.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Charge {
    /// See [`Pairs::extra_min`].
    pub extra_min: f64,
    /// By how many km the way to the pick-up is longer than the straight line; its minutes are part of `extra_min`. Not negative.
    pub detour_km: f64,
}

/// Which drone may take which order: weight classes, battery, ranges, rules.
pub trait Pairs {
    /// Minutes that the pair costs on top of the flight, such as a detour to a charger or the use of a heavy drone for a light parcel. `None` if the
    /// drone must not take the order. Must be finite, and the same when asked again.
    fn extra_min(&self, order: &Order, drone: &Drone) -> Option<f64>;

    /// The same minutes, and the detour to the pick-up that they contain.
    fn charge(&self, order: &Order, drone: &Drone) -> Option<Charge> {
        Some(Charge { extra_min: self.extra_min(order, drone)?, detour_km: 0.0 })
    }

    /// Whether [`charge`](Self::charge) is slow, because it searches for a way. A matching then starts from
    /// [`least_charge`](Self::least_charge), and asks for the charge only of the pairs that it is about to choose.
    fn is_slow(&self) -> bool {
        false
    }

    /// A quick lower bound on [`charge`](Self::charge): that of the straight line. `None` only if the charge is `None`.
    fn least_charge(&self, order: &Order, drone: &Drone) -> Option<Charge> {
        self.charge(order, drone)
    }

    /// Length of the loaded leg, in km: the straight line, unless something is in the way.
    fn loaded_km(&self, order: &Order) -> f64 {
        order.direct_km()
    }

    /// How many zones the drone and the order's origin are apart: 0 in the same one, 1 in neighbours, 2 in others. Counts for
    /// [`Greedy`](crate::Greedy) among equally near drones.
    fn zones_apart(&self, _order: &Order, _drone: &Drone) -> u8 {
        0
    }

    /// The drone's battery when it is ready, percent. Counts for [`Greedy`](crate::Greedy) among equally near drones.
    fn battery_pct(&self, _drone: &Drone) -> f64 {
        100.0
    }

    /// Minutes added to the cost of leaving the order unserved. Negative for an order that should wait rather than others. Must be small
    /// beside [`MatchingSettings::unserved_min`](crate::MatchingSettings), and the same when asked again.
    fn patience_min(&self, _order: &Order) -> f64 {
        0.0
    }
}

/// Any drone may take any order, at no extra cost.
#[derive(Debug, Clone, Copy, Default)]
pub struct AllFit;

impl Pairs for AllFit {
    fn extra_min(&self, _: &Order, _: &Drone) -> Option<f64> {
        Some(0.0)
    }
}

impl<F: Fn(&Order, &Drone) -> Option<f64>> Pairs for F {
    fn extra_min(&self, order: &Order, drone: &Drone) -> Option<f64> {
        self(order, drone)
    }
}

/// Where orders will come from, as far as that is known: a few hundred points, each standing for a share of the origins to come.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Demand {
    /// Points and their weights. Only the ratios of the weights matter; none is negative.
    pub points: Vec<(Point, f64)>,
    /// Orders per minute in all.
    pub per_min: f64,
}

impl Demand {
    /// Nothing is known, so idle drones stay where they are.
    #[must_use]
    pub fn unknown() -> Self {
        Self::default()
    }

    /// Equal demand everywhere in a square, as `cells` × `cells` points.
    #[must_use]
    pub fn uniform(side_km: f64, cells: u32, per_min: f64) -> Self {
        Self::even((Point::default(), Point::new(side_km, side_km)), cells, per_min)
    }

    /// Equal demand everywhere in the rectangle between two corners, south-west and north-east, as `cells` × `cells` points.
    #[must_use]
    pub fn even((low, high): (Point, Point), cells: u32, per_min: f64) -> Self {
        let middle = |low: f64, high: f64, cell: u32| low + (f64::from(cell) + 0.5) * (high - low) / f64::from(cells);
        let points = (0..cells)
            .flat_map(|row| (0..cells).map(move |column| (row, column)))
            .map(|(row, column)| Point::new(middle(low.x, high.x, column), middle(low.y, high.y, row)))
            .map(|point| (point, 1.0))
            .collect();
        Self { points, per_min }
    }
}

/// All that a policy decides from.
#[derive(Clone, Copy)]
pub struct Snapshot<'a> {
    /// Minutes on the caller's clock.
    pub now_min: f64,
    /// Orders not picked up, oldest first; also those that a drone is on its way to.
    pub orders: &'a [Order],
    /// Drones that are available for orders, now or later.
    pub drones: &'a [Drone],
    /// Which drone may take which order.
    pub pairs: &'a dyn Pairs,
    /// Where orders will come from.
    pub demand: &'a Demand,
}

/// What the fleet does from now on. Every ready drone that is not mentioned stops and waits where it is; drones that are not ready go on with
/// what they do.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Plan {
    /// The drones that fly to a pick-up now: (order, drone), as indices in the snapshot. These drones are ready. Each order and each drone
    /// appears at most once in `pickups` and `promised` together.
    pub pickups: Vec<(usize, usize)>,
    /// Which orders wait for a drone that is not ready: (order, drone). This is not binding; it only explains why an order waits.
    pub promised: Vec<(usize, usize)>,
    /// Ready drones without an order, and where they should wait.
    pub moves: Vec<(usize, Point)>,
}

/// Decides who flies what. A pure function: the same snapshot gives the same plan.
///
/// A policy keeps no state. The snapshot says which drone is flying to which order, so a crash loses nothing.
pub trait Policy {
    /// The plan for a snapshot.
    fn plan(&self, snapshot: &Snapshot<'_>) -> Plan;
}

/// Why a plan cannot be carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadPlan {
    /// An index beyond the snapshot.
    #[error("order {order} or drone {drone} is not in the snapshot")]
    NotThere {
        /// Index of the order.
        order: usize,
        /// Index of the drone.
        drone: usize,
    },
    /// Two drones for one order.
    #[error("order {0} is given to two drones")]
    OrderTwice(usize),
    /// Two orders, or an order and a place, for one drone.
    #[error("the plan moves drone {0} to two places")]
    DroneTwice(usize),
    /// A drone was sent that is not ready.
    #[error("the plan moves drone {0}, which is not ready")]
    NotReady(usize),
    /// A pair that [`Pairs`] forbids.
    #[error("drone {drone} must not take order {order}")]
    Forbidden {
        /// Index of the order.
        order: usize,
        /// Index of the drone.
        drone: usize,
    },
}

impl Plan {
    /// Checks that the plan can be carried out.
    ///
    /// # Errors
    /// [`BadPlan`], the first reason why not.
    pub fn check(&self, snapshot: &Snapshot<'_>) -> Result<(), BadPlan> {
        let mut orders = vec![false; snapshot.orders.len()];
        let mut drones = vec![false; snapshot.drones.len()];
        for (number, &(order, drone)) in self.pickups.iter().chain(&self.promised).enumerate() {
            let (Some(o), Some(d)) = (snapshot.orders.get(order), snapshot.drones.get(drone)) else {
                return Err(BadPlan::NotThere { order, drone });
            };
            if std::mem::replace(&mut orders[order], true) {
                return Err(BadPlan::OrderTwice(order));
            }
            if std::mem::replace(&mut drones[drone], true) {
                return Err(BadPlan::DroneTwice(drone));
            }
            if number < self.pickups.len() && !d.is_ready() {
                return Err(BadPlan::NotReady(drone));
            }
            if snapshot.pairs.extra_min(o, d).is_none() {
                return Err(BadPlan::Forbidden { order, drone });
            }
        }
        for &(drone, _) in &self.moves {
            let Some(d) = snapshot.drones.get(drone) else {
                return Err(BadPlan::NotThere { order: 0, drone });
            };
            if std::mem::replace(&mut drones[drone], true) {
                return Err(BadPlan::DroneTwice(drone));
            }
            if !d.is_ready() {
                return Err(BadPlan::NotReady(drone));
            }
        }
        Ok(())
    }
}
