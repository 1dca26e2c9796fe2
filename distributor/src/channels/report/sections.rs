//! The sections of each kind of report.

use clock::Timestamp;
use distributor_api::subscription::ReportType;
use jiff::tz::TimeZone;
use slo::Verdict;

use super::blocks::{Cell, Section, Tone};
use crate::channels::message::{Message, data_of};
use crate::model::reports::local_time::local;
use crate::model::reports::report::{
    Audit, AuditLine, Missed, Objective, OrderAtRisk, OrderCounts, Percentiles, Performance, Risks, Step, Steps,
};
use crate::model::reports::report_file::Description;

/// None if the message does not have the form of this kind.
pub(super) fn of_report(message: &Message, kind: ReportType, zone: &TimeZone) -> Option<Vec<Section>> {
    Some(match kind {
        ReportType::Performance => performance(&data_of(message)?),
        ReportType::Risk => risks(&data_of(message)?),
        ReportType::Alert => vec![objectives("Missed objectives", &data_of::<Missed>(message)?.missed)],
        ReportType::Collected => vec![steps(&data_of(message)?, zone)],
        ReportType::Compliance => vec![audit(&data_of(message)?, zone)],
        ReportType::Generated => return None,
    })
}

pub(super) fn of_file(file: &Description) -> Section {
    let size = match file.size_bytes {
        bytes @ ..1_000 => format!("{bytes} bytes"),
        bytes @ ..1_000_000 => format!("{} kB", bytes / 1_000),
        bytes => format!("{:.1} MB", bytes as f64 / 1e6),
    };
    let name = Cell::new(&file.file_name).with_detail(&file.content_type);
    Section::table("", &["File", "Size"], vec![vec![name, Cell::new(size)]])
}

fn performance(report: &Performance) -> Vec<Section> {
    let OrderCounts { placed, delivered, failed, cancelled, late, open } = report.orders;
    let orders = vec![
        figure("Placed", placed, Tone::Plain),
        figure("Delivered", delivered, Tone::Good),
        figure("Still open", open, Tone::Plain),
        figure("Late", late, Tone::Warning),
        figure("Failed", failed, Tone::Bad),
        figure("Cancelled", cancelled, Tone::Plain),
    ];
    let times = vec![
        waiting("Until a drone is assigned", &report.minutes_to_a_drone),
        waiting("Until delivery", &report.minutes_to_the_customer),
    ];
    let mut sections = vec![
        Section::figures("Orders", orders),
        Section::table("Times", &["Wait", "Half within", "95% within"], times),
    ];
    if !report.objectives.is_empty() {
        sections.push(objectives("Objectives", &report.objectives));
    }
    if !report.tenants.is_empty() {
        let row = |(name, orders): (&String, &OrderCounts)| {
            let rest = format!("{} late, {} failed, {} cancelled", orders.late, orders.failed, orders.cancelled);
            let [placed, delivered] = [orders.placed, orders.delivered].map(|count| Cell::new(count.to_string()));
            vec![Cell::new(name).with_detail(rest), placed, delivered]
        };
        let rows = report.tenants.iter().map(row).collect();
        sections.push(Section::table("Tenants", &["Tenant", "Placed", "Delivered"], rows));
    }
    if !report.drones.is_empty() {
        let of_status = |(status, count): (&String, &usize)| figure(&words(status), *count, Tone::Plain);
        sections.push(Section::figures("Drones now", report.drones.iter().map(of_status).collect()));
    }
    sections
}

fn figure(label: &str, count: usize, tone: Tone) -> Cell {
    let tone = if count == 0 { Tone::Plain } else { tone };
    Cell::new(count.to_string()).with_detail(label).with_tone(tone)
}

fn waiting(label: &str, minutes: &Percentiles) -> Vec<Cell> {
    let cell = |minutes: Option<f64>| Cell::new(minutes.map_or("–".to_owned(), |minutes| format!("{minutes:.1} min")));
    vec![Cell::new(label), cell(minutes.p50), cell(minutes.p95)]
}

