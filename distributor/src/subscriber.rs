//! The fields of destinations that routing needs.

use jobs::db::Row;
use jobs::{DbError, Transaction};
use requests::stored::json;

use crate::creator::Creator;
use crate::destination::DestinationStatus;
use crate::event::{Event, matches};

/// A destination that may receive, without its secrets, which take time to decrypt.
#[derive(Debug, Clone)]
pub(crate) struct Subscriber {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) status: DestinationStatus,
    pub(crate) creator: Creator,
    /// The destination gets no earlier events.
    pub(crate) created_at: i64,
    /// Names of events, in which `*` stands for any text.
    events: Vec<String>,
}

impl Subscriber {
    pub(crate) fn wants(&self, event: &Event<'_>) -> bool {
        self.status != DestinationStatus::Deprecated
            && self.creator.sees(event.creator)
            && self.created_at <= event.at
            && self.events.iter().any(|pattern| matches(pattern, event.kind))
    }
}

/// All destinations of `owner`.
pub(crate) fn destinations(tx: &mut dyn Transaction, owner: &str) -> Result<Vec<Subscriber>, DbError> {
    let rows = tx.query(
        "SELECT id, name, status, created_at, events, creator FROM destinations WHERE owner = $1 ORDER BY name",
        &[owner.into()],
    )?;
    let subscriber = |row: &Row| {
        Ok(Subscriber {
            id: row.get(0)?,
            name: row.get(1)?,
            status: json(&format!("\"{}\"", row.get::<String>(2)?))?,
            created_at: row.get(3)?,
            events: json(&row.get::<String>(4)?)?,
            creator: Creator::read(row, 5)?,
        })
    };
    rows.iter().map(subscriber).collect()
}
