//! Real drones, which confirm loading and unloading.

use domain::delivery::{DeliveryStatus, Leg, REASON_NO_FLY_ZONE};
use domain::parcel::{Confirmation, ParcelState};

use crate::support::{NEAR_A, NEAR_B, World, delivered, rules};

fn confirm(world: &World, id: &str, state: ParcelState) {
    let delivery_id = id.to_owned();
    world.edit_drone(1, |drone| drone.confirmed = Some(Confirmation { delivery_id, state }));
}

#[tokio::test]
async fn only_its_confirmations_for_this_order_pick_up_and_deliver() {
    let mut world = World::new(1, rules());
    world.edit_drone(1, |drone| drone.confirms = true);
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    world.until(10.0, |_| false).await;
    confirm(&world, "an-earlier-order", ParcelState::Unloaded);
    world.until(2.0, |_| false).await;
    let order = world.delivery(&id);
    assert_eq!((world.drone(1).pos, order.status, order.leg), (NEAR_A, DeliveryStatus::InFlight, Some(Leg::ToOrigin)));

    confirm(&world, &id, ParcelState::Loaded);
    world.until(10.0, |_| false).await;
    let order = world.delivery(&id);
    assert_eq!((world.drone(1).pos, order.leg), (NEAR_B, Some(Leg::ToDestination)));

    confirm(&world, &id, ParcelState::Unloaded);
    assert!(world.until(1.0, delivered(&id)).await);
    assert_eq!((world.drone(1).confirms, world.drone(1).confirmed), (true, None));
}

#[tokio::test]
async fn a_zone_over_the_destination_fails_the_order_before_pick_up_and_makes_it_wait_afterwards() {
    for is_loaded in [false, true] {
        let mut world = World::new(1, rules());
        world.edit_drone(1, |drone| (drone.self_reporting, drone.confirms) = (true, true));
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        assert!(world.until(5.0, |world| world.status(&id).has_drone()).await);
        if is_loaded {
            confirm(&world, &id, ParcelState::Loaded);
        }
        world.draw("41.915,12.445 41.915,12.455 41.925,12.455 41.925,12.445");
        world.until(15.0, |_| false).await;
        let order = world.delivery(&id);
        if is_loaded {
            assert!(order.waits_for.is_some() && order.delivery_eta.is_none(), "{order:?}");
        } else {
            assert_eq!(order.reason.as_deref(), Some(REASON_NO_FLY_ZONE));
            world.check_at_rest();
        }
    }
}
