//! Transactions in SQLite or PostgreSQL, with rows as structs.
//!
//! Both databases get the same SQL. Columns are `TEXT`, `BIGINT` or `DOUBLE PRECISION`, and parameters are `$1`, `$2` and so on.
//!
//! Rows and parameters go through serde, so a type needs no dependency on this crate to be stored. The fields of a struct are
//! matched to columns by name. A field or parameter can be text, a number, a `bool` (0 or 1), an `Option`, a newtype, a unit enum
//! (its name as text), a timestamp (Unix milliseconds) or [`Json`]. `#[serde(flatten)]` and aliases are not supported.
//!
//! ```
//! use db::{DbError, Json, Transaction, params, select};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Shop {
//!     id: String,
//!     tags: Json<Vec<String>>,
//! }
//!
//! fn add_tag(tx: &mut dyn Transaction, id: &str, tag: &str) -> Result<(), DbError> {
//!     let found = tx.lock::<Shop>(select!(Shop, "FROM shops WHERE id = $1"), params![id])?;
//!     let Some(mut shop) = found else { return Ok(()) };
//!     shop.tags.0.push(tag.to_owned());
//!     tx.update("shops", &["id"], &shop)
//! }
//! ```
//!
//! The work of a transaction is an ordinary function, not async. So no transaction can stay open while somebody waits
//! for the network. The contract tests, on both databases, are in `libs/base/jobs/tests/contract`.

mod call;
mod database;
mod decode;
mod encode;
mod error;
#[cfg(feature = "testing")]
pub mod faults;
mod hold;
mod json;
mod migrations;
mod postgres;
mod replica_identity;
mod sql;
mod sqlite;
#[cfg(feature = "testing")]
pub mod testing;
mod transaction;
mod under_way;
mod value;
mod watch;

pub use crate::database::Database;
pub use crate::decode::from_variant;
pub use crate::encode::{to_value, to_variant};
pub use crate::error::DbError;
pub use crate::hold::Hold;
pub use crate::json::Json;
pub use crate::migrations::{MigrationError, Migrations};
pub use crate::postgres::{LIFT_SERVER_TIMEOUTS, URL_FORM, check_url};
pub use crate::replica_identity::provide_replica_identities;
pub use crate::sql::columns;
pub use crate::transaction::{CommitAction, Transaction};
pub use crate::under_way::UnderWay;
pub use crate::value::{Column, Row, Value};
