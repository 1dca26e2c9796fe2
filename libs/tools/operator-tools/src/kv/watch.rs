//! `dronedispatch kv watch`: prints changes as they happen. After a broken connection it continues where it stopped.

use std::time::Duration;

use anyhow::Context as _;
use clap::Args as ClapArgs;
use http_client::{Client, Credentials, Options, StatusCode};
use kv_api::{ErrorBody, WatchChange, WatchGap, encode_key};
use kv_client::KvError;
use serde_json::json;
use service::Shutdown;
use service::settings::at_least_one;
use text::event_stream::{Event, Splitter};

use crate::screen;

/// kvfront sends a heartbeat every 10 s. After this long without data, the connection counts as broken.
const SILENCE_MAX: Duration = Duration::from_secs(25);
/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before the next attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Longest event, in bytes. It may contain a key with the largest value that kvfront accepts.
const EVENT_MAX_BYTES: usize = 16 << 20;

/// The settings of `kv watch`.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// Only keys with this prefix
    #[arg(default_value = "")]
    pub prefix: String,
    /// Resume after this event id (shown by --json); by default only new changes are printed
    #[arg(long, value_name = "ID")]
    pub after: Option<String>,
    /// Exit after this many changes
    #[arg(long, value_parser = at_least_one, value_name = "N")]
    pub count: Option<usize>,
}

/// How a stream ended.
enum StreamEnd {
    /// All requested changes were printed, or nobody reads the output any more.
    Done,
    /// It broke off. Another attempt may help.
    Broke(anyhow::Error),
    /// Trying again would not help.
    Refused(anyhow::Error),
}

struct Watcher<'a> {
    args: &'a Args,
    json: bool,
    after: Option<String>,
    left: usize,
}

/// Prints changes until Ctrl-C, or until `count` was reached.
pub(super) async fn main(
    urls: &str,
    credentials: &Credentials,
    args: &Args,
    json: bool,
    shutdown: Shutdown,
) -> anyhow::Result<u8> {
    let options = Options { is_streaming: true, ..Options::new(CONNECT_TIMEOUT, SILENCE_MAX).with_redirects() };
    let client = kv_client::kvfront_client(urls.split(','), credentials, options);
    let left = args.count.unwrap_or(usize::MAX);
    let mut watcher = Watcher { args, json, after: args.after.clone(), left };
    // Any kvfront can continue where another one stopped.
    for base in urls.split(',').map(|url| url.trim().trim_end_matches('/')).cycle() {
        let ended = tokio::select! {
            ended = watcher.stream(&client, base) => ended,
            () = shutdown.stopped() => return Ok(0),
        };
        match ended {
            StreamEnd::Done => return Ok(0),
            StreamEnd::Refused(error) => return Err(error),
            StreamEnd::Broke(error) => screen::complain(&format!("kv watch: {base}: {error:#}; trying again")),
        }
        if !shutdown.sleep(RETRY_PAUSE).await {
            break;
        }
    }
    Ok(0)
}

impl Watcher<'_> {
    /// Reads one stream until it ends.
    async fn stream(&mut self, client: &Client, base: &str) -> StreamEnd {
        let mut url = format!("{base}/watch?prefix={}", encode_key(&self.args.prefix));
        if let Some(after) = &self.after {
            url.push_str("&after=");
            url.push_str(&encode_key(after));
        }
        let mut answer = match client.get(url).send().await {
            Ok(answer) => answer,
            Err(error) => return StreamEnd::Broke(error.into()),
        };
        let status = answer.status();
        if status != StatusCode::OK {
            let body = answer.bytes().await.unwrap_or_default();
            let parsed = serde_json::from_slice::<ErrorBody>(&body);
            let text = parsed.map_or_else(|_| String::from_utf8_lossy(&body).into_owned(), |body| body.detail);
            return if status.is_client_error() && status != StatusCode::TOO_MANY_REQUESTS {
                let (status, detail) = (status.as_u16(), format!("GET {base}/watch: {text}"));
                StreamEnd::Refused(KvError::Rejected { status, detail }.into())
            } else {
                StreamEnd::Broke(anyhow::anyhow!("GET /watch was answered with {status}: {text}"))
            };
        }
        let mut events = Splitter::new(EVENT_MAX_BYTES);
        loop {
            match answer.chunk().await {
                Ok(Some(piece)) => {
                    if let Err(error) = events.push(&piece) {
                        return StreamEnd::Refused(error.into());
                    }
                    while let Some(event) = events.take() {
                        match self.print(Event::parse(&event)) {
                            Ok(()) if self.left == 0 => return StreamEnd::Done,
                            Ok(()) => {}
                            Err(error) if error.is::<std::io::Error>() => return StreamEnd::Done,
                            Err(error) => return StreamEnd::Refused(error),
                        }
                    }
                }
                Ok(None) => return StreamEnd::Broke(anyhow::anyhow!("the stream has ended")),
                Err(error) => return StreamEnd::Broke(error.into()),
            }
        }
    }

    fn print(&mut self, event: Event<'_>) -> anyhow::Result<()> {
        let Some(kind) = event.kind else { return Ok(()) };
        let (id, data) = (event.id.unwrap_or_default(), event.data.unwrap_or_default());
        self.after = Some(id.to_owned());
        let read = || format!("the event {kind:?} cannot be read");
        let line = match kind {
            "change" => {
                let change: WatchChange = serde_json::from_str(data).with_context(read)?;
                self.left = self.left.saturating_sub(1);
                if self.json { as_json(id, kind, data)? } else { as_text(&change) }
            }
            "gap" if self.json => as_json(id, kind, data)?,
            "gap" => {
                let gap: WatchGap = serde_json::from_str(data).with_context(read)?;
                format!("gap\t{}", gap.reason)
            }
            _ => return Ok(()),
        };
        Ok(screen::print(&format!("{line}\n"))?)
    }
}

fn as_json(id: &str, kind: &str, data: &str) -> anyhow::Result<String> {
    // The value is printed unchanged, with every digit. The event's data are one line of JSON.
    let (id, kind) = (json!(id), json!(kind));
    anyhow::ensure!(data.starts_with('{'), "the event {kind} carries no object");
    Ok(format!("{{\"id\":{id},\"event\":{kind},\"data\":{data}}}"))
}

fn as_text(change: &WatchChange) -> String {
    let (key, version) = (screen::name(&change.key), &change.version.0);
    if change.deleted {
        format!("deleted\t{key}\t{version}")
    } else {
        format!("changed\t{key}\t{version}\t{}", change.value.get())
    }
}
