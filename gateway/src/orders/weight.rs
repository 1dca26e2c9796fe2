//! `MAX_WEIGHT_KG`: a heavier order is rejected, because its weight is probably in grams.

use service::http::ApiError;

/// The heaviest order that is accepted, in kilograms.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WeightLimit(pub(crate) f64);

impl WeightLimit {
    /// # Errors
    /// 422 for a weight above the limit.
    pub(crate) fn check(self, kg: f64) -> Result<(), ApiError> {
        let Self(max_kg) = self;
        if kg <= max_kg {
            return Ok(());
        }
        let detail = format!(
            "weight: got {}; expected at most {max_kg} kg (MAX_WEIGHT_KG). The unit is kilograms, not grams",
            shown(kg)
        );
        Err(ApiError::invalid(detail).with_field("weight"))
    }
}

/// `1e300` would otherwise be written with 300 digits.
fn shown(kg: f64) -> String {
    if kg < 1e15 { kg.to_string() } else { format!("{kg:e}") }
}
