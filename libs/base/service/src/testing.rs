//! Programs under test, which can be killed and started again.

#![expect(clippy::expect_used, clippy::print_stdout, reason = "a panic here is a test's report")]

use std::process::Stdio;
use std::time::Duration;

use test_support::eventually;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// Timeout of a request to `/ready`.
const DEADLINE: Duration = Duration::from_secs(60);

/// A service that runs as a program of its own. It is killed with the test.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// Where it listens.
    pub url: String,
}

impl Process {
    /// Starts a service and waits until it is ready. Its output is printed.
    ///
    /// # Panics
    /// If it does not start.
    pub async fn start(mut command: Command) -> Self {
        command.stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("the program starts");
        let said = child.stderr.take().expect("it was asked for");
        let mut lines = BufReader::new(said).lines();
        let line = lines.next_line().await.expect("it says something");
        let line = line.expect("it says where it listens");
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                println!("{line}");
            }
        });
        let url = line.split_whitespace().last().unwrap_or_default().to_owned();
        let ready = format!("{url}/ready");
        let client = http_client::Client::new(
            &http_client::Credentials::default(),
            http_client::Options::new(DEADLINE, DEADLINE),
        );
        eventually(&line, async || {
            let answer = client.get(&ready).send().await.ok()?;
            answer.status().is_success().then_some(())
        })
        .await;
        Self { child, url }
    }

    /// Kills the process without a graceful stop.
    ///
    /// # Panics
    /// If it has ended already.
    pub async fn kill(mut self) {
        self.child.kill().await.expect("it was running");
    }
}
