//! Gathers the figures of reports from the orders and drones in the KV, and from the audit log.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_common::TenantId;
use clock::{Clock, Timestamp};
use db::{Database, DbError};
use distributor_api::subscription::ReportType;
use distributor_api::{Creator, LIMIT_MAX};
use domain::fleet_kind::{FleetKind, PerKind};
use domain::keys::{self, DELIVERY_PREFIX, DRONE_PREFIX, DUE_PREFIX, REMOVED_DELIVERIES};
use error::{Cause, Error, Result};
use kv_api::RawValue;
use kv_client::Kv;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use service::auth::{DEFAULT_TENANT, belongs_to};
use slo::Spec;
use tokio::sync::Semaphore;

use crate::model::events::order::{LOOK_BACK, key_of_time};
use crate::model::page::Page;
use crate::model::reports::ended_ranges::{EndedRanges, end_of};
use crate::model::reports::report::{Audit, AuditLine, Content, Missed, Period, Report};
use crate::model::reports::report_file::File;
use crate::model::reports::spreadsheet::CSV_TYPE;
use crate::model::reports::tally::Tally;
use crate::model::routing::diagnostics::Diagnostics;
use crate::model::routing::filter::Filter;
use crate::model::routing::subscription::StoredSubscription;
use crate::store::audit;

/// Orders that are read at a time.
const PAGE: usize = 1_000;
/// Most drones that are counted.
const DRONES_MAX: usize = 100_000;
/// Reports that are generated at the same time. Many may be due at the same time of day.
const CONCURRENCY: usize = 2;
/// Most time that one report spends on older orders. The next report continues from there.
const OLDER_TIME_MAX: Duration = Duration::from_mins(5);

/// Clones share the limit on concurrency.
#[derive(Debug, Clone)]
pub(crate) struct Generator {
    kv: Kv,
    db: Database,
    /// The objectives for orders.
    objectives: Arc<PerKind<Spec>>,
    permits: Arc<Semaphore>,
    ended: Arc<Mutex<EndedRanges>>,
    clock: Clock,
}

/// The message for clients is the same for a failure of the KV and of the database.
fn unavailable(cause: impl Into<Cause>) -> Error {
    let cause = cause.into();
    Error::from(DbError::Unavailable(cause.to_string())).with_cause(cause)
}

/// Whether an order is of this tenant. None stands for all tenants.
fn is_of(order: &str, owner: Option<&TenantId>) -> bool {
    owner.is_none_or(|owner| belongs_to(order, owner))
}

impl Generator {
    pub(crate) fn new(kv: Kv, db: Database, objectives: PerKind<Spec>, clock: Clock) -> Self {
        Self {
            kv,
            db,
            objectives: Arc::new(objectives),
            permits: Arc::new(Semaphore::new(CONCURRENCY)),
            ended: Arc::default(),
            clock,
        }
    }

    /// Generates one report of each kind, and returns them with the warnings of the subscription's filter. The orders are read once
    /// for all of them. Only what meets the filter counts, and only what the subscription's creator may see is shown.
    pub(crate) async fn generate(
        &self,
        to: &StoredSubscription,
        kinds: &[ReportType],
        period: &Range<Timestamp>,
    ) -> Result<(Vec<Report>, Diagnostics)> {
        use ReportType::{Alert, Collected, Compliance, Generated, Performance, Risk};
        let _permit = self.permits.acquire().await.map_err(unavailable)?;
        let has = |wanted: &[ReportType]| kinds.iter().any(|kind| wanted.contains(kind));
        let filter = Filter::new(&to.spec.filters);
        // The other reports have no objectives, and do not need the KV.
        let mut fleet_kind = FleetKind::Demo;
        if has(&[Performance, Risk, Alert]) {
            fleet_kind = kind_store::stored(&self.kv).await.map_err(unavailable)?.kind;
        }
        let objectives = self.objectives.get(fleet_kind);
        let mut tally = Tally::new(objectives, &filter, period.clone(), has(&[Collected]));
        let presentation = to.presentation();
        // None stands for all tenants.
        let owner = (!presentation.all_tenants).then_some(&to.owner);
        if owner.is_none() {
            tally.tell_tenants_apart();
        }
        if presentation.has_order_table() {
            tally.list_orders(kinds, &presentation);
        }
        if has(&[Performance, Risk, Collected]) {
            self.count(&mut tally, owner, period.start - LOOK_BACK..period.end).await?;
            self.count_older(&mut tally, owner, period.start).await?;
        } else if has(&[Alert]) {
            // Older orders have met or missed their objectives before.
            let start = period.start - longest(objectives);
            self.count(&mut tally, owner, start..period.end).await?;
            self.count_scheduled(&mut tally, owner, start).await?;
        }
        let mut fleet = Vec::new();
        if to.owner.as_str() == DEFAULT_TENANT && !to.creator.is_customer() && has(&[Performance, Risk]) {
            let drones = self.kv.scan_all(DRONE_PREFIX, DRONES_MAX).await.map_err(unavailable)?;
            fleet.extend(drones.into_good().map(|item| item.value));
        }
        let mut reports = Vec::new();
        for &kind in kinds {
            let content = match kind {
                Performance => Content::Performance(tally.performance(&fleet)),
                Risk => Content::Risk(tally.risks(&fleet)),
                Alert => Content::Alert(Missed { missed: tally.missed_objectives() }),
                Collected => Content::Steps(tally.take_steps()),
                Compliance => Content::Compliance(self.audit(owner.cloned(), to.creator, period.clone()).await?),
                Generated => Content::Empty {},
            };
            let table = tally.take_table(kind).map(|bytes| File {
                name: format!("{kind}.csv"),
                content_type: CSV_TYPE.to_owned(),
                bytes,
            });
            let (from, to, mut warnings) = (period.start, period.end, tally.diagnostics().warnings().to_vec());
            if matches!(&content, Content::Compliance(audit) if i64::try_from(audit.entries.len()) == Ok(LIMIT_MAX)) {
                warnings.push(format!("only the newest {LIMIT_MAX} entries are listed; choose a shorter period"));
            }
            reports.push(Report {
                kind,
                content,
                period: Period { from, to },
                warnings,
                all_tenants: owner.is_none(),
                table,
            });
        }
        Ok((reports, tally.diagnostics().clone()))
    }

