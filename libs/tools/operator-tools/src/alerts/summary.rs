//! Alerts as a few lines, however many there are.

use domain::alert::{Alert, AlertKind, AlertList};
use service::visible::visible_in_line;

/// Alerts that the line of a kind names.
pub(crate) const NAMED_MAX: usize = 3;

/// One line for each kind, the gravest first.
pub(crate) fn lines(list: &AlertList) -> Vec<String> {
    let line = |alerts: &[Alert]| match list.counts.get(&alerts[0].kind) {
        Some(count) if *count > 1 => group(alerts, *count),
        _ => alerts[0].message.clone(),
    };
    let of_kinds = list.items.chunk_by(|a, b| a.kind == b.kind);
    of_kinds.map(|alerts| visible_in_line(&line(alerts)).into_owned()).collect()
}

fn group(alerts: &[Alert], count: usize) -> String {
    let what = match alerts[0].kind {
        AlertKind::DroneInNoFlyZone => "drones are inside no-fly zones",
        AlertKind::ParcelLost => "parcels are lost",
        AlertKind::DroneLost => "drones are lost",
        AlertKind::DroneStranded => "drones are stranded",
        AlertKind::OrderLate => "critical orders miss their deadlines",
        AlertKind::DroneOutsideArea => "drones are outside the area",
        AlertKind::MissionInterrupted => "missions are interrupted",
        other => other.name(),
    };
    let names: Vec<_> = alerts.iter().take(NAMED_MAX).map(name).collect();
    match count.saturating_sub(names.len()) {
        0 => format!("{count} {what}: {}", names.join(", ")),
        more => format!("{count} {what}: {} and {more} more", names.join(", ")),
    }
}

fn name(alert: &Alert) -> String {
    let (subject, remark) = if alert.kind == AlertKind::MissionInterrupted {
        (alert.drone_id.as_ref(), &alert.detail)
    } else {
        (alert.delivery_id.as_ref().or(alert.drone_id.as_ref()), &alert.no_fly_zone)
    };
    let subject = subject.unwrap_or(&alert.id.0);
    match remark {
        Some(remark) => format!("{subject} ({remark})"),
        None => subject.clone(),
    }
}
