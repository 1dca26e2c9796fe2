//! Files with schemas 4 to 6.

use rusqlite::Connection;

use super::*;

/// A data folder that the release wrote.
const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/e2e/released/format-4.tar.gz");

fn unpack(bench: &Bench) -> PathBuf {
    let mut tar = std::process::Command::new("tar");
    let unpacked = tar.args(["-xzf", ARCHIVE, "-C"]).arg(bench.dir.path()).status();
    assert!(unpacked.unwrap().success());
    let path = bench.dir.path().join("data/kvstore_a.db");
    // Its commit log is applied, and has more slots than that of these tests.
    let sql = "DELETE FROM log; UPDATE node SET log_start = 0, log_fresh = 0";
    Connection::open(&path).unwrap().execute_batch(sql).unwrap();
    path
}

/// The schema's version, the columns of table `node`, and the indexes.
fn schema_of(path: &Path) -> (i32, String) {
    let sql = "SELECT user_version, (SELECT group_concat(name || ' ' || type) FROM pragma_table_info('node'))
        || (SELECT group_concat(sql ORDER BY name) FROM sqlite_schema WHERE type = 'index') FROM pragma_user_version";
    let connection = Connection::open(path).unwrap();
    connection.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?))).unwrap()
}

#[tokio::test]
async fn released_files_keep_their_records_and_take_a_document() {
    let bench = Bench::new();
    let path = unpack(&bench);
    assert_eq!(schema_of(&path).0, 4);
    let sql = "SELECT records, incarnation, epoch FROM node";
    let numbers = |row: &rusqlite::Row<'_>| Ok([0, 1, 2].map(|column| rows::unsigned(row, column).unwrap()));
    let [records, incarnation, origin] = Connection::open(&path).unwrap().query_row(sql, [], numbers).unwrap();

    let store = bench.open_at(&path).await;
    let state = store.ring(None).await.unwrap();
    assert_eq!((state.status.incarnation, state.status.epoch), (incarnation, Some(Epoch(origin))));
    assert_eq!((state.placement.number(), state.records), (1, records));
    let keys = listed(&store, keys_with("")).await;
    assert!(records > 100 && keys.len() as u64 == records, "{} of {records}", keys.len());
    let hashes = store.hashes(None);
    let mut offered = adoption(2, Stage::Copying, &[]);
    offered.document.origin = Epoch(origin);
    adopt(&store, offered).await;
    store.close().await;

    let store = bench.open_at(&path).await;
    assert_eq!((store.placement().number(), store.hashes(None)), (2, hashes));
    store.close().await;
    bench.open().await.close().await;
    assert_eq!(schema_of(&path), schema_of(&bench.path()), "like a new database");
}

#[tokio::test]
async fn expiries_in_the_table_and_in_the_commit_log_are_indexed() {
    const TO_6: &str = "DROP TABLE manifest; DROP TABLE checksums; DROP TABLE identity;
        ALTER TABLE node DROP COLUMN key_sum; ALTER TABLE node DROP COLUMN is_salvaged; PRAGMA user_version = 6;";
    const TO_5: &str = "DROP INDEX expiring; DROP INDEX ended;
        CREATE INDEX ended ON keys (ended_commit) WHERE ended_commit IS NOT NULL; PRAGMA user_version = 5;";
    const TO_4: &str = "ALTER TABLE node DROP COLUMN place; PRAGMA user_version = 4;";
    let bench = Bench::new();
    let store = bench.open().await;
    one(&store, &Key::data("in table"), ending(1, 1)).await;
    one(&store, &Key::data("deleted"), ending(1, 2)).await;
    store.close().await;
    let store = bench.open().await;
    one(&store, &Key::lock("in log"), ending(1, 3)).await;
    one(&store, &Key::data("deleted"), tombstone(2)).await;
    for (version, downgrade) in [(6, TO_6), (5, TO_5), (4, TO_4)] {
        store.sql(downgrade).await;
        let old = bench.dir.path().join(format!("{version}.db"));
        crash_copy(&bench.path(), &old);
        let migrated = bench.open_at(&old).await;
        assert_eq!(expiry::expired(&migrated, 3).await, ["in log", "in table"]);
        let ended = List::Ended { after_commit: 0, expired_at_ms: 0 };
        assert_eq!(listed(&migrated, ended).await, [Key::data("deleted")]);
        migrated.close().await;
        let new = Bench::new();
        new.open().await.close().await;
        assert_eq!(schema_of(&old), schema_of(&new.path()), "from {version}");
    }
}

/// The migration is the only transaction in SQLite's log, so a crash leaves some beginning of that log.
#[tokio::test]
async fn a_crash_during_the_migration_leaves_one_version_or_the_other() {
    let bench = Bench::new();
    let path = unpack(&bench);
    let mut connection = open::open_writer(&path).unwrap();
    open::prepare_writer(&connection).unwrap();
    schema::migrate(&mut connection).unwrap();
    let log = std::fs::read(sqlite::log_of(&path)).unwrap();
    for (kept, version) in [(0, 4), (log.len() / 2, 4), (log.len() - 1, 4), (log.len(), 7)] {
        let crashed = bench.dir.path().join(format!("{kept}.db"));
        crash_copy(&path, &crashed);
        std::fs::write(sqlite::log_of(&crashed), &log[..kept]).unwrap();
        let (found, columns) = schema_of(&crashed);
        let is_migrated = ["place", "expiring"].map(|name| columns.contains(name));
        assert_eq!((found, is_migrated), (version, [version == 7; 2]));
        let store = bench.open_at(&crashed).await;
        assert!(store.records() > 100);
        store.close().await;
        assert_eq!(schema_of(&crashed).0, 7);
    }
}
