//! Logs which settings have no effect when the gateway begins to use a stored city.

use domain::keys::ZONES_CONFIG;
use domain::no_fly::{NoFlyZone, SetBy};
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ZonesConfig};

/// Logs which settings `city` overrides. `configured` is what they describe.
pub(super) fn log(city: &ZonesConfig, configured: &ZonesConfig) {
    if is_custom(city, configured) {
        log_custom(city, configured);
    } else {
        log_grid(city, configured);
    }
    log_setting(city, configured);
    let (closed, chargers) = (city.closed_charge_points().count(), city.charge_points().len());
    if closed > 0 {
        tracing::warn!(
            closed,
            chargers,
            "chargers are closed while a no-fly zone over them applies, or by stay_in_area"
        );
    }
}

fn log_setting(city: &ZonesConfig, configured: &ZonesConfig) {
    let missing = configured.no_fly.zones().iter().filter(|zone| !city.no_fly.has(zone)).count();
    if missing > 0 {
        tracing::warn!(
            missing,
            "the city lacks zones of NO_FLY_ZONES: they were removed or replaced, or lie outside it; `city add` adds a zone"
        );
    }
    let is_of_setting = |zone: &&NoFlyZone| zone.set_by == Some(SetBy::Setting);
    let other = city.no_fly.zones().iter().filter(is_of_setting).filter(|zone| !configured.no_fly.has(zone)).count();
    if other > 0 {
        tracing::warn!(
            other,
            "the city keeps zones of another value of NO_FLY_ZONES; `city remove --at LAT,LON` removes a zone"
        );
    }
}

/// Whether `city` has anything that no setting can describe. Its owner must not be advised to delete it.
fn is_custom(city: &ZonesConfig, configured: &ZonesConfig) -> bool {
    let is_plain = |zone: &NoFlyZone| zone.set_by == Some(SetBy::Setting);
    city.name.is_some()
        || city.bounds != configured.bounds
        || city.stays_in_area()
        || city.ceiling_m().is_some()
        || !city.area.is_empty()
        || !city.chargers.is_empty()
        || !city.no_fly.zones().iter().all(is_plain)
}

fn log_custom(city: &ZonesConfig, configured: &ZonesConfig) {
    tracing::info!(
        name = ?city.name.as_deref().unwrap_or_default(),
        chargers = city.charge_points().len(),
        no_fly_zones = city.no_fly.zones().len(),
        "the stored city is in use"
    );
    let grid = (configured.rows, configured.cols);
    if grid != (DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS) && grid != (city.rows, city.cols) {
        tracing::warn!(
            stored_rows = city.rows,
            stored_cols = city.cols,
            "GRID_ROWS and GRID_COLS have no effect on a stored city"
        );
    }
    if let Err(error) = city.no_fly.check_exchanged(&city.bounds) {
        tracing::warn!(%error, "a no-fly zone in {ZONES_CONFIG} has no effect");
    }
}

fn log_grid(zones: &ZonesConfig, configured: &ZonesConfig) {
    if (zones.rows, zones.cols) != (configured.rows, configured.cols) {
        tracing::warn!(
            stored_rows = zones.rows,
            stored_cols = zones.cols,
            "{ZONES_CONFIG} in the KV differs from GRID_ROWS and GRID_COLS and is used; delete the key to rebuild it"
        );
    }
    if let Err(error) = zones.no_fly.check_area(&zones.bounds) {
        tracing::warn!(%error, "a no-fly zone in {ZONES_CONFIG} has no effect; delete the key to rebuild it");
    }
}

#[cfg(test)]
mod tests {
    use domain::geo::Bounds;
    use domain::no_fly::NoFly;
    use domain::zones::ROME;

    use super::*;

    #[test]
    fn a_city_is_custom_only_if_settings_cannot_describe_it() {
        let configured = ZonesConfig::rome(2, 2).unwrap();
        let no_fly = "41.88,12.47 41.88,12.49 41.90,12.48".parse::<NoFly>().unwrap().set_by(SetBy::Setting);
        let other_settings = ZonesConfig::rome(4, 4).unwrap().with_no_fly(no_fly).unwrap();
        assert!(!is_custom(&other_settings, &configured));
        let named = ZonesConfig { name: Some("Roma".to_owned()), ..configured.clone() };
        let wider = ZonesConfig::build(Bounds { lon_max: 13.0, ..ROME }, 2, 2).unwrap();
        assert!(is_custom(&named, &configured) && is_custom(&wider, &configured));
    }
}
