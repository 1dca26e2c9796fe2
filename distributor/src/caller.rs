//! The sender of a request, as the database needs it.

use axum::extract::FromRequestParts;
use http::request::Parts;
use jobs::Transaction;
use requests::Refusal;
use requests::chain::Chain;
use service::auth::Principal;
use service::http::ApiError;

use crate::creator::Creator;

/// The sender of a request.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    /// The owner of the rows that it makes and sees.
    pub(crate) tenant: String,
    pub(crate) creator: Creator,
    /// What led to the request.
    pub(crate) chain: Chain,
}

impl Caller {
    /// Checks that it may see a distribution.
    ///
    /// # Errors
    /// [`Refusal::NotFound`], the same as for an unknown id.
    pub(crate) fn need_distribution(&self, tx: &mut dyn Transaction, id: &str) -> Result<(), Refusal> {
        self.need_row(tx, "distribution_jobs", "distribution", id)
    }

    /// Like [`Self::need_distribution`], for a batch.
    pub(crate) fn need_batch(&self, tx: &mut dyn Transaction, id: &str) -> Result<(), Refusal> {
        self.need_row(tx, "distribution_batches", "batch", id)
    }

    fn need_row(&self, tx: &mut dyn Transaction, table: &'static str, noun: &str, id: &str) -> Result<(), Refusal> {
        let visible = self.creator.visible(table);
        let query = format!("SELECT 1 FROM {table} WHERE id = $1 AND owner = $2 AND {visible}");
        if tx.query(&query, &[id.into(), (&self.tenant).into()])?.is_empty() {
            return Err(Refusal::NotFound(format!("no {noun} {id:?}")));
        }
        Ok(())
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let Ok(principal) = Principal::from_request_parts(parts, state).await;
        Ok(Self {
            tenant: principal.tenant.clone(),
            creator: Creator::of(&principal),
            chain: Chain::from_headers(&parts.headers)?,
        })
    }
}
