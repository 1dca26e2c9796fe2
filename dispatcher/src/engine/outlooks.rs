//! Writes into open orders when they will be picked up and delivered, and why they wait.

use std::collections::HashMap;

use domain::delivery::{Delivery, DeliveryStatus, Outlook};
use kv_client::KvError;

use super::Engine;
use super::deliveries::Transition;
use crate::limits::{OUTLOOK_AFTER_SEC, OUTLOOK_ORDERS_MAX, OUTLOOK_WRITES_MAX};
use crate::mirror::Screening;
use crate::outlook;

impl Engine {
    /// Writes the outlooks that have changed enough, at most [`OUTLOOK_WRITES_MAX`], the least recently written first. An outlook is not a
    /// state transition: nothing is published, and a write that loses a race is dropped as outdated.
    pub(super) async fn tell_outlooks(&mut self, waiting: HashMap<String, Outlook>) -> Result<(), KvError> {
        let now = self.now();
        self.outlook_due.done(now);
        let (zones, rules) = (&self.zones, &self.parts.rules);
        let flying = (self.mirror.flights()).map(|(stored, drone)| {
            (
                &stored.record,
                outlook::flying(&stored.record, drone, now, zones, rules),
            )
        });
        let interrupted =
            (self.mirror.carriers()).filter_map(|(drone, order)| Some((order, outlook::interrupted(drone)?)));
        let waiting = waiting.into_iter().filter_map(|(id, outlook)| {
            let record = &self.mirror.orders.get(&id)?.stored.record;
            let is_due = record.status == DeliveryStatus::Pending && now - record.due_at() >= OUTLOOK_AFTER_SEC;
            is_due.then_some((record, outlook))
        });
        // No more than are forecast afterwards, so that none keeps this text for long.
        let blocked = self.mirror.waiting(Screening::Blocked).take(OUTLOOK_ORDERS_MAX);
        let told_at = |record: &Delivery| self.mirror.orders.get(&record.id).map_or(0.0, |order| order.told_at);
        let mut news: Vec<(f64, Delivery)> = flying
            .chain(interrupted)
            .chain(waiting)
            .chain(blocked.map(|record| (record, outlook::blocked())))
            .map(|(record, outlook)| (told_at(record), record, outlook))
            .filter(|(told_at, record, outlook)| outlook::is_news(record, outlook, now, now - told_at))
            .map(|(told_at, record, outlook)| (told_at, record.clone().expecting(outlook)))
            .collect();
        news.sort_by(|a, b| a.0.total_cmp(&b.0).then_with(|| a.1.id.cmp(&b.1.id)));
        news.truncate(OUTLOOK_WRITES_MAX);
        let changes = news.into_iter().map(|(_, next)| Transition {
            next,
            events: Vec::new(),
        });
        let told = self.change_deliveries(changes.collect()).await?;
        for id in told {
            if let Some(order) = self.mirror.orders.get_mut(&id) {
                order.told_at = now;
            }
        }
        Ok(())
    }
}
