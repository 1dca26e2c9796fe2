//! The chargers and zones of a city, for a terminal.

use city_file::Report;
use domain::city::Charger;
use domain::no_fly::{NoFlyZone, SetBy};
use domain::zones::ZonesConfig;
use service::clock::unix_sec;
use service::visible::visible_in_line;

/// Most lines of one list.
const LINES_MAX: usize = 40;

pub(super) fn of(city: &ZonesConfig) -> String {
    let now = unix_sec();
    // The list is cut off, and most zones of a national file lie outside.
    let mut zones: Vec<_> = city.no_fly.zones().iter().collect();
    zones.sort_by_cached_key(|zone| {
        (zone.set_by != Some(SetBy::Add), !zone.vertices.iter().any(|at| city.bounds.contains(*at)))
    });
    let zones = zones.into_iter().map(|zone| zone_line(zone, now));
    rules(city) + &list("Chargers", city.chargers.iter().map(charger_line)) + &list("No-fly zones", zones)
}

/// A report with further `lines` between its figures and its notes.
pub(super) fn summary(report: &Report, lines: &str) -> String {
    let figures = Report { notes: Vec::new(), ..report.clone() };
    let notes: String = report.notes.iter().map(|note| format!("\n{note}")).collect();
    format!("{figures}{lines}{notes}")
}

/// The options that are set, as further lines of a report's figures.
pub(super) fn rules(city: &ZonesConfig) -> String {
    let ceiling = city.ceiling_m().map(|metres| format!("ceiling       {metres} m above the ground\n"));
    ceiling.unwrap_or_default() + if city.stays_in_area() { "routes        stay in the area\n" } else { "" }
}

fn list(title: &str, lines: impl ExactSizeIterator<Item = String>) -> String {
    let rest = match lines.len() {
        0 => return String::new(),
        1..=LINES_MAX => String::new(),
        all => format!("  and {} more; --json lists all\n", all - LINES_MAX),
    };
    format!("\n{title}:\n{}{rest}", lines.take(LINES_MAX).collect::<String>())
}

fn charger_line(charger: &Charger) -> String {
    let slots = match charger.slots {
        None => String::new(),
        Some(0) => ", any number of slots".to_owned(),
        Some(slots) => format!(", slots: {slots}"),
    };
    let (name, pos) = (name(charger.name.as_deref()), charger.pos);
    format!("  {name}: lat {}, lon {}{slots}\n", pos.lat, pos.lon)
}

fn zone_line(zone: &NoFlyZone, now: f64) -> String {
    let when = match (zone.valid.is_empty(), zone.applies(now, now)) {
        (true, _) => "always",
        (false, true) => "at certain times, including now",
        (false, false) => "at certain times, but not now",
    };
    let set_by = match zone.set_by {
        Some(SetBy::Add) => " (added)",
        Some(SetBy::Setting) => " (NO_FLY_ZONES)",
        Some(SetBy::Files) | None => "",
    };
    format!("  {}: {when}{set_by}\n", name(zone.name.as_deref()))
}

fn name(name: Option<&str>) -> String {
    visible_in_line(name.unwrap_or("(no name)")).into_owned()
}
