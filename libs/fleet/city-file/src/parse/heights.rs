//! The height at which a zone begins. Without a terrain model, only heights above the ground compare with a flight ceiling.

use super::json::{Object, normalise};

pub(super) const FOOT_M: f64 = 0.3048;

// The names of ED-269, of ED-318, and of flat exports. A unit of the lower limit alone takes precedence.
const LOWER: [&str; 3] = ["lowerLimit", "lower", "lower_limit_altitude"];
const UPPER: [&str; 3] = ["upperLimit", "upper", "upper_limit_altitude"];
const REFERENCE: [&str; 3] = ["lowerVerticalReference", "lowerReference", "lower_limit_reference"];
const UNIT: [&str; 5] = ["lower_limit_unit", "lower_unit", "lower_uom", "uomDimensions", "uom"];

/// How the names of lower limits begin, including those that cannot be read.
const LOWER_PREFIXES: [&str; 4] = ["lower", "floor", "minalt", "minheight"];

pub(super) fn has_lower_limit(properties: &Object<'_>) -> bool {
    LOWER_PREFIXES.iter().any(|prefix| properties.has_prefix(prefix))
}

/// `known`, and the heights among `properties`. Absent ones stay out, or `tower` would look misspelt.
pub(super) fn known_with(known: &[&'static str], properties: &Object<'_>) -> Vec<&'static str> {
    let mut known = known.to_vec();
    if has_lower_limit(properties) {
        let names = LOWER.into_iter().chain(UPPER).chain(REFERENCE).chain(UNIT);
        known.extend(names.filter(|name| properties.has(name)));
    }
    known
}

/// The lower limit of a volume, a layer or a feature, in metres above the ground; `None` if it is not known as such.
pub(super) fn floor_m(limits: &Object<'_>) -> Option<f64> {
    let number = |names: &[&str]| limits.any(names)?.number("a height").ok();
    let word = |names: &[&str]| Some(normalise(&limits.any(names)?.text()?));
    let lower = number(&LOWER)?;
    if lower <= 0.0 {
        return Some(0.0);
    }
    let unit_m = match word(&UNIT)?.as_str() {
        "m" => 1.0,
        "ft" => FOOT_M,
        _ => return None,
    };
    let is_above_ground = word(&REFERENCE)? == "agl";
    let is_upside_down = number(&UPPER).is_some_and(|upper| upper < lower);
    (is_above_ground && !is_upside_down).then_some(lower * unit_m)
}
