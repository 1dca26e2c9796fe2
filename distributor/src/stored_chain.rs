//! The column `chain`: the webhooks and workflows that led to a row.

use jobs::DbError;
use jobs::db::{Row, Value};
use requests::chain::Chain;

/// The value of the column. An empty chain is null.
pub(crate) fn column(chain: &Chain) -> Value {
    (!chain.is_empty()).then(|| chain.to_string()).into()
}

/// Reads the column.
pub(crate) fn read(row: &Row, column: usize) -> Result<Chain, DbError> {
    let Some(text) = row.get::<Option<String>>(column)? else {
        return Ok(Chain::default());
    };
    text.parse()
        .map_err(|_| DbError::Unexpected(format!("{text:?} is not a chain")))
}
