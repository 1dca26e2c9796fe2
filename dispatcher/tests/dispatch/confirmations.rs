//! Drones that confirm loading and unloading.

use domain::delivery::{DeliveryStatus, Leg};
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
    assert_eq!(
        (world.drone(1).pos, order.status, order.leg),
        (NEAR_A, DeliveryStatus::InFlight, Some(Leg::ToOrigin))
    );

    confirm(&world, &id, ParcelState::Loaded);
    world.until(10.0, |_| false).await;
    let order = world.delivery(&id);
    assert_eq!((world.drone(1).pos, order.leg), (NEAR_B, Some(Leg::ToDestination)));

    confirm(&world, &id, ParcelState::Unloaded);
    assert!(world.until(1.0, delivered(&id)).await);
    assert_eq!((world.drone(1).confirms, world.drone(1).confirmed), (true, None));
}
