//! All SQL of the service, by table. Every function is part of its caller's transaction.

pub(crate) mod approvals;
pub(crate) mod attempts;
pub(crate) mod chains;
pub(crate) mod children;
pub(crate) mod deadlines;
pub(crate) mod definitions;
pub(crate) mod deletion;
pub(crate) mod events;
pub(crate) mod lists;
pub(crate) mod parts;
mod planner;
pub(crate) mod privacy;
pub(crate) mod progress;
pub(crate) mod queue;
pub(crate) mod retention;
pub(crate) mod schedules;
pub(crate) mod secrets;
pub(crate) mod services;
pub(crate) mod statistics;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod timeline;
pub(crate) mod trigger_log;
pub(crate) mod workflows;

use db::Migrations;

/// A released step never changes.
pub(crate) const MIGRATIONS: Migrations = Migrations(&[
    jobs::queue::TABLES,
    include_str!("../../migrations/0002_workflows.sql"),
    include_str!("../../migrations/0003_chains.sql"),
    include_str!("../../migrations/0004_children.sql"),
    include_str!("../../migrations/0005_parts.sql"),
    include_str!("../../migrations/0006_runs.sql"),
    include_str!("../../migrations/0007_attempts.sql"),
    include_str!("../../migrations/0008_triggers.sql"),
    include_str!("../../migrations/0009_restores_limits.sql"),
    include_str!("../../migrations/0010_warnings.sql"),
    include_str!("../../migrations/0011_needed_events.sql"),
    include_str!("../../migrations/0012_timeline.sql"),
]);

#[cfg(test)]
mod tests {
    use super::MIGRATIONS;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PostgreSQL"]
    async fn all_tables_stay_writable_under_a_publication() {
        let (of_0_1_2, tls) = (db::Migrations(&MIGRATIONS.0[..11]), outbound::tls::client_config(None).unwrap());
        db::testing::check_under_publication("workflow", of_0_1_2, MIGRATIONS, tls).await;
    }
}
