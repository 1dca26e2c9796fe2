//! Registers, changes and deletes data types. The caller has compiled their schemas, which is too slow for a transaction.

use api_common::TenantId;
use api_common::checks::{is_line, is_short};
use distributor_api::audit::{AuditAction, AuditDetails};
use distributor_api::event_type::{DataType, DataTypeChange, NewDataType};
use distributor_api::{LABEL_MAX, TEXT_MAX};
use error::{Error, Result};

use super::context::Context;
use crate::model::events::event_types;
use crate::store::audit::Resource;
use crate::store::{data_types, tenants};

/// Most data types of a tenant. Its lists show all of them with their schemas.
const DATA_TYPES_MAX: u64 = 200;

/// Whether a data type may have this name. A URL cannot name `.` or `..`.
fn is_name(name: &str) -> bool {
    is_line(name, LABEL_MAX) && !matches!(name, "." | "..")
}

pub(crate) fn find(cx: &mut Context<'_>, owner: &TenantId, name: &str) -> Result<Option<DataType>> {
    // PostgreSQL rejects some texts, such as those with NUL.
    if !is_name(name) {
        return Ok(None);
    }
    Ok(data_types::find(cx.tx, owner, name)?)
}

pub(crate) fn get(cx: &mut Context<'_>, owner: &TenantId, name: &str) -> Result<DataType> {
    find(cx, owner, name)?.ok_or_else(|| Error::not_found(format!("no data type {name:?}")))
}

pub(crate) fn register(cx: &mut Context<'_>, owner: &TenantId, new: &NewDataType) -> Result<DataType> {
    let name = &new.name;
    if !is_name(name) {
        let issue = format!("{name:?}; expected 1 to {LABEL_MAX} characters in one line, other than . and ..");
        return Err(Error::invalid("name", issue));
    }
    if event_types::built_in().iter().any(|built_in| built_in.name == name) {
        return Err(Error::conflict(format!("{name:?} is a built-in event type; choose another name")));
    }
    let version = tenants::next_version(cx.tx)?;
    if data_types::find(cx.tx, owner, name)?.is_some() {
        return Err(Error::conflict(format!("the data type {name:?} exists; change it with PATCH")));
    }
    if data_types::count(cx.tx, owner)? >= DATA_TYPES_MAX {
        let message = format!("a tenant may have {DATA_TYPES_MAX} data types; delete one that is no longer used");
        return Err(Error::conflict(message));
    }
    let data_type = DataType {
        name: name.clone(),
        description: new.description.clone(),
        schema: new.schema.clone(),
        created_at: cx.now,
        updated_at: cx.now,
    };
    save(cx, owner, data_type, version, AuditAction::Register)
}

pub(crate) fn change(cx: &mut Context<'_>, owner: &TenantId, name: &str, change: &DataTypeChange) -> Result<DataType> {
    let version = tenants::next_version(cx.tx)?;
    let stored = get(cx, owner, name)?;
    if let Some(other) = change.name.as_ref().filter(|other| *other != name) {
        let issue = format!("{other:?}; expected {name:?}. For another name, register a new data type");
        return Err(Error::invalid("name", issue));
    }
    let data_type = DataType {
        description: change.description.clone().unwrap_or(stored.description),
        schema: change.schema.clone().unwrap_or(stored.schema),
        updated_at: cx.now,
        ..stored
    };
    save(cx, owner, data_type, version, AuditAction::Update)
}

fn save(
    cx: &mut Context<'_>,
    owner: &TenantId,
    data_type: DataType,
    version: i64,
    action: AuditAction,
) -> Result<DataType> {
    if !is_short(&data_type.description, TEXT_MAX) || data_type.description.contains('\0') {
        let issue = format!("expected at most {TEXT_MAX} characters, without NUL");
        return Err(Error::invalid("description", issue));
    }
    data_types::save(cx.tx, owner, &data_type, version)?;
    cx.audit(owner, action, Resource::DataType(&data_type.name), AuditDetails::Empty {})?;
    Ok(data_type)
}

/// Deletes a data type and returns it. Submissions of that type are then accepted unchecked.
pub(crate) fn delete(cx: &mut Context<'_>, owner: &TenantId, name: &str) -> Result<DataType> {
    tenants::next_version(cx.tx)?;
    let deleted = get(cx, owner, name)?;
    data_types::delete(cx.tx, owner, name)?;
    cx.audit(owner, AuditAction::Delete, Resource::DataType(name), AuditDetails::Empty {})?;
    Ok(deleted)
}
