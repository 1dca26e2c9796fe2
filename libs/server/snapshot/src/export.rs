//! Reads all rows in one transaction, and sends them while it reads.

use db::{DbError, Row, Transaction};
use error::Error;
use tokio::sync::mpsc;

use crate::import;
use crate::protocol::{Cell, Head, Line, PAGE_MAX_BYTES, Page};
use crate::tables::{Schema, Table, WORKERS, quoted, stored_version};

/// Rows that are read at a time. A single row can have megabytes.
const FETCH_ROWS: usize = 32;
/// A page is sent once its values have about this many bytes.
const PAGE_BYTES: usize = 256 << 10;

/// The way to the client.
#[derive(Debug)]
pub(crate) struct Output(pub(crate) mpsc::Sender<Result<Vec<u8>, Error>>);

impl Output {
    /// Blocks while the client is behind, at most until the server's write timeout closes the connection.
    fn send(&self, line: &Line) -> Result<(), Error> {
        let bytes = encode(line);
        if let Line::Page(Page { table, .. }) = line
            && bytes.len() > PAGE_MAX_BYTES
        {
            return Err(Error::internal(format!("a row of the table {table} has more than {PAGE_MAX_BYTES} bytes")));
        }
        let sent = self.0.blocking_send(Ok(bytes));
        sent.map_err(|_| Error::conflict("the client has closed the connection"))
    }
}

pub(crate) fn encode(line: &Line) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(line).expect("a line has only text and numbers");
    bytes.push(b'\n');
    bytes
}

/// Sends the whole snapshot.
pub(crate) fn run(tx: &mut dyn Transaction, schema: Schema, output: &Output) -> Result<(), Error> {
    let version = stored_version(tx)?;
    if import::is_unfinished(tx, schema)? {
        return Err(Error::conflict("the database holds only a part of a backup; finish that restore first"));
    }
    let is_empty = schema.is_empty(tx)?;
    output.send(&Line::Head(Head { version, is_empty }))?;
    let mut rows = 0;
    for table in schema.tables(tx)?.iter().filter(|table| table.name != WORKERS) {
        rows += send_table(tx, schema, table, output)?;
    }
    output.send(&Line::End { rows })
}

/// Returns the number of rows.
fn send_table(tx: &mut dyn Transaction, schema: Schema, table: &Table, output: &Output) -> Result<u64, Error> {
    let send =
        |rows| output.send(&Line::Page(Page { table: table.name.clone(), columns: table.columns.clone(), rows }));
    let mut cursor = Cursor::open(tx, schema, table)?;
    let (mut rows, mut bytes, mut count) = (Vec::new(), 0, 0);
    while let Some(fetched) = cursor.fetch(tx)? {
        for row in fetched {
            bytes += row.iter().map(size).sum::<usize>();
            count += 1;
            rows.push(row);
            if bytes >= PAGE_BYTES {
                send(std::mem::take(&mut rows))?;
                bytes = 0;
            }
        }
    }
    if !rows.is_empty() {
        send(rows)?;
    }
    Ok(count)
}

fn size(cell: &Cell) -> usize {
    match cell {
        Cell::Text(text) => size_of::<Cell>() + text.len(),
        _ => size_of::<Cell>(),
    }
}

/// Reads a table piece by piece: with a cursor on PostgreSQL, by `rowid` on SQLite.
struct Cursor<'a> {
    sql: String,
    columns: &'a [String],
    /// On SQLite, the `rowid` of the last row that was read.
    after: Option<i64>,
}

impl<'a> Cursor<'a> {
    fn open(tx: &mut dyn Transaction, schema: Schema, table: &'a Table) -> Result<Self, DbError> {
        let (name, columns) = (&table.name, quoted(&table.columns));
        if schema.is_postgres {
            let declare = format!("DECLARE \"all_{name}\" NO SCROLL CURSOR FOR SELECT {columns} FROM \"{name}\"");
            tx.execute(&declare, &[])?;
            return Ok(Self {
                sql: format!("FETCH {FETCH_ROWS} FROM \"all_{name}\""),
                columns: &table.columns,
                after: None,
            });
        }
        Ok(Self {
            sql: format!(
                "SELECT {columns}, rowid AS rowid FROM \"{name}\" WHERE rowid > $1 ORDER BY rowid LIMIT {FETCH_ROWS}"
            ),
            columns: &table.columns,
            after: Some(i64::MIN),
        })
    }

    /// The next rows; `None` after the last one.
    fn fetch(&mut self, tx: &mut dyn Transaction) -> Result<Option<Vec<Vec<Cell>>>, DbError> {
        let rows = tx.query(&self.sql, self.after.map(Into::into).as_slice())?;
        let Some(last) = rows.last() else { return Ok(None) };
        if let Some(after) = &mut self.after {
            *after = last.by_name("rowid")?;
        }
        let cells = |row: &Row| self.columns.iter().map(|column| row.by_name(column)).collect();
        rows.iter().map(cells).collect::<Result<_, _>>().map(Some)
    }
}
