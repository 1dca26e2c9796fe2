//! Which index keys an order has, and which of them a search reads.
//!
//! A reference has one list of ids for each tenant, so that a customer's search never reads the orders of others. The orders of all
//! tenants but `default` are in one more list, and staff read that one and the list of `default`. Without tenants an order thus has one key.

use domain::delivery::{Delivery, DeliveryStatus};
use domain::keys;
use domain::order::REFERENCE_MAX_BYTES;
use kv_client::{BatchOp, KvError, RawValue, op};
use serde::Deserialize;
use service::auth::{DEFAULT_TENANT, check_tenant};
use service::http::ApiError;

use crate::hash::stable_hash;

/// The list of all tenants but `default`. No tenant can have this name.
const OTHER_TENANTS: &str = "*";

/// The fields of an order that its index keys follow from. They never change.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Indexed {
    reference: Option<String>,
    tenant: Option<String>,
    timestamp: Option<f64>,
    not_before: Option<f64>,
}

/// What a search looks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Filter<'a> {
    pub(crate) reference: &'a str,
    /// `None` for the orders of all tenants.
    pub(crate) tenant: Option<&'a str>,
    pub(crate) status: Option<DeliveryStatus>,
}

impl Indexed {
    pub(crate) fn of(record: &Delivery) -> Self {
        Self {
            reference: record.reference.get().cloned(),
            tenant: record.tenant.get().cloned(),
            timestamp: Some(record.timestamp),
            not_before: record.not_before,
        }
    }

    /// A value that is not an order has no index keys.
    pub(crate) fn read(record: &RawValue) -> Self {
        serde_json::from_str(record.get()).unwrap_or_default()
    }

    /// The index keys of the order `id`.
    pub(crate) fn keys(&self, id: &str) -> Vec<String> {
        let mut all = Vec::new();
        if let Some(reference) = &self.reference {
            let hash = stable_hash(reference.as_bytes());
            let own = Some(self.tenant()).filter(|tenant| check_tenant(tenant).is_ok());
            let shared = (self.tenant() != DEFAULT_TENANT).then_some(OTHER_TENANTS);
            all.extend(own.into_iter().chain(shared).map(|list| keys::references(&hash, list) + id));
        }
        let later = self.not_before.filter(|_| self.not_before > self.timestamp);
        all.extend(later.map(|at| keys::due(at, id)));
        // A script may have stored an order under a very long id, and one bad key would fail a whole batch.
        all.retain(|key| kv_api::check_key(key).is_ok());
        all
    }

    fn tenant(&self) -> &str {
        self.tenant.as_deref().unwrap_or(DEFAULT_TENANT)
    }
}

/// The operations that write these index keys.
pub(crate) fn puts(keys: Vec<String>) -> Result<Vec<BatchOp>, KvError> {
    keys.into_iter().map(|key| op::put(key, &true)).collect()
}

impl<'a> Filter<'a> {
    /// # Errors
    /// 422 for a reference that no order can have.
    pub(crate) fn new(
        reference: &'a str,
        tenant: Option<&'a str>,
        status: Option<DeliveryStatus>,
    ) -> Result<Self, ApiError> {
        if !(1..=REFERENCE_MAX_BYTES).contains(&reference.len()) {
            let detail = format!(
                "reference: got {} bytes; expected an order's reference, 1 to {REFERENCE_MAX_BYTES} bytes",
                reference.len()
            );
            return Err(ApiError::invalid(detail).with_field("reference"));
        }
        Ok(Self { reference, tenant, status })
    }

    /// The prefixes of the lists that have every matching order.
    pub(super) fn lists(&self) -> Vec<String> {
        let hash = stable_hash(self.reference.as_bytes());
        let lists = self.tenant.map_or_else(|| vec![DEFAULT_TENANT, OTHER_TENANTS], |tenant| vec![tenant]);
        lists.into_iter().map(|list| keys::references(&hash, list)).collect()
    }

    pub(super) fn matches(&self, record: &RawValue) -> bool {
        #[derive(Deserialize)]
        struct State {
            status: DeliveryStatus,
        }
        let has_status = |status| serde_json::from_str::<State>(record.get()).is_ok_and(|state| state.status == status);
        let order = Indexed::read(record);
        order.reference.as_deref() == Some(self.reference)
            && self.tenant.is_none_or(|tenant| tenant == order.tenant())
            && self.status.is_none_or(has_status)
    }
}
