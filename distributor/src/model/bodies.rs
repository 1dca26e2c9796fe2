//! The bodies of `distributor-api` that have [gained fields](super::extended) since their release.

use api_common::Pagination;
use api_common::object::object;
use distributor_api::distribution::DistributionDetails;
use distributor_api::rule::Listed;
use distributor_api::submission::{BatchOptions, DISTRIBUTIONS_MAX};
use distributor_api::{DistributionId, LABEL_MAX, change, privacy, report_file, rule, submission, subscription};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::extended::{Extended, extends};
use super::messages::metadata::{LINE, Metadata};
use super::messages::terms::Terms;

pub(crate) type Submission = Extended<submission::Submission, Terms>;
extends!(Terms => submission::Submission: distribution_id, subscription_id, routing, metadata, encryption_required, retention_days,
    expires_at, portfolio_id, callback_url, max_retries);

pub(crate) type ReportFile = Extended<report_file::ReportFile, Terms>;
extends!(Terms => report_file::ReportFile: distribution_id, tenant_id, routing, metadata, encryption_required, retention_days,
    expires_at, portfolio_id, callback_url, max_retries);

pub(crate) type ReportRequest = Extended<subscription::ReportRequest, Terms>;
extends!(Terms => subscription::ReportRequest: routing, metadata, encryption_required, retention_days, expires_at, portfolio_id);

/// Distributions that are accepted together or not at all.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(extend("examples" = [{"distributions": [{"data_type": "fleet_report", "payload": {"orders": 120}}]}]))]
pub(crate) struct Batch {
    /// The default for distributions without a `tenant_id`.
    #[schemars(length(min = 1, max = LABEL_MAX), regex(pattern = LINE))]
    pub(crate) tenant_id: Option<String>,
    /// They have no idempotency keys of their own, but each may have a `distribution_id`.
    #[schemars(length(min = 1, max = DISTRIBUTIONS_MAX))]
    pub(crate) distributions: Vec<Submission>,
    #[serde(default, deserialize_with = "object")]
    pub(crate) options: BatchOptions,
}

pub(crate) type Rule = Extended<rule::Rule, RuleScope>;
extends!(RuleScope => rule::Rule: tenant_id);

#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub(crate) struct RuleScope {
    /// The rule applies only to messages with this `tenant_id`, and never to those of another key's tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = LABEL_MAX), regex(pattern = LINE))]
    pub(crate) tenant_id: Option<String>,
}

pub(crate) type RuleChange = Extended<change::RuleChange, RuleScopeChange>;
extends!(RuleScopeChange => change::RuleChange: tenant_id);

#[derive(Debug, Clone, Default, JsonSchema)]
pub(crate) struct RuleScopeChange {
    /// `null` removes it.
    #[schemars(with = "Option<String>", length(min = 1, max = LABEL_MAX), regex(pattern = LINE))]
    pub(crate) tenant_id: Given<Option<String>>,
}

/// `None` only if the field is missing, so `null` can mean something else.
#[derive(Debug, Clone, Default)]
pub(crate) struct Given<T>(pub(crate) Option<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Given<T> {
    fn deserialize<D: Deserializer<'de>>(field: D) -> Result<Self, D::Error> {
        T::deserialize(field).map(|value| Self(Some(value)))
    }
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RuleList {
    pub(crate) rules: Vec<Listed<Rule>>,
    pub(crate) pagination: Pagination,
}

pub(crate) type Subscription = Extended<subscription::Subscription, CsvOptions>;
extends!(CsvOptions => subscription::Subscription: csv_for_spreadsheets);

pub(crate) type SubscriptionChange = Extended<change::SubscriptionChange, CsvOptions>;
extends!(CsvOptions => change::SubscriptionChange: csv_for_spreadsheets);

#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub(crate) struct CsvOptions {
    /// In CSV, an apostrophe precedes text that a spreadsheet would turn into a number or a date, such as `00123`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) csv_for_spreadsheets: Option<bool>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct SubscriptionList {
    pub(crate) subscriptions: Vec<Listed<Subscription>>,
    pub(crate) pagination: Pagination,
}

pub(crate) type Status = Extended<DistributionDetails, Annotations>;
extends!(Annotations => DistributionDetails: submitted_id, portfolio_id, metadata);
extends!(Annotations => privacy::ExportedDistribution: submitted_id, portfolio_id, metadata);

/// What the sender has noted about a distribution.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct Annotations {
    /// The `distribution_id` that the sender chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) submitted_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) portfolio_id: Option<String>,
    #[serde(skip_serializing_if = "Metadata::is_empty")]
    pub(crate) metadata: Metadata,
}

impl From<Terms> for Annotations {
    fn from(terms: Terms) -> Self {
        Self { submitted_id: terms.distribution_id, portfolio_id: terms.portfolio_id, metadata: terms.metadata }
    }
}

/// One page of the distributions about a person, oldest first.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Export {
    pub(crate) data_subject: String,
    pub(crate) distributions: Vec<Extended<privacy::ExportedDistribution, Annotations>>,
    /// The `after` of the next page. Null on the last page.
    pub(crate) next: Option<DistributionId>,
}
