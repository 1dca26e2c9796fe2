//! Commands and clients reach the installation that they were pointed at, or say that they do not.

use std::time::Duration;

use clap::{Command, CommandFactory as _};
use dronedispatch::cli::Cli;
use kv_client::{BatchOp, Kv, KvError, Options, PutOptions, op};
use serde_json::Value;
use test_support::ClosedPort;

use crate::cluster::Cluster;
use crate::{Terminal, program, run};

fn port_of(url: &str) -> &str {
    url.rsplit(':').next().unwrap()
}

/// The standard error of a command whose default lb and kvfront are at `default`.
fn stderr(line: &str, default: &str, variables: &[(&str, &str)]) -> String {
    let mut command = program(&line.split(' ').collect::<Vec<_>>());
    command.envs(["LB_PORT", "KVFRONT_PORT"].map(|name| (name, port_of(default))));
    run(command.envs(variables.iter().copied())).1
}

/// Like [`stderr`], in a terminal. `$D` is the program, and `variable` names another installation.
fn in_terminal(line: &str, default: &str, variable: &str) -> Terminal {
    let (program, port) = (env!("CARGO_BIN_EXE_dronedispatch"), port_of(default));
    Terminal::run(&format!(
        "unset LB_URL LB_URL_FILE WORKFLOW_API_URL KV_URL KVFRONT_URL; \
         export D={program} LB_PORT={port} KVFRONT_PORT={port} {variable}=http://127.0.0.1:0; {line}"
    ))
}

#[test]
fn commands_name_their_target_and_warn_of_what_they_ignore() {
    let (default, other) = (ClosedPort::new(), ClosedPort::new());
    let all = ["LB_URL", "WORKFLOW_API_URL", "KV_URL", "KVFRONT_URL"].map(|name| (name, other.url.as_str()));
    for (line, ignored) in [
        ("ring remove a", "KV_URL"),
        ("ring status", "LB_URL"),
        ("kv get a", "KV_URL"),
        ("backup -", "KVFRONT_URL"),
        ("workflow list", "LB_URL"),
        ("webhooks delete shop", "KV_URL"),
        ("city reset", "KVFRONT_URL"),
        ("fleet stop --all", "KV_URL"),
        ("alerts", "KV_URL"),
        ("key list", "KV_URL"),
        ("audit", "KV_URL"),
        ("receive --port 0", "KV_URL"),
        ("top --interval 0.01", "KV_URL"),
    ] {
        let said = stderr(line, &default.url, &[(ignored, &other.url)]);
        let warning = format!("at {:?}\nwarning: {ignored} is {:?}", default.url, other.url);
        assert!(said.contains(&warning) && !said.contains("[y/N]"), "{line}: {said}");

        let said = stderr(line, &default.url, &all);
        let is_named = said.contains(&format!("at {:?}\n", other.url));
        assert!(is_named && !said.contains("warning"), "{line}: {said}");
    }
    // A flag settles it, even if it repeats a variable.
    let variables = [("KVFRONT_URL", default.url.as_str()), ("KV_URL", &other.url)];
    let said = stderr(&format!("ring status --url={}", default.url), &default.url, &variables);
    assert!(!said.contains("warning"), "{said}");
    let said = stderr("workflow list", &default.url, &[("LB_URL", "http://me:s3cr3t@127.0.0.1:0")]);
    assert!(said.contains("me:***@") && !said.contains("s3cr3t"), "{said}");
}