fn objectives(heading: &'static str, objectives: &[Objective]) -> Section {
    let row = |objective: &Objective| {
        let tones = [(Verdict::Kept, Tone::Good), (Verdict::AtRisk, Tone::Warning), (Verdict::Broken, Tone::Bad)];
        let tone = tones.iter().find(|(verdict, _)| verdict.text() == objective.verdict);
        let good = objective.good_percent.map_or("–".to_owned(), |percent| format!("{percent}%"));
        vec![
            Cell::new(words(&objective.name)).with_detail(format!("{} orders", objective.orders)),
            Cell::new(good).with_detail(format!("target {}%", objective.target_percent)),
            Cell::new(words(&objective.verdict)).with_tone(tone.map_or(Tone::Plain, |(_, tone)| *tone)),
        ]
    };
    let rows = objectives.iter().map(row).collect();
    Section::table(heading, &["Objective", "In time", "Verdict"], rows)
}

fn risks(report: &Risks) -> Vec<Section> {
    let row = |order: &OrderAtRisk| {
        let outcome = if order.late {
            Cell::new("Late").with_tone(Tone::Warning)
        } else {
            Cell::new(words(order.status.name())).with_tone(Tone::Bad)
        };
        let name = order_name(&order.id, order.reference.as_deref(), order.tenant.as_deref());
        vec![name, outcome.with_detail(order.reason.clone().unwrap_or_default())]
    };
    let rows = report.orders.iter().map(row).collect();
    let orders = Section::table("Failed, cancelled and late orders", &["Order", "Outcome"], rows);
    let mut sections = vec![orders.showing(report.orders.len(), report.at_risk)];
    if !report.lost_drones.is_empty() {
        let rows = report.lost_drones.iter().map(|id| vec![Cell::new(id)]).collect();
        sections.push(Section::table("Lost drones", &["Drone"], rows));
    }
    sections
}

fn steps(report: &Steps, zone: &TimeZone) -> Section {
    let row = |step: &Step| {
        let name = order_name(&step.id, step.reference.as_deref(), step.tenant.as_deref());
        let event = Cell::new(words(step.kind.trim_start_matches("delivery_")));
        vec![name, event.with_detail(time(step.timestamp, zone))]
    };
    let rows = report.events.iter().map(row).collect();
    Section::table("Order events", &["Order", "Event"], rows).showing(report.events.len(), report.count)
}

fn audit(report: &Audit, zone: &TimeZone) -> Section {
    let row = |AuditLine { entry, tenant }: &AuditLine| {
        let details = entry.details.as_object().into_iter().flatten();
        let details = details.map(|(name, value)| match value.as_str() {
            Some(text) => format!("{name}: {text}"),
            None => format!("{name}: {value}"),
        });
        let resource = format!("{} {}", entry.resource_type.replace('_', " "), entry.resource_id);
        let tenant = tenant.iter().map(|tenant| format!("tenant: {tenant}"));
        vec![
            Cell::new(words(&entry.action)).with_detail(time(entry.at, zone)),
            Cell::new(resource).with_detail(tenant.chain(details).collect::<Vec<_>>().join(", ")),
        ]
    };
    let rows = report.entries.iter().map(row).collect();
    Section::table("Audit log", &["Action", "Resource"], rows)
}

/// People know an order by its reference.
fn order_name(id: &str, reference: Option<&str>, tenant: Option<&str>) -> Cell {
    let details: Vec<_> = tenant.into_iter().chain(reference.and(Some(id))).collect();
    Cell::new(reference.unwrap_or(id)).with_detail(details.join(", "))
}

fn time(at: Timestamp, zone: &TimeZone) -> String {
    local(at, zone).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

/// `picked_up` becomes `Picked up`.
fn words(name: &str) -> String {
    let mut words = name.replace('_', " ");
    if let Some(first) = words.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    words
}
