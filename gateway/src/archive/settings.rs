//! The settings for ended orders.

use std::path::PathBuf;

/// An idempotency key maps to its order for a day. A retry that found no record would place the order again.
pub(super) const KEEP_HOURS_MIN: f64 = 26.0;

/// The settings for archiving and removing ended orders.
#[derive(Debug, Clone, clap::Args)]
pub struct HistoryArgs {
    /// PostgreSQL database that archives finished orders; postgres://user:password@host/database?sslmode=require
    #[arg(long, env = "ARCHIVE_URL", value_name = "URL", hide_env_values = true, help_heading = "Order history")]
    pub archive_url: Option<String>,

    /// PEM file with additional trusted CAs, for ARCHIVE_URL
    #[arg(long, env = "CA_FILE", value_name = "FILE", help_heading = "Order history")]
    pub ca_file: Option<PathBuf>,

    /// Hours to keep a delivered, failed or cancelled order in the KV, at least 26; forever by default. Without
    /// ARCHIVE_URL, removed orders remain only in the totals
    #[arg(long, env = "KEEP_DELIVERED_HOURS", value_parser = keep_hours, value_name = "HOURS",
        help_heading = "Order history")]
    pub keep_delivered_hours: Option<f64>,
}

#[derive(Debug, thiserror::Error)]
#[error("at least {KEEP_HOURS_MIN} hours are expected, because an Idempotency-Key refers to its order for a day")]
struct InvalidRetention;

fn keep_hours(text: &str) -> Result<f64, InvalidRetention> {
    let hours = text.trim().parse().ok().filter(|hours| (KEEP_HOURS_MIN..f64::INFINITY).contains(hours));
    hours.ok_or(InvalidRetention)
}
