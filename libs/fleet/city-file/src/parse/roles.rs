//! Infers the role of a feature or file (area, charger or zone) from keywords in its properties or name.

use super::json::{Object, normalise, resembling};
use crate::error::Reason;
use crate::parsed::Role;
use crate::place::excerpt;

const AREA: [&str; 8] =
    ["area", "service_area", "served_area", "delivery_area", "operating_area", "city", "city_area", "boundary"];
const CHARGER: [&str; 5] = ["charger", "chargers", "charging_station", "charge_point", "depot"];
const ZONE: [&str; 4] = ["no_fly", "no_fly_zone", "zone", "zones"];

/// Parts of a name that mark a zone.
const ZONE_PARTS: [&str; 5] = ["nofly", "nfz", "geozone", "restricted", "prohibited"];

/// Properties that hold a role, and nothing else.
const OWN_KEYS: [&str; 2] = ["kind", "role"];

/// Properties that may hold a role, or anything else.
const SHARED_KEYS: [&str; 4] = ["type", "category", "layer", "amenity"];

/// The role that a feature's properties state.
pub(super) enum StatedRole {
    Role(Role),
    /// A `kind` that means nothing here.
    Unknown(String),
    Nothing,
}

/// Whether a name has a part such as "no-fly".
pub(super) fn is_no_fly(name: &str) -> bool {
    let name = normalise(name);
    ZONE_PARTS.iter().any(|part| name.contains(part))
}

/// Whether the role of a feature, if it has one, is stated by the property that is meant for it.
pub(super) fn is_explicit(properties: &Object<'_>) -> bool {
    OWN_KEYS.iter().any(|key| properties.has(key))
}

fn of_word(word: &str) -> Option<Role> {
    let word = normalise(word);
    let is_among = |words: &[&str]| words.iter().any(|known| normalise(known) == word);
    if is_among(&ZONE) || is_no_fly(&word) {
        Some(Role::Zone)
    } else if is_among(&AREA) {
        Some(Role::Area)
    } else {
        is_among(&CHARGER).then_some(Role::Charger)
    }
}

/// The role that the name of a file or a collection suggests.
pub(super) fn of_file_name(name: &str) -> Option<Role> {
    of_word(name).or_else(|| match normalise(name).as_str() {
        "districts" => Some(Role::Area),
        other => other.ends_with("zones").then_some(Role::Zone),
    })
}

/// The role in a polygon's name, such as "Service area" or "No-fly: hospital". "City" may as well be a district.
pub(super) fn of_polygon_name(name: &str) -> Option<Role> {
    of_word(name).filter(|role| *role != Role::Charger && normalise(name) != "city")
}

pub(super) fn stated(properties: &Object<'_>) -> Result<StatedRole, Reason> {
    let own = OWN_KEYS.iter().find_map(|key| properties.text(key));
    if let Some(role) = own.as_deref().and_then(of_word) {
        return Ok(StatedRole::Role(role));
    }
    if let Some(kind) = own {
        let got = excerpt(&kind);
        return match resembling(&normalise(&kind), &["area", "charger", "no_fly", "no_fly_zone"]) {
            Some(meant) => Err(Reason::Misspelt { got, meant }),
            None => Ok(StatedRole::Unknown(got)),
        };
    }
    let flags = [("no_fly", Role::Zone), ("area", Role::Area), ("charger", Role::Charger)];
    let flagged = flags.into_iter().find_map(|(key, role)| properties.get(key)?.is_true().then_some(role));
    // In OpenStreetMap a nature reserve has `"type": "boundary"` too.
    let words = SHARED_KEYS.iter().filter_map(|key| properties.text(key));
    let named = || words.filter(|word| word != "boundary").find_map(|word| of_word(&word));
    Ok(flagged.or_else(named).map_or(StatedRole::Nothing, StatedRole::Role))
}

/// Whether a property says "no-fly" or the like, and not merely "zone".
pub(super) fn says_no_fly(properties: &Object<'_>) -> bool {
    let mut words = OWN_KEYS.iter().chain(&SHARED_KEYS).filter_map(|key| properties.text(key));
    words.any(|word| is_no_fly(&word)) || properties.has("no_fly")
}

/// The role of a feature in a file that is declared to hold `role`. Only our own property `kind` can contradict that.
pub(super) fn declared(role: Role, properties: &Object<'_>) -> Result<Role, Reason> {
    let Some(kind) = properties.any(&OWN_KEYS) else {
        return Ok(role);
    };
    match normalise(&kind.text().unwrap_or_default()).as_str() {
        "area" if role == Role::Zone => Err(kind.invalid("no_fly or no kind in a file of zones")),
        "nofly" | "noflyzone" => Ok(Role::Zone),
        _ => Ok(role),
    }
}
