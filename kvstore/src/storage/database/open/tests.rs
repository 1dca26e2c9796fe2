//! Files that are rejected stay untouched.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::time::UNIX_EPOCH;

use super::*;

fn rejection_of(path: &Path) -> String {
    open(path, &Fingerprints::default(), 1, false).unwrap_err().to_string()
}

#[test]
fn a_new_database_keeps_its_incarnation() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    assert_eq!(open(&path, &Fingerprints::default(), 7, false).unwrap().loaded.node.incarnation, 7);
    assert_eq!(open(&path, &Fingerprints::default(), 8, false).unwrap().loaded.node.incarnation, 7);
}

#[test]
fn a_missing_directory_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let error = rejection_of(&dir.path().join("missing/kv.db"));
    assert!(error.contains("missing") && error.contains("does not exist") && error.contains("DB_FILE"), "{error}");
}

#[test]
fn a_file_in_place_of_the_directory_and_a_directory_in_place_of_the_file_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("file"), "x").unwrap();
    assert!(matches!(
        open(&dir.path().join("file/kv.db"), &Fingerprints::default(), 1, false),
        Err(OpenError::NoDirectory { .. })
    ));
    std::fs::create_dir(dir.path().join("kv.db")).unwrap();
    assert!(rejection_of(&dir.path().join("kv.db")).contains("is a directory"));
}

#[test]
fn a_file_that_is_not_a_database_is_left_untouched() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    std::fs::write(&path, "dear diary").unwrap();
    let error = rejection_of(&path);
    assert!(error.contains("kv.db") && error.contains("not a SQLite database"), "{error}");
    assert_eq!(std::fs::read(&path).unwrap(), b"dear diary");
}

#[test]
fn another_programs_database_is_left_untouched() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let other = Connection::open(&path).unwrap();
    other.execute_batch("CREATE TABLE bookmarks (url TEXT); PRAGMA application_id = 77;").unwrap();
    drop(other);
    let before = std::fs::read(&path).unwrap();
    let error = rejection_of(&path);
    assert!(error.contains("another program (application id 77"), "{error}");
    assert_eq!(std::fs::read(&path).unwrap(), before);
}

#[test]
fn other_schemas_are_rejected() {
    for other in [OLDEST_VERSION - 1, BARRED_VERSION + 1] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("kv.db");
        open(&path, &Fingerprints::default(), 1, false)
            .unwrap()
            .writer
            .pragma_update(None, "user_version", other)
            .unwrap();
        let error = rejection_of(&path);
        assert!(error.contains(&format!("has schema version {other}")), "{error}");
    }
}

#[test]
fn two_processes_cannot_share_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let first = open(&path, &Fingerprints::default(), 1, false).unwrap();
    assert!(rejection_of(&path).contains("in use by another kvstore"));
    drop(first);
    open(&path, &Fingerprints::default(), 1, false).unwrap();
}

/// The database says which segments count. Without it, opening would delete them all.
#[test]
fn segments_without_their_database_are_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    drop(open(&path, &Fingerprints::default(), 1, false).unwrap());
    let away = dir.path().join("away.db");
    std::fs::rename(&path, &away).unwrap();
    let error = rejection_of(&path);
    assert!(error.contains("kv.db-segment-1") && error.contains("backup"), "{error}");
    std::fs::rename(&away, &path).unwrap();
    open(&path, &Fingerprints::default(), 1, false).unwrap();
}

/// The log has to be durable before anything builds on it, and must not change.
#[test]
fn the_log_of_a_crash_is_written_again_as_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    rewrite_log(&path).unwrap();
    let opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    opened.writer.execute_batch("CREATE TABLE late (x)").unwrap();
    drop(opened);
    let log = dir.path().join("kv.db-wal");
    let before = std::fs::read(&log).unwrap();
    let file = File::options().write(true).open(&log).unwrap();
    file.set_modified(UNIX_EPOCH).unwrap();
    rewrite_log(&path).unwrap();
    assert!(file.metadata().unwrap().modified().unwrap() > UNIX_EPOCH, "it was written");
    assert!(before.len() > 5_000 && std::fs::read(&log).unwrap() == before);
    let opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    assert!(opened.writer.table_exists(None, "late").unwrap());
}

#[test]
fn new_files_are_their_owners_alone_and_others_follow_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let modes = || {
        let files = std::fs::read_dir(dir.path()).unwrap().map(|file| {
            let file = file.unwrap();
            let name = file.file_name().into_string().unwrap();
            (name, file.metadata().unwrap().permissions().mode() & 0o777)
        });
        files.collect::<BTreeMap<_, _>>()
    };
    let opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    let new = modes();
    assert!(new.len() >= 5 && new.values().all(|mode| *mode == 0o600), "{new:?}");
    drop(opened);
    for file in new.keys() {
        std::fs::remove_file(dir.path().join(file)).unwrap();
    }
    std::fs::write(&path, "").unwrap();
    std::fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
    let _opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    let mut old = modes();
    old.remove("kv.db.lock");
    assert!(old.len() >= 4 && old.values().all(|mode| *mode == 0o644), "{old:?}");
}

/// This matters only on macOS, where a plain fsync leaves data in the drive's cache.
#[test]
fn writing_connections_sync_fully() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    for connection in [opened.writer, open_checkpointer(&path).unwrap()] {
        for (pragma, expected) in [("synchronous", 2), ("fullfsync", 1), ("checkpoint_fullfsync", 1)] {
            let found: i64 = connection.pragma_query_value(None, pragma, |row| row.get(0)).unwrap();
            assert_eq!(found, expected, "{pragma}");
        }
    }
}

/// A commit that writes nothing waits for no sync, and does not overwrite an earlier failed commit.
#[test]
fn a_fence_always_writes() {
    let dir = tempfile::tempdir().unwrap();
    let opened = open(&dir.path().join("kv.db"), &Fingerprints::default(), 1, false).unwrap();
    let frames = || {
        let log = std::fs::metadata(dir.path().join("kv.db-wal")).unwrap();
        log.len()
    };
    for _ in 0..3 {
        let before = frames();
        fence(&opened.writer).unwrap();
        assert!(frames() > before);
    }
}

#[test]
fn damage_is_found_at_start() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let opened = open(&path, &Fingerprints::default(), 1, false).unwrap();
    for number in 0..2_000 {
        let sql = "INSERT INTO keys (key) VALUES (?)";
        let key = format!("dkey-{number}-{}", "x".repeat(100));
        opened.writer.execute(sql, [key]).unwrap();
    }
    opened.writer.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)").unwrap();
    drop(opened);
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    for byte in &mut bytes[middle..middle + 8_192] {
        *byte ^= 0xA5;
    }
    std::fs::write(&path, &bytes).unwrap();
    let error = rejection_of(&path);
    assert!(error.contains("damaged") && error.contains("kv.db") && error.contains("backup"), "{error}");
    std::fs::write(&path, &bytes[..middle]).unwrap();
    assert!(rejection_of(&path).contains("damaged"), "a truncated file too");
}

#[test]
fn the_lock_ends_although_a_child_process_has_a_copy_of_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("kv.db");
    let lock = lock_database(&path).unwrap();
    let _inherited = lock.0.try_clone().unwrap();
    assert!(matches!(lock_database(&path), Err(OpenError::InUse { .. })));
    drop(lock);
    lock_database(&path).unwrap();
}
