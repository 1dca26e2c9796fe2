//! Checks a service's tables under logical replication.

use rustls::ClientConfig;

use super::Server;
use crate::{Database, Migrations};

/// As for change data capture.
pub const PUBLISH: &str = "CREATE PUBLICATION p FOR ALL TABLES";

/// Runs `statement` for each table in the catalogue, which replaces its `%s`.
fn for_each_table(server: &Server, url: &str, statement: &str) {
    let tables = "SELECT relid::regclass FROM pg_stat_user_tables";
    let tables = server.administer(url, tables);
    assert!(tables.contains("schema_version"), "{tables}");
    let statements: Vec<_> = tables.lines().map(|table| statement.replace("%s", table)).collect();
    server.administer(url, &statements.join(";"));
}

/// Fails if PostgreSQL would reject a delete from any table of this database.
fn assert_all_writable(server: &Server, url: &str) {
    for_each_table(server, url, "DELETE FROM %s WHERE false");
}

/// Opens `tables` in a published database: a new one, and one that has the `released` steps without any replica identity.
pub async fn check_under_publication(
    schema: &'static str,
    released: Migrations,
    tables: Migrations,
    tls: ClientConfig,
) {
    let server = Server::shared().expect("PostgreSQL must be installed");
    for is_upgrade in [false, true] {
        let url = server.new_database();
        if is_upgrade {
            Database::postgres(&url, schema, released, tls.clone()).await.unwrap();
            for_each_table(server, &url, "ALTER TABLE %s REPLICA IDENTITY DEFAULT");
        }
        server.administer(&url, PUBLISH);
        Database::postgres(&url, schema, tables, tls.clone()).await.unwrap();
        assert_all_writable(server, &url);
    }
}