#[test]
fn commands_with_a_default_url_have_the_same_connection_options() {
    fn check(command: &Command) {
        let has = |flag| command.get_arguments().any(|arg| arg.get_long() == Some(flag));
        if has("url") {
            let shared = ["port-base", "api-key", "tls-ca", "tls-crl", "tls-cert", "tls-key"];
            assert!(shared.into_iter().all(has), "{}", command.get_name());
        }
        command.get_subcommands().for_each(check);
    }
    let has_default = |command: &&Command| !["bench", "slo", "slo-watch"].contains(&command.get_name());
    Cli::command().get_subcommands().filter(has_default).for_each(check);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn destructive_commands_ask_in_a_terminal() {
    let default = ClosedPort::new();
    for (line, reply, code) in [
        ("ring remove a", "n\n", 1),
        ("ring rf 1", "\x03", 130),
        ("kv del --prefix a", "\x04", 1),
        ("kv put a 1", "\x03", 130),
        ("workflow erase ann", "\n", 2),
        ("webhooks rules delete copy", "\n", 1),
        ("city reset", "\n", 1),
        ("fleet stop --all", "\n", 1),
        ("alerts ack --all", "\n", 1),
        ("key revoke ann", "\x03", 1),
    ] {
        let mut terminal = in_terminal(&format!("exec $D {line}"), &default.url, "KV_URL");
        terminal.until_shown("[y/N]");
        terminal.press(reply);
        if reply != "\x03" {
            terminal.until_shown("not confirmed");
        }
        assert_eq!(terminal.end(), Some(code), "{line}: {}", terminal.shown());
    }
    assert_eq!(in_terminal("$D ring status", &default.url, "KV_URL").end(), Some(4));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn only_a_yes_changes_the_default_installation() {
    let (cluster, folder) = (Cluster::start(&[]).await, tempfile::tempdir().unwrap());
    let (url, file) = (&cluster.kvfront, folder.path().join("backup").display().to_string());
    stderr(&format!("backup {file} --prefix first"), url, &[]);
    let restore = format!("cat {file} | $D restore -");
    for (line, reply, code, is_present) in [
        ("$D kv del first", "no\n", 1, true),
        ("$D kv del first", "y\n", 0, false),
        (&restore, "\n", 1, false),
        (&restore, "Yes\n", 0, true),
    ] {
        let mut terminal = in_terminal(line, url, "LB_URL");
        terminal.until_shown("[y/N]");
        terminal.press(reply);
        assert_eq!(terminal.end(), Some(code), "{line}: {}", terminal.shown());
        assert_eq!(cluster.kv().get::<u8>("first").await.unwrap().is_some(), is_present);
    }
    let result: Value = serde_json::from_str(&stderr("kv lock job --json -- true", url, &[])).unwrap();
    assert_eq!(result["url"], *url);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_rejects_a_kvstore_for_locks_elections_and_counters() {
    let cluster = Cluster::start(&[]).await;
    let node = cluster.node("d").await;
    let url = node.trim_start_matches("d=");
    let (kv, ttl) = (Kv::new(url, Options::default()).unwrap(), Duration::from_secs(600));
    let lock = BatchOp::Lock { key: "job".into(), ttl_sec: None, owner: None };
    // The kvfront that this one knew first is gone.
    let gone = ClosedPort::new();
    let failing_over = Kv::new(&format!("{},{url}", gone.url), Options::default()).unwrap();
    for error in [
        kv.lock("job", "ann", ttl).await.err(),
        failing_over.lock("job", "ann", ttl).await.err(),
        failing_over.check_urls(ttl).await.err(),
        kv.batch(vec![lock], false).await.err(),
        kv.leader("job").await.err(),
        kv.watch_leader("job").next().await.err(),
        kv.incr("n", 1, PutOptions::default()).await.err(),
        kv.batch(vec![op::incr("n", 1)], false).await.err(),
    ] {
        let is_rejected = matches!(&error, Some(KvError::Invalid { detail }) if detail.contains("is a kvstore"));
        assert!(is_rejected, "{error:?}");
    }
    assert!(matches!(kv.get::<u8>("n").await, Err(KvError::Unreachable { .. })));
}

#[test]
fn watches_give_up_an_address_that_never_responds() {
    let dead = &ClosedPort::new().url;
    std::thread::scope(|scope| {
        for words in [&["watch"][..], &["locks", "--watch"], &["leader", "boss", "--watch"]] {
            scope.spawn(move || {
                let (_, said, code) = run(program(&["kv", "--url", dead]).args(words));
                let is_explained = said.contains("trying again") && said.contains("error: KV unreachable");
                assert!(code == Some(4) && is_explained, "{words:?}: {said}");
            });
        }
    });
}
