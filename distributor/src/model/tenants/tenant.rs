//! A tenant's own settings, and the defaults that apply without them.

use std::time::Duration;

use api_common::TenantId;
use api_common::checks::{NAME_MAX, is_line};
use clock::Timestamp;
use distributor_api::TEXT_MAX;
use distributor_api::tenant::{REQUESTS_MAX, RETENTION_MAX_DAYS, Tenant, TenantChange, TenantStatus, WINDOW_MAX_SEC};
use error::{Error, Result};
use serde::{Deserialize, Serialize};
use service::auth::DEFAULT_TENANT;

const REQUESTS_DEFAULT: u32 = 1_000;
const WINDOW_DEFAULT_SEC: u32 = 60;
const BURST_DEFAULT: u32 = 200;
const RETENTION_DEFAULT_DAYS: u32 = 90;

/// A row of `tenant_settings`. `None` stands for the default, and a tenant without a row has only defaults.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TenantSettings {
    pub(crate) tenant: TenantId,
    name: Option<String>,
    description: Option<String>,
    pub(crate) suspended_at: Option<Timestamp>,
    suspension_reason: Option<String>,
    rate_limit_requests: Option<u32>,
    rate_limit_window_seconds: Option<u32>,
    burst_limit: Option<u32>,
    retention_days: Option<u32>,
    updated_at: Option<Timestamp>,
}

/// How many requests a tenant may send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestLimit {
    pub(crate) requests: u32,
    pub(crate) window_sec: u32,
    pub(crate) burst: u32,
}

impl TenantSettings {
    pub(crate) fn defaults(tenant: TenantId) -> Self {
        Self {
            tenant,
            name: None,
            description: None,
            suspended_at: None,
            suspension_reason: None,
            rate_limit_requests: None,
            rate_limit_window_seconds: None,
            burst_limit: None,
            retention_days: None,
            updated_at: None,
        }
    }

    /// Validates and applies a change.
    pub(crate) fn changed(mut self, change: &TenantChange, now: Timestamp) -> Result<Self> {
        for (field, value, given, max) in [
            ("name", &mut self.name, &change.name, NAME_MAX),
            ("description", &mut self.description, &change.description, TEXT_MAX),
            ("suspension_reason", &mut self.suspension_reason, &change.suspension_reason, TEXT_MAX),
        ] {
            let Some(given) = given else { continue };
            if let Some(text) = given.as_ref().filter(|text| !is_line(text, max)) {
                let issue =
                    format!("{:?}; expected 1 to {max} characters in one line, or null", format!("{text:.100}"));
                return Err(Error::invalid(field, issue));
            }
            value.clone_from(given);
        }
        for (field, value, given, max) in [
            ("rate_limit_requests", &mut self.rate_limit_requests, change.rate_limit_requests, REQUESTS_MAX),
            (
                "rate_limit_window_seconds",
                &mut self.rate_limit_window_seconds,
                change.rate_limit_window_seconds,
                WINDOW_MAX_SEC,
            ),
            ("burst_limit", &mut self.burst_limit, change.burst_limit, REQUESTS_MAX),
            ("retention_days", &mut self.retention_days, change.retention_days, RETENTION_MAX_DAYS),
        ] {
            let Some(given) = given else { continue };
            if let Some(number) = given.filter(|number| !(1..=max).contains(number)) {
                let issue = format!("{number}; expected 1 to {max}, or null for the default");
                return Err(Error::invalid(field, issue));
            }
            *value = given.and_then(|number| number.try_into().ok());
        }
        match change.status {
            Some(Some(TenantStatus::Suspended)) => self.suspended_at = self.suspended_at.or(Some(now)),
            Some(Some(TenantStatus::Active) | None) => self.suspended_at = None,
            None => {}
        }
        if self.suspended_at.is_none() {
            self.suspension_reason = None;
        }
        self.updated_at = Some(now);
        Ok(self)
    }

    /// Fails if the tenant is suspended.
    pub(crate) fn require_active(&self) -> Result<()> {
        let Some(since) = self.suspended_at else { return Ok(()) };
        let reason = self.suspension_reason.as_deref().unwrap_or("no reason was given");
        let message = format!("the tenant {:?} has been suspended since {since}: {reason}", self.tenant);
        Err(Error::forbidden("tenant", message))
    }

    /// None if there is no limit, which is the default of the tenant that runs the installation.
    pub(crate) fn request_limit(&self) -> Option<RequestLimit> {
        let default = (self.tenant.as_str() != DEFAULT_TENANT).then_some(REQUESTS_DEFAULT);
        let requests = self.rate_limit_requests.or(default)?;
        Some(RequestLimit {
            requests,
            window_sec: self.rate_limit_window_seconds.unwrap_or(WINDOW_DEFAULT_SEC),
            burst: self.burst_limit.unwrap_or(BURST_DEFAULT.min(requests)),
        })
    }
}

/// How long ended distributions are kept for a tenant with this `retention_days`.
pub(crate) fn retention(days: Option<u32>) -> Duration {
    Duration::from_hours(24) * days.unwrap_or(RETENTION_DEFAULT_DAYS)
}

impl From<TenantSettings> for Tenant {
    fn from(settings: TenantSettings) -> Self {
        let limit = settings.request_limit();
        Self {
            id: settings.tenant,
            name: settings.name,
            description: settings.description,
            status: settings.suspended_at.map_or(TenantStatus::Active, |_| TenantStatus::Suspended),
            suspension_reason: settings.suspension_reason,
            suspended_at: settings.suspended_at,
            rate_limit_requests: limit.map(|limit| limit.requests),
            rate_limit_window_seconds: limit.map(|limit| limit.window_sec),
            burst_limit: limit.map(|limit| limit.burst),
            retention_days: settings.retention_days.unwrap_or(RETENTION_DEFAULT_DAYS),
            updated_at: settings.updated_at,
        }
    }
}
