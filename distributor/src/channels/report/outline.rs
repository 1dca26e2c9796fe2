//! What a message shows, independent of the format.

use distributor_api::subscription::ReportType;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Presented, sections};
use crate::channels::message::Message;
use crate::channels::readable::{lines, one_line};
use crate::model::local_time::{PeriodName, local};
use crate::model::presentation::Source;
use crate::model::report::Period;
use crate::model::report_file::Description;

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

#[derive(Debug)]
pub(super) struct Section {
    pub(super) heading: &'static str,
    pub(super) block: Block,
    /// A sentence below the block.
    pub(super) note: Option<String>,
}

#[derive(Debug)]
pub(super) enum Block {
    /// Numbers, each with its label as the detail.
    Figures(Vec<Cell>),
    /// At most three columns fit a phone.
    Table {
        columns: &'static [&'static str],
        rows: Vec<Vec<Cell>>,
    },
}

#[derive(Debug, Default)]
pub(super) struct Cell {
    pub(super) text: String,
    /// Smaller text below it.
    pub(super) detail: Option<String>,
    pub(super) tone: Tone,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Tone {
    #[default]
    Plain,
    Good,
    Warning,
    Bad,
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

/// The `data` of a message. None if a template, mapping or mask has given it another form.
pub(super) fn data_of<T: DeserializeOwned>(message: &Message) -> Option<T> {
    #[derive(Deserialize)]
    struct Body<T> {
        data: T,
    }
    serde_json::from_str::<Body<T>>(&message.body)
        .ok()
        .map(|body| body.data)
}

impl Outline {
    pub(super) fn new(message: &Message) -> Self {
        let mut outline = match (message.presented.as_deref(), ReportType::from_name(&message.kind)) {
            (Some(presented), Some(kind)) => Self::of_report(message, kind, presented),
            _ => Self {
                title: message.kind.clone(),
                ..Self::default()
            },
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
            self.warnings
                .insert(0, "Some orders may be missing from this report.".to_owned());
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

impl Section {
    pub(super) fn figures(heading: &'static str, figures: Vec<Cell>) -> Self {
        Self {
            heading,
            block: Block::Figures(figures),
            note: None,
        }
    }

    pub(super) fn table(heading: &'static str, columns: &'static [&'static str], rows: Vec<Vec<Cell>>) -> Self {
        Self {
            heading,
            note: rows.is_empty().then(|| "None in this period.".to_owned()),
            block: Block::Table { columns, rows },
        }
    }

    /// Notes that the table has only `shown` of `all` rows.
    pub(super) fn showing(mut self, shown: usize, all: usize) -> Self {
        if shown < all {
            self.note = Some(format!("{shown} of {all} are shown."));
        }
        self
    }
}

impl Cell {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            ..Self::default()
        }
    }

    pub(super) fn with_detail(self, detail: impl Into<String>) -> Self {
        let detail = Some(detail.into()).filter(|detail| !detail.is_empty());
        Self { detail, ..self }
    }

    pub(super) fn with_tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }
}
