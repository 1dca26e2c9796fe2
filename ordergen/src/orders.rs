//! Random orders: both places lie in the served area and outside no-fly zones, and the weight lies between the limits.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use domain::fleet_kind::MADE_UP_KEY_PREFIX;
use domain::no_fly::NoFly;
use domain::order::NewOrder;
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::places::Places;

/// The zones in force are determined again after this many seconds.
const IN_FORCE_SEC: f64 = 1.0;

/// Creates orders. Two generators of the same build with the same seed create the same orders.
#[derive(Debug)]
pub(crate) struct Orders {
    rng: StdRng,
    weight_min_kg: f64,
    weight_max_kg: f64,
    no_fly: NoFly,
    city: Arc<ZonesConfig>,
    /// The city with the zones that were in force at that time, Unix seconds.
    in_force: Option<(f64, ZonesConfig)>,
}

impl Orders {
    /// Without a seed every run has its own sequence.
    pub(crate) fn new(seed: Option<u64>, weight_min_kg: f64, weight_max_kg: f64) -> Self {
        let rome = ZonesConfig::rome(DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS);
        Self {
            rng: seed.map_or_else(rand::make_rng, StdRng::seed_from_u64),
            weight_min_kg,
            weight_max_kg,
            no_fly: NoFly::default(),
            city: Arc::new(rome.expect("the default grid is within the limits")),
            in_force: None,
        }
    }

    /// The same generator, restricted to places outside these zones.
    pub(crate) fn outside(self, no_fly: NoFly) -> Self {
        Self { no_fly, ..self }
    }

    /// From now on orders are for this city.
    pub(crate) fn move_to(&mut self, city: Arc<ZonesConfig>) {
        self.city = city;
        self.in_force = None;
    }

    pub(crate) fn order(&mut self) -> NewOrder {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        self.in_force.take_if(|(since, _)| (now - *since).abs() >= IN_FORCE_SEC);
        let (_, city) = self.in_force.get_or_insert_with(|| (now, self.city.in_force(now)));
        let places = Places { city, no_fly: &self.no_fly };
        let (origin, destination) = places.trip(&mut self.rng);
        let weight_kg = self.rng.random_range(self.weight_min_kg..=self.weight_max_kg);
        // Weights are rounded to 10 g, which is enough on a map. Rounding must not exceed the limits.
        let weight = ((weight_kg * 100.0).round() / 100.0).clamp(self.weight_min_kg, self.weight_max_kg);
        NewOrder { reference: None, origin, destination, weight, priority: None, deadline: None, not_before: None }
    }
}

/// A key that is unique across all runs. It never depends on the seed: a second run with the same seed sends a second
/// set of orders.
fn unique_key(prefix: &str) -> String {
    format!("{prefix}{:032x}", rand::random::<u128>())
}

/// The key of a random order. It tells the gateway that the order is made up.
pub(crate) fn made_up_key() -> String {
    unique_key(MADE_UP_KEY_PREFIX)
}

/// The key of an order from the user's file that has none.
pub(crate) fn replay_key() -> String {
    unique_key("replay-")
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use domain::zones::ROME;
    use proptest::prelude::{ProptestConfig, any};
    use proptest::{prop_assert, prop_assert_eq, proptest};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn orders_are_valid_inside_the_area_and_repeatable(seed in any::<u64>(), min in 0.001_f64..20.0, more in 0.0_f64..20.0) {
            let (mut first, mut second) = (Orders::new(Some(seed), min, min + more), Orders::new(Some(seed), min, min + more));
            for _ in 0..20 {
                let order = first.order();
                prop_assert!(order.check().is_ok());
                prop_assert!(ROME.contains(order.origin) && ROME.contains(order.destination));
                prop_assert!((min..=min + more).contains(&order.weight));
                prop_assert_eq!(order, second.order());
            }
        }
    }

    #[test]
    fn no_order_is_from_or_to_a_no_fly_zone() {
        // Half of the area.
        let no_fly: NoFly = "41.79,12.36 41.79,12.48 41.99,12.48 41.99,12.36".parse().unwrap();
        let mut orders = Orders::new(Some(7), 1.0, 2.0).outside(no_fly.clone());
        assert!((0..500).all(|_| orders.order().check_no_fly(&no_fly, 0.0).is_ok()));
        let everywhere: NoFly = "41.79,12.36 41.79,12.61 41.99,12.61 41.99,12.36".parse().unwrap();
        let mut orders = Orders::new(Some(7), 1.0, 2.0).outside(everywhere);
        assert_eq!(orders.order().origin, ROME.center());
    }

    #[test]
    fn runs_without_a_seed_differ_and_keys_always_do() {
        assert_ne!(Orders::new(None, 1.0, 2.0).order(), Orders::new(None, 1.0, 2.0).order());
        let keys: HashSet<String> = (0..1000).map(|_| made_up_key()).collect();
        assert_eq!(keys.len(), 1000);
    }
}
