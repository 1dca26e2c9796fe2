//! Loads the objectives: those of a file, or the built-in ones for the fleet's time scale.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use serde::de::IgnoredAny;

use crate::spec::{Spec, SpecError};

/// Largest SLO file, bytes.
const FILE_MAX_BYTES: usize = 1 << 20;

/// Why an SLO file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// It cannot be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// It is too large, or no text.
    #[error(transparent)]
    Text(#[from] text::TextError),
    /// Its content is invalid.
    #[error(transparent)]
    Spec(#[from] SpecError),
}

impl Spec {
    /// Reads an SLO file. Its times are clock times, and count as written. Without a file, or if it has no `objectives`, those of
    /// [`Spec::at_time_scale`] apply.
    ///
    /// # Errors
    /// If the file cannot be read or is invalid.
    pub fn load(file: Option<&Path>, time_scale: f64) -> Result<Self, LoadError> {
        let built_in = Self::at_time_scale(time_scale);
        let Some(file) = file else { return Ok(built_in) };
        let mut bytes = Vec::new();
        File::open(file)?.take(FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        let text = text::decode(&bytes, FILE_MAX_BYTES)?;
        let mut spec = Self::parse(&text)?;
        let fields = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&text);
        if fields.is_ok_and(|fields| !fields.contains_key("objectives")) {
            spec.objectives = built_in.objectives;
        }
        Ok(spec)
    }
}