    /// The newest entries of a period that `reader` may see.
    async fn audit(&self, owner: Option<TenantId>, reader: Creator, period: Range<Timestamp>) -> Result<Audit> {
        let entries = self.db.read(move |tx| match &owner {
            None => audit::list_of_all_tenants(tx, &period, Page::LARGEST),
            Some(owner) => audit::list(tx, owner, reader, &period, Page::LARGEST)
                .map(|entries| entries.into_iter().map(|entry| AuditLine { entry, tenant: None }).collect()),
        });
        let entries = entries.await.map_err(unavailable)?;
        Ok(Audit { entries })
    }

    /// Counts a tenant's orders that were placed between two times.
    async fn count(&self, tally: &mut Tally<'_>, owner: Option<&TenantId>, placed: Range<Timestamp>) -> Result<()> {
        if let Some(removed) = self.kv.get(REMOVED_DELIVERIES).await.map_err(unavailable)? {
            tally.note_removed(&removed.value);
        }
        let end = key_of_time(placed.end);
        let mut after = Some(key_of_time(placed.start));
        while let Some(from) = after.take() {
            let page = self.kv.scan::<Box<RawValue>>(DELIVERY_PREFIX, Some(&from), PAGE, false);
            let page = page.await.map_err(unavailable)?;
            after.clone_from(&page.next);
            for order in page.into_good().filter(|item| item.key < end && is_of(item.value.get(), owner)) {
                tally.add(order.value.get());
                // A condition may take milliseconds for each order, and requests share this thread.
                if tally.has_condition() {
                    tokio::task::yield_now().await;
                }
            }
            after = after.filter(|next| *next < end && tally.has_room());
        }
        Ok(())
    }

    /// Counts a tenant's orders that were placed more than [`LOOK_BACK`] before `start`, and were still open then.
    async fn count_older(&self, tally: &mut Tally<'_>, owner: Option<&TenantId>, start: Timestamp) -> Result<()> {
        let ended = || self.ended.lock();
        let (begun, end) = (Instant::now(), key_of_time(start - LOOK_BACK));
        // Later ranges can still gain orders.
        let closed = key_of_time(start.min(self.clock.timestamp()) - LOOK_BACK);
        let mut after = Some(DELIVERY_PREFIX.to_owned());
        while let Some(from) = after.take().filter(|from| *from < end && tally.has_room()) {
            if begun.elapsed() > OLDER_TIME_MAX {
                tally.note_unread();
                break;
            }
            let from = ended().skip(from, start);
            let page = self.kv.scan::<Box<RawValue>>(DELIVERY_PREFIX, Some(&from), PAGE, false);
            let page = page.await.map_err(unavailable)?;
            after.clone_from(&page.next);
            let mut latest = Timestamp::EPOCH;
            for order in page.into_good().filter(|item| item.key < end) {
                let ended_at = end_of(order.value.get());
                latest = latest.max(ended_at);
                if ended_at >= start && is_of(order.value.get(), owner) {
                    tally.add(order.value.get());
                    tokio::task::yield_now().await;
                }
            }
            if let Some(last) = after.clone().filter(|last| *last < closed) {
                ended().insert(from, last, latest);
            }
        }
        Ok(())
    }

    /// Counts a tenant's orders that were placed before `start` for a time after it.
    async fn count_scheduled(&self, tally: &mut Tally<'_>, owner: Option<&TenantId>, start: Timestamp) -> Result<()> {
        let first_counted = key_of_time(start);
        let mut after = Some(keys::due(start.as_millis() as f64 / 1_000.0, ""));
        while let Some(from) = after.take().filter(|_| tally.has_room()) {
            let page = self.kv.scan::<IgnoredAny>(DUE_PREFIX, Some(&from), PAGE, false);
            let page = page.await.map_err(unavailable)?;
            after.clone_from(&page.next);
            let records = page.into_good().filter_map(|item| keys::indexed_id(&item.key).map(keys::delivery));
            let earlier: Vec<String> = records.filter(|key| *key < first_counted).collect();
            for found in self.kv.get_many::<Box<RawValue>>(earlier).await.map_err(unavailable)? {
                let order = found.map_err(unavailable)?;
                if let Some(order) = order.filter(|order| is_of(order.value.get(), owner)) {
                    tally.add(order.value.get());
                    tokio::task::yield_now().await;
                }
            }
        }
        Ok(())
    }
}

/// The longest time that an objective allows.
fn longest(objectives: &Spec) -> Duration {
    let allowed_ms = objectives.objectives.iter().filter_map(|objective| objective.max_ms);
    Duration::try_from_secs_f64(allowed_ms.fold(0.0, f64::max) / 1e3).unwrap_or(LOOK_BACK)
}
