//! Warns of the parts of a subscription that have no effect.

use service::http::Warnings;

use super::{Address, Channel, Subscription, SubscriptionType, name};
use crate::channels::{Format, Protocol};
use crate::creator::Creator;
use crate::patterns::{self, Events};
use crate::reporting::ReportType;

impl Subscription {
    /// Adds the warnings about a valid subscription of `creator`.
    pub(crate) fn warn(&self, creator: Creator, now: i64, warnings: &Warnings) {
        if let Ok(Some(schedule)) = self.schedule() {
            for warning in schedule.warnings(now) {
                warnings.add(warning);
            }
        }
        self.warn_of_report_types(creator, warnings);
        self.warn_of_filters(creator, warnings);
        self.warn_of_channels(warnings);
    }

    fn warn_of_report_types(&self, creator: Creator, warnings: &Warnings) {
        if self.kind() != SubscriptionType::RealTime {
            return;
        }
        for kind in &self.report_types {
            match kind {
                ReportType::Alert => {}
                ReportType::Generated if !creator.is_customer() || !self.filters.events.is_empty() => {}
                ReportType::Generated => {
                    warnings.add("report_types: GENERATED_REPORT never comes; customers do not get the staff's submissions");
                }
                _ => warnings.add(format!(
                    "report_types: a REAL_TIME subscription makes no {} by itself; add a schedule, or choose TRIGGERED or ON_DEMAND",
                    kind.name()
                )),
            }
        }
    }

    fn warn_of_filters(&self, creator: Creator, warnings: &Warnings) {
        let filters = &self.filters;
        if matches!(self.kind(), SubscriptionType::RealTime | SubscriptionType::Triggered) {
            patterns::warn("filters.events", &filters.events, Events::Published(creator), warnings);
            return;
        }
        if self.report_types.contains(&ReportType::Collected) {
            patterns::warn("filters.events", &filters.events, Events::Orders, warnings);
        } else if !filters.events.is_empty() {
            warnings.add("filters.events has no effect on these reports; it selects the steps of a SCHEDULED_REPORT");
        }
        if filters.when.is_some() && self.report_types == [ReportType::Compliance] {
            warnings.add("filters.when has no effect on a COMPLIANCE_REPORT");
        }
    }

    fn warn_of_channels(&self, warnings: &Warnings) {
        let preferences = &self.delivery_preferences;
        for channel in preferences.notification_settings.keys() {
            let reason = match channel {
                Channel::DashboardNotification => "this channel has no address",
                _ if !preferences.channels.contains(channel) => "it is not among the channels",
                _ => continue,
            };
            let name = name(*channel);
            warnings.add(format!(
                "delivery_preferences.notification_settings.{name} has no effect; {reason}"
            ));
        }
        let is_mailed = preferences.channels.contains(&Channel::Email)
            && matches!(
                self.address(Channel::Email),
                Ok(Some(Address::Direct(Protocol::Email, _)))
            );
        if !is_mailed
            && preferences
                .format_preferences
                .iter()
                .any(|format| *format != Format::Text)
        {
            warnings.add("delivery_preferences.format_preferences has no effect; it is for the channel EMAIL with an e-mail address");
        }
    }
}
