//! The table of ended orders in PostgreSQL. The gateway starts and accepts orders even while the database is down.

use std::time::Duration;

use anyhow::Context as _;
use jobs::db::Migrations;
use jobs::{Database, DbError};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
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
use crate::retry::RETRY_FOR;

/// The schema of our own bookkeeping. The orders are in `public`, where analysts look first.
const SCHEMA: &str = "dronedispatch_archive";
const TABLES: Migrations = Migrations(&["
    CREATE TABLE public.deliveries (id uuid PRIMARY KEY, status text NOT NULL, ended_at timestamptz NOT NULL, record jsonb NOT NULL);
    CREATE INDEX deliveries_ended_at ON public.deliveries (ended_at);
    CREATE TABLE progress (name text PRIMARY KEY, id text NOT NULL)"]);
/// An order may end a second time after a backup is restored. The earlier end is kept.
const UPSERT: &str = "
    INSERT INTO public.deliveries AS stored (id, status, ended_at, record)
    SELECT (item->>0)::uuid, item->1->>'status', to_timestamp((item->>2)::float8), item->1
    FROM jsonb_array_elements($1::text::jsonb) AS items (item)
    ON CONFLICT (id) DO UPDATE SET status = excluded.status, ended_at = excluded.ended_at, record = excluded.record
    WHERE stored.record <> excluded.record AND excluded.ended_at <= stored.ended_at";
/// Longest wait of a background loop for the database.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The year 9999, in Unix seconds.
const TIME_MAX: f64 = 253_402_300_799.0;

pub(crate) struct Archive {
    url: String,
    tls: ClientConfig,
    clock: Clock,
    db: SetOnce<Database>,
    connecting: Mutex<()>,
}

impl Archive {
    /// Checks the settings and connects nothing yet. `None` without `ARCHIVE_URL`.
    pub(crate) fn new(settings: &HistoryArgs, clock: Clock) -> Result<Option<Self>, SettingError> {
        let Some(url) = settings.archive_url.clone() else {
            return Ok(None);
        };
        jobs::db::check_url(&url)
            .map_err(|why| SettingError::new("ARCHIVE_URL (--archive-url)", why, jobs::db::URL_FORM))?;
        let tls = client_config(
            settings
                .ca_file
                .as_deref()
                .map(|path| PemFile::new("CA_FILE", path))
                .as_ref(),
        )?;
        Ok(Some(Self {
            url,
            tls,
            clock,
            db: SetOnce::new(),
            connecting: Mutex::default(),
        }))
    }

    /// Reads the record of an order that is not in the KV.
    ///
    /// # Errors
    /// 503 while the database is away, unless the order would be too young to have left the KV.
    pub(crate) async fn find<T: DeserializeOwned>(&self, id: &str) -> Result<Option<T>, ApiError> {
        if !is_uuid(id) {
            return Ok(None);
        }
        let values = [id.into()];
        let read = async {
            self.db
                .wait()
                .await
                .read::<Option<String>, DbError>(move |tx| {
                    let rows = tx.query(
                        "SELECT record::text FROM public.deliveries WHERE id = $1::text::uuid",
                        &values,
                    )?;
                    rows.first().map(|row| row.get(0)).transpose()
                })
                .await
        };
        let Ok(Ok(text)) = timeout(RETRY_FOR, read).await else {
            if *id > *id_at((self.clock)() - KEEP_HOURS_MIN * 3_600.0) {
                return Ok(None);
            }
            return Err(ApiError::unavailable("the archive of ended orders does not answer").retry_after_sec(1));
        };
        // Parsing into `Value` first drops the spaces that PostgreSQL adds.
        let record = text
            .map(|text| serde_json::from_str::<Value>(&text).and_then(serde_json::from_value))
            .transpose();
        record.map_err(|error| {
            ApiError::internal(format!("the archived record of delivery {id} cannot be read: {error}"))
        })
    }

    /// Stores ended orders in one transaction, and returns those that the table can hold.
    pub(super) async fn store(&self, mut records: Vec<Record>) -> anyhow::Result<Vec<Record>> {
        records.retain(fits);
        if !records.is_empty() {
            let row = |record: &Record| format!("[\"{}\",{},{}]", record.id, record.text, json!(record.ended_at));
            self.query(
                UPSERT,
                format!("[{}]", records.iter().map(row).collect::<Vec<_>>().join(",")),
            )
            .await?;
        }
        Ok(records)
    }

    /// The id up to which all orders have ended and are in the table.
    pub(super) async fn complete_through(&self) -> anyhow::Result<String> {
        Ok(self
            .query("SELECT id FROM progress WHERE name = $1", "copied".to_owned())
            .await?
            .unwrap_or_default())
    }

    pub(super) async fn set_complete_through(&self, id: String) -> anyhow::Result<()> {
        self.query(
            "INSERT INTO progress VALUES ('copied', $1) ON CONFLICT (name) DO UPDATE SET id = excluded.id",
            id,
        )
        .await
        .map(drop)
    }

    /// Runs a statement with one parameter, and returns the first value of its answer.
    async fn query(&self, sql: &'static str, parameter: String) -> anyhow::Result<Option<String>> {
        let values = [parameter.into()];
        let written = self
            .connected()
            .await
            .context("ARCHIVE_URL")?
            .write::<_, DbError>(move |tx| tx.query(sql, &values)?.first().map(|row| row.get(0)).transpose());
        timeout(WRITE_TIMEOUT, written)
            .await
            .context("ARCHIVE_URL: the database does not answer")?
            .context("ARCHIVE_URL")
    }

    async fn connected(&self) -> anyhow::Result<&Database> {
        let _alone = self.connecting.lock().await;
        if !self.db.initialized() {
            let _ = self
                .db
                .set(Database::postgres(&self.url, SCHEMA, TABLES, self.tls.clone()).await?);
        }
        Ok(self.db.wait().await)
    }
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
        tracing::debug!(
            id = record.id,
            "this record does not fit into the archive, and stays in the KV"
        );
    }
    fits
}
