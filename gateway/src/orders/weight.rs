//! `MAX_WEIGHT_KG`, and the warning about heavy orders while it is unset.

use service::http::{ApiError, Warnings};

/// Without a limit, a heavier order gets a warning: its weight is probably in grams.
const USUAL_MAX_KG: f64 = 100.0;

/// The heaviest order that is accepted, in kilograms; `None` for any.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WeightLimit(pub(crate) Option<f64>);

impl WeightLimit {
    /// # Errors
    /// 422 for a weight above the limit.
    pub(crate) fn check(self, kg: f64) -> Result<(), ApiError> {
        match self.0 {
            Some(max_kg) if kg > max_kg => {
                let detail = format!("weight: got {}; expected at most {max_kg} kg (MAX_WEIGHT_KG)", shown(kg));
                Err(ApiError::invalid(detail).with_field("weight"))
            }
            _ => Ok(()),
        }
    }

    /// Warns of an accepted order that is unusually heavy, unless the operator has set a limit.
    pub(crate) fn warn(self, kg: f64, warnings: &Warnings) {
        if self.0.is_none() && kg > USUAL_MAX_KG {
            warnings.add(format!(
                "weight: {} kg is above {USUAL_MAX_KG} kg; the order is accepted, but check that the unit is kilograms",
                shown(kg)
            ));
        }
    }
}

/// `1e300` would otherwise be written with 300 digits.
fn shown(kg: f64) -> String {
    if kg < 1e15 { kg.to_string() } else { format!("{kg:e}") }
}
