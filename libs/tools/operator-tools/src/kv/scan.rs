//! `dronedispatch kv scan`: lists keys.

use kv_client::{Kv, RawValue};

use super::key::Entry;
use crate::screen;

pub(super) struct Scan<'a> {
    pub(super) prefix: &'a str,
    pub(super) limit: usize,
    pub(super) after: Option<String>,
    pub(super) reverse: bool,
    pub(super) keys: bool,
    pub(super) json: bool,
}

/// Prints page by page, so that little memory is needed.
pub(super) async fn scan(kv: &Kv, mut what: Scan<'_>) -> anyhow::Result<u8> {
    loop {
        let page = kv.scan::<Box<RawValue>>(what.prefix, what.after.as_deref(), what.limit, what.reverse).await?;
        let mut text = String::new();
        for item in page.items {
            let item = item?;
            let value = (!what.keys).then_some(&*item.value);
            text.push_str(&match (what.json, value) {
                (true, value) => {
                    serde_json::to_string(&Entry { key: &item.key, value, version: Some(&item.version.0) })?
                }
                (false, Some(value)) => format!("{}\t{}", screen::name(&item.key), value.get()),
                (false, None) => screen::name(&item.key).into_owned(),
            });
            text.push('\n');
            what.limit = what.limit.saturating_sub(1);
        }
        screen::print(&text)?;
        match page.next {
            Some(next) if what.limit > 0 => what.after = Some(next),
            Some(next) => {
                screen::complain(&format!("there are more: continue with --after {next}"));
                return Ok(0);
            }
            None => return Ok(0),
        }
    }
}
