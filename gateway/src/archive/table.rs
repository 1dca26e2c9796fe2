//! The table of ended orders in PostgreSQL. The gateway starts and accepts orders even while the database is down.

use std::time::Duration;

use anyhow::Context as _;
use db::{Database, DbError, Migrations, params};
use domain::delivery::DeliveryStatus;
use kv_api::RawValue;
use rustls::ClientConfig;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use service::http::ApiError;
use service::settings::SettingError;
use service::tls::{PemFile, client_config};
use tokio::sync::{Mutex, SetOnce};
use tokio::time::timeout;
use uuid::Uuid;

use super::record::Record;
use super::settings::{HistoryArgs, KEEP_HOURS_MIN};
use crate::clock::{Clock, id_at};
use crate::kv::retry::RETRY_FOR;

/// The schema of our own bookkeeping.
const SCHEMA: &str = "dronedispatch_archive";
/// The indexes have a version of their own, which existing databases have stored apart from that of the tables.
const TABLES: Migrations = Migrations(&[concat!(
    include_str!("../../migrations/0001_archive.sql"),
    "\n-- upgrade: indexes_version\n",
    include_str!("../../migrations/0002_references.sql"),
)]);
/// Longest wait of a background loop for the database.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The year 9999, in Unix seconds.
const TIME_MAX: f64 = 253_402_300_799.0;

pub(crate) struct Archive {
    url: String,
    tls: ClientConfig,
    clock: Clock,
    connected: SetOnce<Connected>,
    connecting: Mutex<()>,
}

struct Connected {
    db: Database,
    /// The name of the orders' table, with its schema.
    table: String,
}

impl Archive {
    /// Checks the settings and connects nothing yet. `None` without `ARCHIVE_URL`.
    pub(crate) fn new(settings: &HistoryArgs, clock: Clock) -> Result<Option<Self>, SettingError> {
        let Some(url) = settings.archive_url.clone() else {
            return Ok(None);
        };
        db::check_url(&url).map_err(|why| SettingError::new("ARCHIVE_URL (--archive-url)", why, db::URL_FORM))?;
        let tls = client_config(settings.ca_file.as_deref().map(|path| PemFile::new("CA_FILE", path)).as_ref())?;
        Ok(Some(Self { url, tls, clock, connected: SetOnce::new(), connecting: Mutex::default() }))
    }

    /// Reads the record of an order that is not in the KV.
    ///
    /// # Errors
    /// 503 while the database is unavailable, unless the order would be too young to have left the KV. 500 if it rejects the query.
    pub(crate) async fn find<T: DeserializeOwned>(&self, id: &str) -> Result<Option<T>, ApiError> {
        if !is_uuid(id) {
            return Ok(None);
        }
        let key = id.to_owned();
        let read = async {
            let Connected { db, table } = self.connected.wait().await;
            let sql = format!("SELECT record::text FROM {table} WHERE id = $1::text::uuid");
            db.read(move |tx| tx.query_opt::<String>(&sql, params![key])).await
        };
        let text = match timeout(RETRY_FOR, read).await {
            Ok(Ok(text)) => text,
            _ if *id > *id_at((self.clock)() - KEEP_HOURS_MIN * 3_600.0) => return Ok(None),
            Ok(Err(error)) if !error.is_transient() => {
                tracing::error!(%error, "the archive cannot be read");
                return Err(ApiError::internal(
                    "the archive of ended orders cannot be read; the gateway's log says why",
                ));
            }
            _ => return Err(ApiError::unavailable("the archive of ended orders does not respond").retry_after_sec(1)),
        };
        // Parsing into `Value` first drops the spaces that PostgreSQL adds.
        let record = text.map(|text| serde_json::from_str::<Value>(&text).and_then(serde_json::from_value)).transpose();
        record.map_err(|error| {
            ApiError::internal(format!("the archived record of delivery {id} cannot be read: {error}"))
        })
    }

