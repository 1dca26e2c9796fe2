//! The table `data_types`.

use api_common::TenantId;
use clock::Timestamp;
use db::{Json, Transaction, params, select};
use distributor_api::event_type::DataType;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Result;

#[derive(Debug, Deserialize)]
struct DataTypeRow {
    name: String,
    description: String,
    json_schema: Json<Map<String, Value>>,
    created_at: Timestamp,
    updated_at: Timestamp,
}

impl From<DataTypeRow> for DataType {
    fn from(row: DataTypeRow) -> Self {
        Self {
            name: row.name,
            description: row.description,
            schema: row.json_schema.0,
            created_at: row.created_at,
            updated_at: row.updated_at,
        }
    }
}

#[derive(Debug, Deserialize)]
pub(crate) struct Versioned {
    pub(crate) owner: TenantId,
    pub(crate) name: String,
    /// No other data type has had it.
    pub(crate) version: i64,
}

/// The data types of all tenants, without their schemas.
pub(crate) fn versions(tx: &mut dyn Transaction) -> Result<Vec<Versioned>> {
    tx.query_as(select!(Versioned, "FROM data_types"), &[])
}

pub(crate) fn find(tx: &mut dyn Transaction, owner: &TenantId, name: &str) -> Result<Option<DataType>> {
    let query = select!(DataTypeRow, "FROM data_types WHERE owner = $1 AND name = $2");
    Ok(tx.query_opt::<DataTypeRow>(query, params![owner, name])?.map(DataType::from))
}

pub(crate) fn list(tx: &mut dyn Transaction, owner: &TenantId) -> Result<Vec<DataType>> {
    let query = select!(DataTypeRow, "FROM data_types WHERE owner = $1 ORDER BY name");
    let rows: Vec<DataTypeRow> = tx.query_as(query, params![owner])?;
    Ok(rows.into_iter().map(DataType::from).collect())
}

pub(crate) fn count(tx: &mut dyn Transaction, owner: &TenantId) -> Result<u64> {
    tx.query_one("SELECT count(*) FROM data_types WHERE owner = $1", params![owner])
}

pub(crate) fn save(tx: &mut dyn Transaction, owner: &TenantId, data_type: &DataType, version: i64) -> Result<()> {
    let DataType { name, description, schema, created_at, updated_at } = data_type;
    tx.send(
        "INSERT INTO data_types (owner, name, description, json_schema, version, created_at, updated_at)
         VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT (owner, name) DO UPDATE SET description = excluded.description,
             json_schema = excluded.json_schema, version = excluded.version, updated_at = excluded.updated_at",
        params![owner, name, description, Json(schema), version, created_at, updated_at],
    )
}

pub(crate) fn delete(tx: &mut dyn Transaction, owner: &TenantId, name: &str) -> Result<()> {
    tx.send("DELETE FROM data_types WHERE owner = $1 AND name = $2", params![owner, name])
}
