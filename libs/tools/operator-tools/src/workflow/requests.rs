//! Paths and retries of requests to the workflow service, and the commands that send them.

use std::time::{Duration, Instant};

use expr::Json;
use kv_api::encode_key;
use service::settings::is_set;

use crate::connection::Lookup;
use crate::gateway::{Gateway, status_of};
use crate::shell::quoted;

/// How long a service may be unavailable, and the pause between two attempts.
const OUTAGE_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Where a command without flags finds lb.
const USUAL_URL: &str = "http://127.0.0.1:8080";

/// Whether the service has rejected the request, so that a retry would not help.
pub(super) fn is_rejected(error: &anyhow::Error) -> bool {
    status_of(error).is_some_and(|status| status.is_client_error())
}

/// A subcommand for this installation, as a line that can be pasted into a shell.
pub(super) fn command(api: &Gateway, words: &[&str]) -> String {
    let (mut line, url) = (vec!["dronedispatch", "workflow"], api.shown_url());
    if url != USUAL_URL || is_set(Lookup::WORKFLOW.variable()) {
        line.extend(["--url", url]);
    }
    for word in words {
        if word.starts_with('-') && !line.contains(&"--") {
            line.push("--");
        }
        line.push(word);
    }
    // Authors choose the options of an approval, and the person who pastes the command must not run their text.
    line.into_iter().map(quoted).collect::<Vec<_>>().join(" ")
}

/// Repeats a request while the service is unavailable, as during an upgrade. Repeating it must be harmless.
pub(super) async fn with_retries<T>(request: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let since = Instant::now();
    loop {
        match request().await {
            Err(error) if !is_rejected(&error) && since.elapsed() < OUTAGE_MAX => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            response => return response,
        }
    }
}

pub(super) fn run_path(id: &str) -> String {
    format!("/workflows/{}", encode_key(id))
}

pub(super) fn step_path(id: &str, step: &str) -> String {
    format!("{}/steps/{}", run_path(id), encode_key(step))
}

/// The elements of a list in a response. A list that is left out is empty.
pub(super) fn elements(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_can_be_pasted() {
        let command = |url, option| {
            command(&Gateway::new(url, &http_client::Credentials::default()).unwrap(), &["decide", "1", "ask", option])
        };
        assert_eq!(command(USUAL_URL, "yes"), "dronedispatch workflow decide 1 ask yes");
        assert_eq!(command(USUAL_URL, "-1"), "dronedispatch workflow decide 1 ask -- -1");
        assert_eq!(
            command("http://lb:81/", "it's $HOME\n"),
            r"dronedispatch workflow --url http://lb:81 decide 1 ask 'it'\''s $HOME\n'"
        );
    }
}