    /// The ids and records of the newest orders with this reference and an id below `after`, at most `limit`.
    pub(crate) async fn by_reference(
        &self,
        reference: &str,
        tenant: Option<&str>,
        status: Option<DeliveryStatus>,
        after: Option<&str>,
        limit: usize,
    ) -> anyhow::Result<Vec<(String, Box<RawValue>)>> {
        #[derive(Deserialize)]
        struct Row {
            key: String,
            text: String,
        }
        // PostgreSQL rejects a NUL in text, so no row has one.
        if status.is_some_and(DeliveryStatus::is_open) || reference.contains('\0') {
            return Ok(Vec::new());
        }
        let (conditions, values) = conditions(reference, tenant, status, after);
        let read = async {
            let Connected { db, table } = self.connected.wait().await;
            let sql = format!(
                "SELECT id::text AS key, record::text AS text FROM {table} WHERE {conditions} ORDER BY id DESC LIMIT {limit}"
            );
            match db.read(move |tx| tx.query_as::<Row>(&sql, &values)).await {
                Err(DbError::NotEncodable(_)) => Ok(Vec::new()),
                found => found,
            }
        };
        let rows = timeout(RETRY_FOR, read).await.context("the database does not respond")??;
        let parsed = |row: Row| Ok((row.key, to_raw_value(&serde_json::from_str::<Value>(&row.text)?)?));
        rows.into_iter().map(parsed).collect()
    }

