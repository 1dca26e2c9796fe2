//! Values from the command line or standard input.

use std::io::Read as _;

use anyhow::Context as _;
use clap::Args as ClapArgs;
use kv_client::{KvError, RawValue};

/// Largest value that is read from standard input, bytes.
const VALUE_MAX_BYTES: u64 = 16 << 20;

/// A value on the command line.
#[derive(Debug, Clone, ClapArgs)]
pub struct NewValue {
    /// The value, JSON; - reads it from standard input
    #[arg(value_name = "VALUE", allow_hyphen_values = true)]
    pub value: String,
    /// Treat the value as a string, not as JSON
    #[arg(long, short)]
    pub string: bool,
}

impl NewValue {
    pub(super) fn json(&self) -> anyhow::Result<Box<RawValue>> {
        let mut text = self.value.clone();
        if text == "-" {
            text.clear();
            let mut input = std::io::stdin().lock().take(VALUE_MAX_BYTES + 1);
            input.read_to_string(&mut text).context("standard input cannot be read as UTF-8")?;
            if text.len() as u64 > VALUE_MAX_BYTES {
                return Err(KvError::Invalid { detail: format!("VALUE: more than {VALUE_MAX_BYTES} bytes") }.into());
            }
        }
        if self.string {
            return Ok(serde_json::value::to_raw_value(&text)?);
        }
        RawValue::from_string(text.trim().to_owned()).map_err(|error| invalid("VALUE", &text, &error).into())
    }
}

pub(super) fn invalid(field: &str, got: &str, error: &serde_json::Error) -> KvError {
    /// How much of an invalid value an error repeats, in characters.
    const SHOWN: usize = 60;
    let got: String = got.chars().take(SHOWN).collect();
    KvError::Invalid { detail: format!("{field}: got {got:?}; JSON is expected ({error}); -s treats it as a string") }
}
