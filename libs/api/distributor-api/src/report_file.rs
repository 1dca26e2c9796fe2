//! Finished files, such as PDFs, that programs submit as reports.

use api_common::object::object;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{Line, Name};
use crate::submission::{Acceptance, DESTINATIONS_MAX, HashedMetadata, Target, some_objects};
use crate::subscription::ReportType;
use crate::values::{DeliveryId, DistributionId};

/// Largest file, in bytes.
pub const FILE_MAX_BYTES: usize = 10 * 1024 * 1024;
/// Longest `file_name` in bytes, and longest `title` and `content_type` in characters. File systems allow names of 255 bytes,
/// and an id is added.
pub const FILE_TEXT_MAX: usize = 200;

/// A finished file. Without `subscription_id` and `destinations`, everybody who subscribes to its `report_type` gets it.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{
    "file_name": "sales.csv", "content_type": "text/csv", "content_base64": "b3JkZXJzCjEyMAo=",
    "title": "Sales", "report_period": "2026-12"
}]))]
pub struct ReportFile {
    /// A name without folders, of at most 200 bytes.
    #[schemars(length(min = 1, max = FILE_TEXT_MAX), pattern(r#"^[^\u0000-\u001f\u007f-\u009f/\\"]+$"#))]
    pub file_name: String,
    /// The default is `application/pdf` for a name that ends in `.pdf`, and otherwise `application/octet-stream`.
    #[schemars(length(max = FILE_TEXT_MAX), pattern("^[A-Za-z0-9.+-]+/[A-Za-z0-9.+-]+(;[ -~]+)?$"))]
    pub content_type: Option<String>,
    /// The file's bytes, at most 10 MiB. Line breaks are ignored.
    #[schemars(length(min = 4), pattern(r"^[A-Za-z0-9+/=\r\n]+$"), extend("contentEncoding" = "base64"))]
    pub content_base64: String,
    /// For the subject of e-mails. The default is `file_name`.
    #[schemars(with = "Option<Line<FILE_TEXT_MAX>>")]
    pub title: Option<String>,
    /// The `type` that receivers see. The default is `GENERATED_REPORT`.
    pub report_type: Option<ReportType>,
    /// The month or day that the file is about.
    #[schemars(pattern("^[0-9]{4}-[0-9]{2}(-[0-9]{2})?$"))]
    pub report_period: Option<String>,
    /// Sends it only to this subscription, whatever its type and filters.
    #[schemars(with = "Option<Name>")]
    pub subscription_id: Option<String>,
    /// Sends it only to these receivers.
    #[serde(default, deserialize_with = "some_objects", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<Target>", length(min = 1, max = DESTINATIONS_MAX))]
    pub destinations: Option<Vec<Target>>,
    #[serde(default, deserialize_with = "object")]
    pub metadata: HashedMetadata,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedFile {
    pub report_id: DistributionId,
    /// One for each receiver except streams.
    pub delivery_ids: Vec<DeliveryId>,
    pub status: Acceptance,
    pub tracking_url: String,
    pub download_url: String,
}