    /// Stores ended orders, and returns those that the table can hold.
    pub(crate) async fn store(&self, mut records: Vec<Record>) -> anyhow::Result<Vec<Record>> {
        records.retain(fits);
        let is_not_encodable = |error: &anyhow::Error| matches!(error.downcast_ref(), Some(DbError::NotEncodable(_)));
        match self.insert(&records).await {
            Err(error) if is_not_encodable(&error) => {}
            inserted => return inserted.map(|()| records),
        }
        let mut stored = Vec::new();
        for record in records {
            match self.insert(std::slice::from_ref(&record)).await {
                Ok(()) => stored.push(record),
                Err(error) if is_not_encodable(&error) => {
                    tracing::warn!(id = record.id, "this order is not archived, and stays in the KV: {error:#}");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(stored)
    }

    /// Stores all of them, or none.
    async fn insert(&self, records: &[Record]) -> anyhow::Result<()> {
        if !records.is_empty() {
            let row = |record: &Record| format!("[\"{}\",{},{}]", record.id, record.text, json!(record.ended_at));
            let table = &self.connect().await.context("ARCHIVE_URL")?.table;
            self.query(&upsert(table), format!("[{}]", records.iter().map(row).collect::<Vec<_>>().join(","))).await?;
        }
        Ok(())
    }

    /// The id up to which all orders have ended and are in the table.
    pub(super) async fn complete_through(&self) -> anyhow::Result<String> {
        Ok(self.query("SELECT id FROM progress WHERE name = $1", "copied".to_owned()).await?.unwrap_or_default())
    }

    pub(super) async fn set_complete_through(&self, id: String) -> anyhow::Result<()> {
        self.query("INSERT INTO progress VALUES ('copied', $1) ON CONFLICT (name) DO UPDATE SET id = excluded.id", id)
            .await
            .map(drop)
    }

    /// Runs a statement with one parameter, and returns the first value of its result.
    async fn query(&self, sql: &str, parameter: String) -> anyhow::Result<Option<String>> {
        let sql = sql.to_owned();
        let db = &self.connect().await.context("ARCHIVE_URL")?.db;
        let written = db.write(move |tx| tx.query_opt(&sql, params![parameter]));
        timeout(WRITE_TIMEOUT, written)
            .await
            .context("ARCHIVE_URL: the database does not respond")?
            .context("ARCHIVE_URL")
    }

    async fn connect(&self) -> anyhow::Result<&Connected> {
        let _guard = self.connecting.lock().await;
        if !self.connected.initialized() {
            let db = Database::postgres(&self.url, SCHEMA, TABLES, self.tls.clone()).await?;
            let own_table =
                "SELECT schemaname::text FROM pg_tables WHERE schemaname::text = $1 AND tablename = 'deliveries'";
            let schema = db.read(move |tx| tx.query_opt::<String>(own_table, params![SCHEMA])).await?;
            let table = format!("{}.deliveries", schema.as_deref().unwrap_or("public"));
            let _ = self.connected.set(Connected { db, table });
        }
        Ok(self.connected.wait().await)
    }
}

/// The conditions of a search and their parameters. The expressions are those of the indexes.
fn conditions(
    reference: &str,
    tenant: Option<&str>,
    status: Option<DeliveryStatus>,
    after: Option<&str>,
) -> (String, Vec<db::Value>) {
    let mut sql = "left(record->>'reference', 200) = left($1, 200) AND record->>'reference' = $1".to_owned();
    let mut values = vec![reference.into()];
    let after = after.map(|id| id.replace('\0', ""));
    let below = match &after {
        Some(id) if is_uuid(id) => "id < ?::text::uuid",
        _ => "id::text COLLATE \"C\" < ?",
    };
    for (condition, value) in [
        ("coalesce(record->>'tenant', 'default') = ?", tenant),
        ("status = ?", status.map(DeliveryStatus::name)),
        (below, after.as_deref()),
    ] {
        if let Some(value) = value {
            values.push(value.into());
            sql = format!("{sql} AND {}", condition.replace('?', &format!("${}", values.len())));
        }
    }
    (sql, values)
}

/// An order may end a second time after a backup is restored. The earlier end is kept.
fn upsert(table: &str) -> String {
    format!(
        "INSERT INTO {table} AS stored (id, status, ended_at, record)
         SELECT (item->>0)::uuid, item->1->>'status', to_timestamp((item->>2)::float8), item->1
         FROM jsonb_array_elements($1::text::jsonb) AS items (item)
         ON CONFLICT (id) DO UPDATE SET status = excluded.status, ended_at = excluded.ended_at, record = excluded.record
         WHERE stored.record <> excluded.record AND excluded.ended_at <= stored.ended_at"
    )
}

/// Accepts only the canonical form. PostgreSQL parses other forms too, but in the KV they are different keys.
fn is_uuid(id: &str) -> bool {
    Uuid::try_parse(id).is_ok_and(|uuid| uuid.to_string() == id)
}

/// Whether a record fits the table's columns. Scripts may have written one that does not, and it must not fail the whole page.
fn fits(record: &Record) -> bool {
    let text = record.text.get();
    let fits = is_uuid(&record.id)
        && record.ended_at.is_some_and(|at| (0.0..TIME_MAX).contains(&at))
        && !text.replace("\\\\", "").contains("\\u0000")
        && serde_json::from_str::<Value>(text).is_ok();
    if !fits {
        tracing::debug!(id = record.id, "this record does not fit into the archive, and stays in the KV");
    }
    fits
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use db::testing::Server;

    use super::*;

    const ENDED_AT: f64 = 1_800_000_000.0;

    /// Stores an order that ended long ago, and reads it back.
    async fn store_and_find(url: &str) -> (Archive, String) {
        let settings = HistoryArgs { archive_url: Some(url.to_owned()), ca_file: None, keep_delivered_hours: None };
        let archive = Archive::new(&settings, Arc::new(|| ENDED_AT + 1e6)).unwrap().unwrap();
        let (id, order) = (id_at(ENDED_AT), json!({"status": "delivered"}));
        let table = &archive.connect().await.unwrap().table;
        let rows = json!([[id, order, ENDED_AT]]).to_string();
        archive.query(&upsert(table), rows).await.unwrap();
        archive.set_complete_through(id.clone()).await.unwrap();
        assert_eq!(archive.complete_through().await.unwrap(), id);
        assert_eq!(archive.find::<Value>(&id).await.unwrap(), Some(order));
        (archive, id)
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn a_restricted_user_keeps_the_orders_in_the_schema_that_an_administrator_made() {
        let server = Server::shared().expect("PostgreSQL must be installed");
        let admin = server.new_database();
        server.administer(
            &admin,
            "CREATE ROLE archivist LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
             CREATE SCHEMA dronedispatch_archive AUTHORIZATION archivist",
        );
        store_and_find(&admin.replace("//test@", "//archivist@")).await;
        let count = "SELECT count(*) FROM dronedispatch_archive.deliveries";
        assert_eq!(server.administer(&admin, count), "1");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn a_released_archive_gets_the_indexes_and_still_serves_released_gateways() {
        const RELEASED: Migrations = Migrations(&[include_str!("../../migrations/0001_archive.sql")]);
        let server = Server::shared().expect("PostgreSQL must be installed");
        let url = server.new_database();
        let connect_released = || Database::postgres(&url, SCHEMA, RELEASED, client_config(None).unwrap());
        connect_released().await.unwrap();
        server.administer(
            &url,
            "INSERT INTO deliveries SELECT gen_random_uuid(), 'failed', now(), jsonb_build_object('reference', 'A-' || n)
             FROM generate_series(1, 5000) AS n; ANALYZE deliveries",
        );
        let (archive, _) = store_and_find(&url).await;
        connect_released().await.unwrap();
        for (tenant, count) in [(None, 1), (Some("default"), 1), (Some("other"), 0)] {
            let found = archive.by_reference("A-7", tenant, None, Some("g"), 30).await.unwrap();
            assert_eq!(found.len(), count);
            let (conditions, _) = conditions("A-7", tenant, None, None);
            let conditions = conditions.replace("$1", "'A-7'").replace("$2", "'other'");
            let explain = format!("EXPLAIN SELECT record FROM deliveries WHERE {conditions} ORDER BY id DESC LIMIT 30");
            let plan = server.administer(&url, &explain);
            assert!(plan.contains("_reference"), "{plan}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn all_tables_stay_writable_under_a_publication() {
        db::testing::check_under_publication(SCHEMA, TABLES, TABLES, client_config(None).unwrap()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn a_reader_of_a_table_without_replica_identity_does_not_prevent_the_start() {
        let server = Server::shared().expect("PostgreSQL must be installed");
        let url = server.new_database();
        let connect = || Database::postgres(&url, SCHEMA, TABLES, client_config(None).unwrap());
        let reader = connect().await.unwrap();
        server.administer(&url, &format!("ALTER TABLE {SCHEMA}.schema_version REPLICA IDENTITY DEFAULT"));
        let ((is_reading, reads), (finish, finished)) = (std::sync::mpsc::channel(), std::sync::mpsc::channel::<()>());
        let finished = std::sync::Mutex::new(finished);
        let reading = tokio::spawn(async move {
            let read = reader.read::<_, db::DbError>(move |tx| {
                is_reading.send(tx.query("SELECT version FROM schema_version", &[])?).unwrap();
                Ok(finished.lock().unwrap().recv())
            });
            read.await
        });
        reads.recv().unwrap();
        connect().await.unwrap();
        finish.send(()).unwrap();
        reading.await.unwrap().expect("the start did not outwait the reader").unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL and PgBouncer"]
    async fn the_archive_works_behind_pgbouncer_and_a_missing_table_gives_500_without_details() {
        let server = Server::shared().expect("PostgreSQL must be installed");
        let pooler = server.pooler("default_pool_size = 1").expect("PgBouncer must be installed");
        let url = pooler.url(&server.new_database());
        let (archive, id) = store_and_find(&url).await;
        assert_eq!(server.administer(&url, "SELECT count(*) FROM deliveries"), "1", "it is in `public`");
        server.administer(&url, "DROP TABLE deliveries");
        let error = archive.find::<Value>(&id).await.unwrap_err();
        assert!(error.status == 500 && !error.detail.contains("deliveries"), "{error}");
    }
}
