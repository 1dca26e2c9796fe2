//! The totals of lists, and the statistics.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use api_common::TenantId;
use clock::Timestamp;
use db::Transaction;
use distributor_api::DestinationId;
use distributor_api::distribution::{
    Counts, DataTypeStats, DeliveryStatus, DestinationStats, DistributionStatus, Stats,
};

use super::Result;
use super::lists::View;
use crate::model::lists::{ALL_TIME, Kind, Selection, Series, Sum, listed_part};
use crate::model::messages::distribution::percentage;
use crate::model::messages::message::waiting_statuses;
use crate::model::tenants::caller::Caller;

/// Most data types, and most destinations, in the statistics.
const STATS_MAX: usize = 100;

/// The sums of some series, by their outcome.
#[derive(Debug, Default)]
pub(super) struct Totals {
    all: Sum,
    succeeded: Sum,
    failed: Sum,
}

impl Totals {
    pub(super) fn add(&mut self, series: &Series, sum: Sum) {
        let (success, failure) = match series.kind {
            Kind::Distribution => (DistributionStatus::Completed.name(), DistributionStatus::Failed.name()),
            Kind::Message => (DeliveryStatus::Success.name(), DeliveryStatus::Failed.name()),
        };
        self.all += sum;
        if series.status == success {
            self.succeeded += sum;
        } else if series.status == failure {
            self.failed += sum;
        }
    }

    pub(super) fn counts(&self) -> Counts {
        let (succeeded, failed) = (self.succeeded.count(), self.failed.count());
        Counts { total: self.all.count(), succeeded, failed, success_rate: percentage(succeeded, succeeded + failed) }
    }
}

/// The messages that have not ended, for each destination of a tenant that has some.
pub(super) fn backlogs(tx: &mut dyn Transaction, owner: &TenantId) -> Result<HashMap<DestinationId, Sum>> {
    let selection = Selection { statuses: waiting_statuses(), ..Selection::of_tenant(owner, Kind::Message) };
    let view = View::open(tx, &selection)?;
    let mut backlogs: HashMap<_, Sum> = HashMap::new();
    for (series, sum) in view.sums(tx, &ALL_TIME)? {
        if let Some(id) = &series.destination_id {
            *backlogs.entry(id.clone()).or_default() += sum;
        }
    }
    Ok(backlogs)
}

/// Statistics about the caller's distributions of the last hours, for the most frequent types and destinations.
pub(crate) fn stats(tx: &mut dyn Transaction, caller: &Caller, hours: u32, now: Timestamp) -> Result<Stats> {
    let times = listed_part(&(now - Duration::from_hours(hours.into())..Timestamp::MAX));
    let mut groups = |kind, name_of: fn(&Series) -> &str| -> Result<Vec<(String, Totals)>> {
        let selection = Selection::new(caller, kind);
        let view = View::open(tx, &selection)?;
        let mut groups: BTreeMap<&str, Totals> = BTreeMap::new();
        for (series, sum) in view.sums(tx, &times)? {
            if !series.is_callback {
                groups.entry(name_of(series)).or_default().add(series, sum);
            }
        }
        let groups = groups.into_iter().filter(|(_, totals)| totals.all.count() > 0);
        let mut groups: Vec<_> = groups.map(|(name, totals)| (name.to_owned(), totals)).collect();
        groups.sort_by_key(|(_, totals)| Reverse(totals.all.count()));
        groups.truncate(STATS_MAX);
        Ok(groups)
    };
    let by_type = groups(Kind::Distribution, |series| &series.data_type)?;
    let by_destination = groups(Kind::Message, |series| &series.label)?;
    let of_type = |(data_type, totals): (String, Totals)| DataTypeStats {
        data_type,
        distributions: totals.counts(),
        average_completion_time_ms: totals.all.average_ms(),
    };
    let of_destination = |(name, totals): (String, Totals)| DestinationStats {
        name,
        deliveries: totals.counts(),
        average_response_time_ms: totals.all.average_ms(),
    };
    Ok(Stats {
        hours,
        data_types: by_type.into_iter().map(of_type).collect(),
        destinations: by_destination.into_iter().map(of_destination).collect(),
    })
}
