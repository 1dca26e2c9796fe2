//! The commands on one key: `get`, `put`, `cas`, `incr` and `del`.

use std::time::Duration;

use clap::Args as ClapArgs;
use http_client::StatusCode;
use kv_client::{Incr, Kv, KvError, Put, PutOptions, RawValue, Swap, Version};
use serde::Serialize;

use super::value::{NewValue, invalid};
use super::{NO, fail, print_json};
use crate::screen;

/// What a swap expects: one of these.
#[derive(Debug, Clone, ClapArgs)]
#[group(required = true, multiple = false)]
pub struct Expected {
    /// Expect this value, JSON
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    pub old: Option<String>,
    /// Expect this version
    #[arg(long, value_name = "VERSION")]
    pub version: Option<String>,
    /// Expect the key to be absent
    #[arg(long)]
    pub absent: bool,
}

/// A key and its value, with every digit as it was stored.
#[derive(Serialize)]
pub(super) struct Entry<'a> {
    pub(super) key: &'a str,
    pub(super) value: Option<&'a RawValue>,
    pub(super) version: Option<&'a str>,
}

pub(super) async fn get(kv: &Kv, key: &str, string: bool, json: bool) -> anyhow::Result<u8> {
    let found = kv.get::<Box<RawValue>>(key).await?;
    let shown = Entry {
        key,
        value: found.as_ref().map(|found| &*found.value),
        version: found.as_ref().map(|found| found.version.0.as_str()),
    };
    if json {
        print_json(&shown)?;
    } else if let Some(value) = shown.value {
        match serde_json::from_str::<String>(value.get()) {
            Ok(text) if string => screen::value(&text)?,
            _ => screen::answer(&format!("{}\n", value.get()))?,
        }
    } else {
        screen::complain(&format!("{key}: there is no such key"));
    }
    Ok(if found.is_some() { 0 } else { NO })
}

pub(super) fn put_options(ttl_sec: Option<f64>, fence: Option<u64>) -> Result<PutOptions, KvError> {
    let ttl = ttl_sec.map(kv_api::ttl_ms).transpose()?.map(Duration::from_millis);
    Ok(PutOptions { ttl, fence })
}

pub(super) async fn cas(
    kv: &Kv,
    key: &str,
    expected: &Expected,
    new: &NewValue,
    options: PutOptions,
) -> anyhow::Result<Swap> {
    let parse = |old| serde_json::from_str::<&RawValue>(old).map_err(|error| invalid("--old", old, &error));
    let version = expected.version.clone().map(Version);
    let expected = match (&expected.old, &version) {
        (Some(old), _) => kv_client::Expected::Value(parse(old.as_str())?),
        (None, Some(version)) => kv_client::Expected::Version(version),
        (None, None) => kv_client::Expected::Absent,
    };
    Ok(kv.cas_with(key, expected, &new.json()?, options).await?)
}

pub(super) async fn incr(kv: &Kv, key: &str, by: i64, options: PutOptions, json: bool) -> anyhow::Result<u8> {
    let change = match kv.incr(key, by, options).await {
        Ok(Incr::Done { value, version }) => {
            Change { ok: true, value: Some(value), version: Some(version), ..Change::default() }
        }
        Ok(Incr::FenceTooLow { seen }) => Change { fence_seen: Some(seen), ..Change::default() },
        // The stored value does not allow it, which is a failed condition rather than wrong usage.
        Err(error @ KvError::Rejected { status, .. }) if status == StatusCode::CONFLICT => {
            fail(&error, json);
            return Ok(NO);
        }
        Err(error) => return Err(error.into()),
    };
    show_change(&change, json)
}

pub(super) async fn delete(kv: &Kv, key: &str, version: Option<&str>) -> Result<Change, KvError> {
    let ok = match version {
        Some(version) => kv.delete_version(key, &Version(version.to_owned())).await?,
        None => kv.delete(key).await.map(|()| true)?,
    };
    Ok(Change { ok, ..Change::default() })
}

/// The result of a change.
#[derive(Default, Serialize)]
pub(super) struct Change {
    ok: bool,
    /// The sum, after an increment.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<Version>,
    /// The current value, if it is not the expected one.
    #[serde(skip_serializing_if = "Option::is_none")]
    current: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fence_seen: Option<u64>,
}

impl Change {
    pub(super) fn of_put(put: Put) -> Self {
        match put {
            Put::Done(version) => Self { ok: true, version: Some(version), ..Self::default() },
            Put::FenceTooLow { seen } => Self { fence_seen: Some(seen), ..Self::default() },
        }
    }

    pub(super) fn of_swap(swap: Swap) -> Self {
        match swap {
            Swap::Done(version) => Self { ok: true, version: Some(version), ..Self::default() },
            Swap::Refused { current, version } => Self { version, current, ..Self::default() },
            Swap::FenceTooLow { seen } => Self { fence_seen: Some(seen), ..Self::default() },
        }
    }
}

pub(super) fn show_change(change: &Change, json: bool) -> anyhow::Result<u8> {
    if json {
        print_json(change)?;
    } else if let Some(sum) = change.value {
        screen::answer(&format!("{sum}\n"))?;
    } else if change.ok {
        screen::answer(&format!("{}\n", change.version.as_ref().map_or("ok", |version| &version.0)))?;
    } else {
        let why = match (&change.fence_seen, &change.current, &change.version) {
            (Some(seen), ..) => format!("the key has seen the fence {seen}"),
            (_, Some(current), Some(version)) => format!("there is {} ({})", current.get(), version.0),
            _ => "the key has another version or is absent".to_owned(),
        };
        screen::complain(&format!("refused: {why}"));
    }
    Ok(if change.ok { 0 } else { NO })
}
