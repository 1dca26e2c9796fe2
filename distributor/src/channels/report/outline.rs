//! What a message shows, independent of the format.

use distributor_api::subscription::ReportType;
use jiff::tz::TimeZone;
use serde::Deserialize;

use super::blocks::{Cell, Section};
use super::sections;
use crate::channels::message::{Message, Presented, data_of};
use crate::channels::readable::{lines, one_line};
use crate::model::messages::presentation::Source;
use crate::model::reports::local_time::{PeriodName, local};
use crate::model::reports::report::Period;
use crate::model::reports::report_file::Description;

#[derive(Debug, Default)]
pub(super) struct Outline {
    pub(super) title: String,
    pub(super) period: Option<PeriodName>,
    /// The name of the time zone of the period and of all times.
    zone: Option<String>,
    /// What the reader should know before trusting the figures.
    pub(super) warnings: Vec<String>,
    pub(super) sections: Vec<Section>,
}

/// The fields that all generated reports have.
#[derive(Debug, Deserialize)]
struct Common {
    period: Period,
    #[serde(default)]
    warnings: Vec<String>,
    complete: Option<bool>,
    #[serde(default)]
    all_tenants: bool,
}

impl Outline {
    pub(super) fn new(message: &Message) -> Self {
        let mut outline = match (message.presented.as_deref(), ReportType::from_name(&message.kind)) {
            (Some(presented), Some(kind)) => Self::of_report(message, kind, presented),
            _ => Self { title: message.kind.clone(), ..Self::default() },
        };
        if outline.sections.is_empty() {
            let row = |(name, value)| vec![Cell::new(name), Cell::new(value)];
            let rows = lines(&message.body).into_iter().map(row).collect();
            outline.sections = vec![Section::table("", &["Field", "Value"], rows)];
        }
        outline
    }

    fn of_report(message: &Message, kind: ReportType, presented: &Presented) -> Self {
        let zone = presented.presentation.zone();
        let mut outline = Self {
            title: title(kind).to_owned(),
            period: Some(named(local(message.created_at, &zone).date().to_string())),
            zone: Some(zone.iana_name().unwrap_or("UTC").to_owned()),
            ..Self::default()
        };
        match presented.presentation.source {
            Source::File => outline.describe_file(message),
            Source::Event => outline.describe_period(message, &zone),
            Source::Report => {
                outline.describe_period(message, &zone);
                outline.sections = sections::of_report(message, kind, &zone).unwrap_or_default();
            }
        }
        outline
    }

    fn describe_file(&mut self, message: &Message) {
        let Some(file) = data_of::<Description>(message) else {
            return;
        };
        self.sections = vec![sections::of_file(&file)];
        self.title = file.title;
        if let Some(period) = file.report_period {
            // Only its submitter knows the zone.
            (self.period, self.zone) = (Some(named(period)), None);
        }
    }

    fn describe_period(&mut self, message: &Message, zone: &TimeZone) {
        let Some(report) = data_of::<Common>(message) else {
            return;
        };
        self.period = Some(PeriodName::new(report.period, zone));
        self.warnings = report.warnings;
        if report.complete == Some(false) {
            self.warnings.insert(0, "Some orders may be missing from this report.".to_owned());
        }
        if report.all_tenants {
            self.title += " for all tenants";
        }
    }

    /// The period with its zone.
    pub(super) fn subtitle(&self) -> Option<String> {
        let zone = self.zone.as_ref().map(|zone| format!(" ({zone})")).unwrap_or_default();
        self.period.as_ref().map(|period| format!("{}{zone}", period.text))
    }

    pub(super) fn subject(&self) -> String {
        let subtitle = self.subtitle().map(|subtitle| format!(", {subtitle}"));
        one_line(&format!("{}{}", self.title, subtitle.unwrap_or_default()))
    }
}

fn named(text: String) -> PeriodName {
    let slug = text.replace(|letter: char| !letter.is_ascii_digit(), "-");
    PeriodName { text, slug }
}

fn title(kind: ReportType) -> &'static str {
    match kind {
        ReportType::Performance => "Performance report",
        ReportType::Risk => "Risk report",
        ReportType::Compliance => "Compliance report",
        ReportType::Alert => "Alert report",
        ReportType::Collected => "Scheduled report",
        ReportType::Generated => "Generated report",
    }
}
