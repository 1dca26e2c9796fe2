//! All SQL. Each function is part of the caller's transaction.
//!
//! `migrations/` describes the tables.

pub(crate) mod alerts;
pub(crate) mod audit;
pub(crate) mod batches;
pub(crate) mod callback_secrets;
pub(crate) mod catalog;
pub(crate) mod creators;
pub(crate) mod data_types;
pub(crate) mod deliveries;
pub(crate) mod delivery_health;
pub(crate) mod destinations;
pub(crate) mod distributions;
pub(crate) mod listings;
pub(crate) mod lists;
mod lookup;
pub(crate) mod messages;
mod ordering;
pub(crate) mod orders;
pub(crate) mod privacy;
pub(crate) mod receiver_table;
pub(crate) mod report_files;
pub(crate) mod retention;
pub(crate) mod rules;
pub(crate) mod secrets;
pub(crate) mod streams;
pub(crate) mod subscriptions;
pub(crate) mod suspension;
pub(crate) mod tenants;
pub(crate) mod totals;
mod waiting;
pub(crate) mod warnings;

/// A released migration never changes.
pub(crate) const MIGRATIONS: db::Migrations = db::Migrations(&[
    jobs::queue::TABLES,
    include_str!("../../migrations/0002_distributions.sql"),
    include_str!("../../migrations/0003_batches_audit_health.sql"),
    include_str!("../../migrations/0004_subscriptions.sql"),
    include_str!("../../migrations/0005_streams_rules_privacy.sql"),
    include_str!("../../migrations/0006_creators_chains_warnings.sql"),
    include_str!("../../migrations/0007_alerts_event_generations.sql"),
    include_str!("../../migrations/0008_tenants_data_types.sql"),
    include_str!("../../migrations/0009_keys_callback_secrets.sql"),
    include_str!("../../migrations/0010_messages_lists.sql"),
    include_str!("../../migrations/0011_sequences_delivery_health.sql"),
    include_str!("../../migrations/0012_report_files.sql"),
    include_str!("../../migrations/0013_destination_options.sql"),
    include_str!("../../migrations/0014_rule_inputs.sql"),
    include_str!("../../migrations/0015_terms.sql"),
    include_str!("../../migrations/0016_last_attempts.sql"),
    include_str!("../../migrations/0017_repeats_stream_terms.sql"),
]);

/// Tables that have rows although nothing was registered or submitted. A restore may overwrite them.
pub(crate) const SELF_FILLED_TABLES: &[&str] = &["alerts_followed", "key_check", "list_lock", "stream_head", "streams"];

type Result<T> = std::result::Result<T, db::DbError>;

#[cfg(test)]
mod tests {
    use super::MIGRATIONS;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn all_tables_stay_writable_under_a_publication() {
        let (of_0_1_2, tls) = (db::Migrations(&MIGRATIONS.0[..16]), outbound::tls::client_config(None).unwrap());
        db::testing::check_under_publication("distributor", of_0_1_2, MIGRATIONS, tls).await;
    }
}
