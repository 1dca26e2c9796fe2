//! The settings for ended orders.

use std::path::PathBuf;

/// An idempotency key maps to its order for a day. A retry that found no record would place the order again.
pub(super) const KEEP_HOURS_MIN: f64 = 26.0;

/// Where ended orders go.
#[derive(Debug, Clone, clap::Args)]
pub struct HistoryArgs {
    /// A PostgreSQL database that gets a row for each ended order, postgres://user:password@host/database?sslmode=require
    #[arg(long, env = "ARCHIVE_URL", value_name = "URL", hide_env_values = true)]
    pub archive_url: Option<String>,

    /// PEM file with more certificate authorities to trust, for that database
    #[arg(long, env = "CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,

    /// Hours after its end at which an order is removed from the KV, at least 26; by default never. Without ARCHIVE_URL only its count stays
    #[arg(long, env = "KEEP_DELIVERED_HOURS", value_parser = keep_hours, value_name = "HOURS")]
    pub keep_delivered_hours: Option<f64>,
}

fn keep_hours(text: &str) -> Result<f64, String> {
    let hours = text
        .trim()
        .parse()
        .ok()
        .filter(|hours| (KEEP_HOURS_MIN..f64::INFINITY).contains(hours));
    hours.ok_or_else(|| {
        format!("at least {KEEP_HOURS_MIN} hours are expected, because an Idempotency-Key names its order for a day")
    })
}
