//! Settings that choose the database, and what a stop leaves in it.

use std::path::Path;
use std::process::Stdio;

use db::testing::Server;
use reqwest::Method;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::program::Workflows;
use super::shop::Shop;

/// Starts the program, stores a service, and stops it with SIGTERM. Returns its log.
async fn run_once(file: &Path, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_workflow"));
    command.args(["--listen=127.0.0.1:0", "--db-file"]).arg(file);
    command.envs(variables.iter().copied()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut log = lines.next_line().await.unwrap().unwrap();
    let url = format!("{}/api/v1/services/pay", log.split_whitespace().last().unwrap());
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let stored = client.put(url).json(&json!({ "url": "http://127.0.0.1/pay" })).send();
    assert_eq!(stored.await.unwrap().status(), 200);
    let pid = child.id().unwrap().to_string();
    let terminate = Command::new("sh").args(["-c", "kill $0", &pid]).status();
    assert!(terminate.await.unwrap().success());
    while let Some(line) = lines.next_line().await.unwrap() {
        log.push_str(&line);
    }
    assert!(child.wait().await.unwrap().success(), "{log}");
    log
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn db_variables_name_a_postgresql_server() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let (url, socket, dir) = (server.new_database(), server.socket(), tempfile::tempdir().unwrap());
    let variables = [
        ("DB_HOST", socket.parent().unwrap().to_str().unwrap()),
        ("DB_PORT", "5432"),
        ("DB_NAME", url.rsplit('/').next().unwrap()),
        ("DB_USER", "test"),
        ("DB_PASSWORD", "p@ss/w:rd?#%"),
    ];
    let file = dir.path().join("workflow.db");
    run_once(&file, &variables).await;
    assert!(!file.exists());
    let same = Workflows::start_on(Some(url), &Shop::start().await, &[]).await;
    assert_eq!(same.call(Method::GET, "/services/pay", json!(null)).await.0, 200);
}

/// Only on SQLite, because this is about its file.
#[tokio::test(flavor = "multi_thread")]
async fn a_clean_stop_leaves_a_whole_file_which_wins_over_db_host() {
    let dir = tempfile::tempdir().unwrap();
    let (file, copy) = (dir.path().join("workflow.db"), dir.path().join("copy.db"));
    run_once(&file, &[]).await;
    std::fs::copy(&file, &copy).unwrap();
    let db = rusqlite::Connection::open(&copy).unwrap();
    assert_eq!(db.query_row("SELECT name FROM services", [], |row| row.get(0)), Ok("pay".to_owned()));

    let no_server = dir.path().to_str().unwrap();
    let log = run_once(&file, &[("DB_HOST", no_server), ("REDIS_POOL_SIZE", "20")]).await;
    assert!(log.contains("DB_HOST: ignored") && log.contains("REDIS_POOL_SIZE has no effect"), "{log}");
}
