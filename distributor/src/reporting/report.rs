//! Computes the content of reports from the orders in the KV, or from the audit log.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use domain::drone::DroneStatus;
use domain::keys::{DELIVERY_PREFIX, DRONE_PREFIX, REMOVED_DELIVERIES};
use jobs::Database;
use kv_api::RawValue;
use kv_client::Kv;
use requests::checks::show_time;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use service::auth::{DEFAULT_TENANT, belongs_to};
use slo::Spec;
use tokio::sync::Semaphore;

use super::tally::Tally;
use crate::audit;
use crate::creator::Creator;
use crate::diagnostics::Diagnostics;
use crate::filter::Filter;
use crate::orders::{LOOK_BACK_MS, key_of_time};

/// A day.
pub(crate) const DAY_MS: i64 = 86_400_000;
/// Orders that are read at a time.
const PAGE: usize = 1_000;
/// Most drones that are counted.
const DRONES_MAX: usize = 100_000;

/// The kinds of reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReportType {
    /// How many orders there were, and how long they took.
    #[serde(rename = "PERFORMANCE_REPORT")]
    Performance,
    /// Orders that failed, were cancelled or came late.
    #[serde(rename = "RISK_REPORT")]
    Risk,
    /// The audit log.
    #[serde(rename = "COMPLIANCE_REPORT")]
    Compliance,
    /// The objectives that are missed.
    #[serde(rename = "ALERT_REPORT")]
    Alert,
    /// What happened to orders, step by step.
    #[serde(rename = "SCHEDULED_REPORT")]
    Collected,
    /// What a program submits under this type.
    #[serde(rename = "GENERATED_REPORT")]
    Generated,
}

impl ReportType {
    pub(crate) const ALL: [Self; 6] = [
        Self::Performance,
        Self::Risk,
        Self::Compliance,
        Self::Alert,
        Self::Collected,
        Self::Generated,
    ];

    /// The name in JSON, and the type that receivers see.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Performance => "PERFORMANCE_REPORT",
            Self::Risk => "RISK_REPORT",
            Self::Compliance => "COMPLIANCE_REPORT",
            Self::Alert => "ALERT_REPORT",
            Self::Collected => "SCHEDULED_REPORT",
            Self::Generated => "GENERATED_REPORT",
        }
    }
}

/// Whether an automatic report is worth sending. Empty alerts and empty event lists are not.
pub(super) fn says_something(kind: ReportType, report: &Value) -> bool {
    match kind {
        ReportType::Alert => report["missed"].as_array().is_some_and(|missed| !missed.is_empty()),
        ReportType::Collected => report["count"] != 0,
        _ => true,
    }
}

/// The reports about one period.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    pub(super) contents: Vec<(ReportType, Value)>,
    /// From evaluating the filter.
    pub(super) diagnostics: Diagnostics,
}

/// Where reports get their figures.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) kv: Kv,
    pub(crate) db: Database,
    /// The objectives for orders.
    pub(crate) objectives: Arc<Spec>,
    /// Limits concurrent reports, because many may be due at the same time of day.
    pub(crate) readers: Arc<Semaphore>,
}

/// Reports that are made at the same time.
pub(crate) const READERS: usize = 2;

/// The fields of a drone that reports use.
#[derive(Debug, Deserialize)]
struct Drone {
    id: String,
    status: DroneStatus,
}

impl Source {
    /// Makes reports about a period, in Unix milliseconds. The orders are read once for all of them. Only what meets the
    /// filter counts, and only what `reader` may see is shown.
    ///
    /// # Errors
    /// The KV or the database does not answer.
    pub(super) async fn reports(
        &self,
        kinds: &[ReportType],
        owner: &str,
        reader: Creator,
        filter: &Filter,
        period: Range<i64>,
    ) -> anyhow::Result<Reports> {
        let _place = self.readers.acquire().await?;
        let has = |wanted: &[ReportType]| kinds.iter().any(|kind| wanted.contains(kind));
        let mut tally = Tally::new(&self.objectives, filter, period.clone(), has(&[ReportType::Collected]));
        let look_back_ms = if has(&[ReportType::Performance, ReportType::Risk, ReportType::Collected]) {
            LOOK_BACK_MS
        } else {
            // Older orders have met or missed their objectives before.
            longest_ms(&self.objectives)
        };
        if !kinds
            .iter()
            .all(|kind| matches!(kind, ReportType::Compliance | ReportType::Generated))
        {
            self.count(&mut tally, owner, period.start - look_back_ms..period.end)
                .await?;
        }
        let sees_fleet = owner == DEFAULT_TENANT && !reader.is_customer();
        let drones = if sees_fleet && has(&[ReportType::Performance, ReportType::Risk]) {
            let drones = self.kv.scan_all::<Drone>(DRONE_PREFIX, DRONES_MAX).await?;
            drones.into_good().map(|item| item.value).collect()
        } else {
            Vec::new()
        };
        let mut reports = Vec::new();
        for kind in kinds {
            let mut report = match kind {
                ReportType::Performance => {
                    let mut report = tally.performance();
                    report["drones"] = by_status(&drones);
                    report
                }
                ReportType::Risk => {
                    let mut report = tally.risks();
                    let lost = drones.iter().filter(|drone| drone.status == DroneStatus::Lost);
                    report["lost_drones"] = lost.map(|drone| drone.id.as_str()).collect();
                    report
                }
                ReportType::Alert => tally.alert(),
                ReportType::Collected => tally.collected(),
                ReportType::Compliance => {
                    let (owner, between) = (owner.to_owned(), period.clone());
                    let entries = self
                        .db
                        .read(move |tx| audit::between(tx, &owner, reader, between.clone()));
                    json!({ "entries": entries.await? })
                }
                ReportType::Generated => json!({}),
            };
            report["period"] = json!({ "from": show_time(period.start), "to": show_time(period.end) });
            let warnings = tally.diagnostics().warnings();
            if !warnings.is_empty() {
                report["warnings"] = json!(warnings);
            }
            reports.push((*kind, report));
        }
        Ok(Reports {
            contents: reports,
            diagnostics: tally.diagnostics().clone(),
        })
    }

    /// Counts a tenant's orders that were placed between two times.
    async fn count(&self, tally: &mut Tally<'_>, owner: &str, placed: Range<i64>) -> anyhow::Result<()> {
        if let Some(removed) = self.kv.get(REMOVED_DELIVERIES).await? {
            tally.note_removed(&removed.value);
        }
        let end = key_of_time(placed.end);
        let mut after = Some(key_of_time(placed.start));
        while let Some(from) = after.take() {
            let page = self
                .kv
                .scan::<Box<RawValue>>(DELIVERY_PREFIX, Some(&from), PAGE, false)
                .await?;
            after.clone_from(&page.next);
            for order in page
                .into_good()
                .filter(|item| item.key < end && belongs_to(item.value.get(), owner))
            {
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
}

/// The longest time that an objective allows.
fn longest_ms(objectives: &Spec) -> i64 {
    let allowed = objectives.objectives.iter().filter_map(|objective| objective.max_ms);
    #[expect(clippy::cast_possible_truncation, reason = "at most 4e8")]
    let longest = allowed.fold(0.0, f64::max) as i64;
    longest
}

fn by_status(drones: &[Drone]) -> Value {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for drone in drones {
        *counts.entry(drone.status.name()).or_default() += 1;
    }
    json!(counts)
}
