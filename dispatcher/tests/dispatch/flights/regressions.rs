//! Seeds that found a bug, in the product or in the checks.

use super::scenario::Options;
use super::tests::clean;

fn calm_ground() -> Options {
    Options {
        calm_ground: true,
        ..Options::default()
    }
}

fn large_fleet() -> Options {
    Options {
        drone_report_sec: Some(5.0),
        ..calm_ground()
    }
}

#[test]
fn the_way_out_of_zones_does_not_enter_them_again() {
    clean(50, calm_ground());
}

#[test]
fn a_drone_does_not_leave_a_zone_into_an_enclosure() {
    clean(115, calm_ground());
}

#[test]
fn an_order_is_not_given_back_for_ever() {
    clean(146, calm_ground());
    clean(3_131_120_091, large_fleet());
}

#[test]
fn drain_during_lost_reports_counts_towards_the_bound() {
    clean(3_150_571_678, calm_ground());
}

#[test]
fn a_recovered_simulated_drone_stays_parked_in_a_zone() {
    clean(3_150_571_674, calm_ground());
    clean(3_131_120_730, large_fleet());
}

#[test]
fn the_way_out_does_not_lead_through_the_margin_into_another_zone() {
    clean(671_537_609, large_fleet());
}

#[test]
fn a_delivery_on_the_way_does_not_put_the_charger_out_of_reach() {
    clean(3_969_137_252, calm_ground());
}

#[test]
fn a_drone_that_became_inactive_after_take_off_does_not_hover_until_empty() {
    clean(2_495_987_490, large_fleet());
}

#[test]
fn a_stranded_drone_does_not_hover_beside_a_charger_in_reach() {
    clean(1_673_030_814, large_fleet());
}

#[test]
fn a_simulated_drone_stays_parked_in_a_zone_that_the_dispatcher_has_not_read() {
    clean(1_673_030_643, large_fleet());
    clean(3_445_381_429, calm_ground());
}

#[test]
fn the_way_back_into_the_area_is_no_dead_end() {
    clean(4_207_605_084, calm_ground());
}

#[test]
fn the_allowance_for_rounding_does_not_empty_a_simulated_drone() {
    clean(974_688_950, large_fleet());
}

#[test]
fn a_simulated_drone_turns_home_before_its_status_shows_it() {
    clean(18, Options::default());
    clean(49, Options::default());
}

#[test]
fn a_recall_does_not_lose_a_drone_that_is_switched_off() {
    clean(1_337_558_195, Options::default());
}
