//! How a delivery is shown to people. It is stored with the delivery, so that retries have the same format and path.

use distributor_api::destination::Protocol;
use distributor_api::subscription::Format;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

/// The form of a subscription's files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Layout {
    /// CSV and text have one line per value, and SFTP and S3 get JSON in one folder. Programs may depend on that, so a
    /// subscription of an earlier release keeps it until it is changed.
    #[default]
    Flat,
    /// CSV has one row per order, and SFTP and S3 get the preferred format in folders by date.
    Dated,
}

/// Where a payload comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Source {
    /// An event or a submission, whose payload is any JSON.
    #[default]
    Event,
    /// The distributor's [`crate::model::reports::report::Report`].
    Report,
    /// A submitted file, of which the payload is the [`crate::model::reports::report_file::Description`].
    File,
}

/// The column `presentation` of a delivery to a subscription, or of a submitted file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Presentation {
    pub(crate) source: Source,
    pub(crate) layout: Layout,
    pub(crate) timezone: String,
    /// The first is the preferred one.
    pub(crate) formats: Vec<Format>,
    /// It has data of all tenants, so only the staff's addresses may get it.
    pub(crate) all_tenants: bool,
    /// See [`crate::model::reports::spreadsheet::as_text`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_for_spreadsheets: bool,
}

impl Presentation {
    /// For a receiver that has no subscription.
    pub(crate) fn plain() -> Self {
        Self { layout: Layout::Dated, timezone: "UTC".to_owned(), ..Self::default() }
    }

    pub(crate) fn zone(&self) -> TimeZone {
        zone_or_utc(&self.timezone)
    }

    pub(crate) fn has_order_table(&self) -> bool {
        self.layout == Layout::Dated && self.formats.contains(&Format::Csv)
    }

    /// Whether this protocol carries a report's CSV of orders.
    pub(crate) fn sends_order_table(&self, protocol: Protocol) -> bool {
        let is_upload = matches!(protocol, Protocol::S3 | Protocol::Sftp);
        self.has_order_table() && (protocol == Protocol::Email || (is_upload && self.formats[0] == Format::Csv))
    }
}

/// Older subscriptions without a schedule may have any text as their zone.
pub(crate) fn zone_or_utc(name: &str) -> TimeZone {
    TimeZone::get(name).unwrap_or(TimeZone::UTC)
}
