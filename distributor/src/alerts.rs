//! Turns the alerts in the KV into events for the staff of every tenant.
//!
//! One transaction creates the deliveries of an event and records it in `alerts_followed`. Ended alerts stay in the KV for
//! [`KEEP_ENDED`], so a distributor that was down meanwhile still creates both events, once.

use std::sync::Arc;
use std::time::Instant;

use api_common::chain::Chain;
use distributor_api::Creator;
use domain::alert::{Alert, KEEP_ENDED};
use domain::keys::{ALERT_PREFIX, ENDED_ALERT_PREFIX, OPEN_ALERT_PREFIX};
use error::{Error, Result};
use kv_api::RawValue;

use crate::follow::{Follower, Intake, PAGE, Record, Source, TRANSACTION_TIME};
use crate::model::events::alert::start_type;
use crate::model::events::event::Event;
use crate::model::events::order::timestamp;
use crate::operations::Context;
use crate::operations::routing::Router;
use crate::store::alerts;

/// An alert, and its record as it is stored.
type Stored = (Alert, Box<RawValue>);

/// The alerts as a source of events.
#[derive(Debug, Default)]
pub(crate) struct AlertEvents;

impl Source for AlertEvents {
    const PREFIX: &'static str = ALERT_PREFIX;

    async fn read_all(intake: &mut Intake<'_, Self>) -> Result<()> {
        // In the order in which an alert moves, so that none is missed.
        for prefix in [OPEN_ALERT_PREFIX, ENDED_ALERT_PREFIX] {
            let mut after = Some(prefix.to_owned());
            while let Some(from) = after.take() {
                let page = intake.follower.kv.scan(prefix, Some(&from), PAGE, false).await;
                let page = page.map_err(Error::internal)?;
                after.clone_from(&page.next);
                let records = page.into_good().map(|item| (item.key, item.value)).collect();
                intake.take(records).await?;
            }
        }
        Ok(())
    }

    async fn process(&mut self, follower: &Follower, records: Vec<Record>) -> Result<()> {
        let parse = |(key, record): Record| {
            let alert = serde_json::from_str(record.get());
            let alert =
                alert.inspect_err(|error| tracing::warn!(key, %error, "event skipped: the record is not an alert"));
            Some((alert.ok()?, record))
        };
        let stored: Arc<Vec<Stored>> = Arc::new(records.into_iter().filter_map(parse).collect());
        let mut done = 0;
        while done < stored.len() {
            let stored = Arc::clone(&stored);
            done += follower.write(move |cx| create_events(cx, &stored[done..])).await?;
        }
        Ok(())
    }
}

/// Creates the events of the first alerts, until the transaction's time is used up. Returns how many alerts it took: at least one.
fn create_events(cx: &mut Context<'_>, stored: &[Stored]) -> Result<usize> {
    let (started, chain) = (Instant::now(), Chain::default());
    let owners = alerts::audiences(cx.tx, cx.now)?;
    let routers = owners.iter().map(|owner| Router::load(cx, owner, true));
    let routers = routers.collect::<Result<Vec<_>>>()?;
    for (index, (alert, record)) in stored.iter().enumerate() {
        if index > 0 && started.elapsed() >= TRANSACTION_TIME {
            return Ok(index);
        }
        let ended_at = alert.ended_at.map(timestamp);
        // Its row may have been deleted, so its events would be created again.
        if ended_at.is_some_and(|at| at < cx.now - KEEP_ENDED) {
            continue;
        }
        let new = alerts::lock(cx.tx, &alert.id)?.new_events(alert);
        for (kind, at) in &new {
            let event = Event {
                admitted_as: start_type(alert).unwrap_or(kind),
                alert_id: Some(&alert.id.0),
                ..Event::new(kind, *at, record.get(), Creator::Staff, &chain)
            };
            routers.iter().try_for_each(|router| router.publish(cx, &event, None))?;
        }
        // The feed may give an older record than the one that was read.
        if !new.is_empty() {
            alerts::advance(cx.tx, &alert.id, ended_at)?;
        }
    }
    Ok(stored.len())
}
