//! The bodies of the routes below [`Service::path`]. Every request may be repeated.

use std::fmt;

use db::{Column, Value};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Largest [`Page`] as JSON. With the rest of its request it stays below lb's default limit.
pub const PAGE_MAX_BYTES: usize = 60 << 20;
/// Longest hold, because all deliveries and workflows wait for it.
pub(crate) const HOLD_MAX_SEC: u64 = 10;

/// A service with a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// Webhooks and reports.
    Distributor,
    /// Workflows.
    Workflow,
}

impl Service {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Distributor, Self::Workflow];

    /// The name of its program.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Distributor => "distributor",
            Self::Workflow => "workflow",
        }
    }

    /// The path of its backup routes. It is below a prefix that lb routes to the service.
    #[must_use]
    pub fn path(self) -> &'static str {
        match self {
            Self::Distributor => "/api/v1/distribution/backup",
            Self::Workflow => "/api/v1/workflows/backup",
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Identifies the backup that is being restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BackupId(pub String);

/// What a service and its database are ready for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BackupStatus")]
pub struct Status {
    /// The newest version of the tables that the program knows.
    pub version: usize,
    /// Whether nothing else of the service runs.
    pub accepts_restore: bool,
    /// Whether the database has nothing that users have stored.
    pub is_empty: bool,
    /// The last restore into this database.
    pub restore: Option<Restore>,
}

/// A restore that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Restore {
    /// Its backup.
    pub backup: BackupId,
    /// Whether all rows have arrived.
    pub is_finished: bool,
}

/// Asks the service to record no result of a job for a while.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BackupHold")]
pub(crate) struct HoldRequest {
    /// The hold ends by itself after this time.
    #[schemars(range(min = 1, max = HOLD_MAX_SEC))]
    pub timeout_sec: u64,
}

/// A line of a snapshot: one head, any number of pages, and an end or a failure.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Line {
    /// Sent once the moment of the snapshot is fixed.
    Head(Head),
    /// Some rows.
    Page(Page),
    /// All rows were sent.
    End {
        /// Their number.
        rows: u64,
    },
    /// The snapshot is incomplete.
    Failed {
        /// Why.
        detail: String,
    },
}

/// What is known of a snapshot before its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The version of the tables: the number of migrations.
    pub version: usize,
    /// Whether the database has nothing that users have stored.
    pub is_empty: bool,
}

/// Some rows of one table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BackupPage")]
pub struct Page {
    /// The table.
    pub table: String,
    /// Its columns.
    pub columns: Vec<String>,
    /// A cell for each column in each row.
    pub rows: Vec<Vec<Cell>>,
}

/// The value of one column in one row.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum Cell {
    /// `NULL`
    Null,
    /// `BIGINT`
    Integer(i64),
    /// `DOUBLE PRECISION`. It is always written with a fraction or an exponent.
    Real(f64),
    /// `TEXT`
    Text(String),
}

impl Column for Cell {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Null => Some(Self::Null),
            Value::Integer(value) => Some(Self::Integer(*value)),
            // JSON has no infinity, and would write null instead.
            Value::Real(value) => value.is_finite().then_some(Self::Real(*value)),
            Value::Text(value) => Some(Self::Text(value.clone())),
        }
    }
}

impl From<&Cell> for Value {
    fn from(cell: &Cell) -> Self {
        match cell {
            Cell::Null => Self::Null,
            Cell::Integer(value) => Self::Integer(*value),
            Cell::Real(value) => Self::Real(*value),
            Cell::Text(value) => Self::Text(value.clone()),
        }
    }
}

/// Begins a restore into an empty database, or begins an unfinished one again.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RestoreBegin")]
pub struct Begin {
    /// The backup.
    pub backup: BackupId,
    /// The version of its tables.
    pub version: usize,
}

/// Adds rows to a restore.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RestoreRows")]
pub struct Rows {
    /// The backup that the restore began with.
    pub backup: BackupId,
    /// How many rows were sent before these, in all tables.
    pub offset: u64,
    /// The rows.
    pub page: Page,
}

/// Finishes a restore, and brings the tables up to date.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RestoreFinish")]
pub struct Finish {
    /// The backup that the restore began with.
    pub backup: BackupId,
    /// How many rows were sent.
    pub rows: u64,
}
