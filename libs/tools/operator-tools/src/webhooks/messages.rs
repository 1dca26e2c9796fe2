//! Lists, opens and cancels messages, and sends them: a test, one again, or all that failed.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use clap::Subcommand;
use clap::builder::PossibleValuesParser;
use distributor_api::destination::{AcceptedTest, ReplayPeriod};
use distributor_api::distribution::{DeliveryStatus, Replayed};
use distributor_api::message::{Message, MessageList, StatusFilter};
use distributor_api::waiting::WaitingReason;
use distributor_api::{DestinationId, LIMIT_MAX};
use expr::Json;
use http_client::Method;
use kv_api::encode_key;
use service::clock::{Clock, Timestamp};
use service::visible::{visible, visible_in_line};

use super::destinations::path_of;
use super::lists::{destination_id, is_not_found};
use crate::connection::Effect;
use crate::gateway::Gateway;
use crate::output::{Column, Output, details, inline, table};
use crate::paths::{name, with_query};
use crate::screen;

/// How often `test` looks at its message. This is well below a tenant's rate limit.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Most messages that one request replays.
const REPLAYED_MAX: u64 = 1_000;

const COLUMNS: [Column; 9] = [
    ("webhook_id", "/webhook_id"),
    ("created_at", "/created_at"),
    ("destination", "/destination"),
    ("type", "/type"),
    ("reference", "/reference"),
    ("status", "/status"),
    ("attempts", "/attempts"),
    ("waiting", "/waiting/reason"),
    ("error", "/error"),
];

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Send a test message to a destination, and show the result of its first attempt
    Test {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
        /// How long to wait for that attempt, seconds; 0 only sends the message
        #[arg(long, default_value = "70", value_parser = crate::seconds::whole_sec::<0, { u32::MAX as u64 }>, value_name = "SEC")]
        wait: u64,
    },
    /// Retry the failed messages of a destination
    Replay {
        /// Its name or id
        #[arg(value_name = "NAME")]
        destination: String,
        /// Those that failed since: a day, an RFC 3339 time, or a time ago such as 2h or 7d
        #[arg(long, default_value = "24h", value_parser = time, value_name = "TIME")]
        from: String,
        /// Those that failed before this time, or until the end of this day
        #[arg(long, value_parser = time, value_name = "TIME")]
        to: Option<String>,
    },
    /// List messages, newest first
    Messages(Filter),
    /// Show a message with its payload, its attempts, and why it is waiting
    Message {
        /// Its webhook-id
        #[arg(value_parser = name)]
        id: String,
    },
    /// Resend finished messages with the same webhook-id
    Resend {
        /// Their webhook-ids
        #[arg(required = true, value_parser = name, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Cancel waiting messages; other receivers still get theirs
    Cancel {
        /// Their webhook-ids
        #[arg(required = true, value_parser = name, value_name = "ID")]
        ids: Vec<String>,
    },
}

#[derive(Debug, clap::Args)]
pub(super) struct Filter {
    /// Only those to the destination with this name or id
    #[arg(value_name = "NAME")]
    destination: Option<String>,

    /// Only those with this status; waiting stands for all that have not ended
    #[arg(long, value_parser = PossibleValuesParser::new(StatusFilter::ALL.iter().map(|status| status.name())), value_name = "STATUS")]
    status: Option<String>,

    /// Only those about the order with this reference
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,

    /// Only those of this type, such as delivery_completed
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,

    /// Only those since: a day, an RFC 3339 time, or a time ago such as 2h or 7d
    #[arg(long, value_parser = time, value_name = "TIME")]
    from: Option<String>,

    /// Only those before this time, or until the end of this day
    #[arg(long, value_parser = time, value_name = "TIME")]
    to: Option<String>,

    /// Maximum number of messages, up to 1000
    #[arg(long, default_value = "20", value_parser = clap::value_parser!(u16).range(1..=LIMIT_MAX), value_name = "N")]
    limit: u16,

    /// Cursor from the previous page
    #[arg(long, value_name = "NEXT")]
    before: Option<String>,
}

impl Action {
    pub(super) fn effect(&self) -> Effect {
        match self {
            Self::Test { .. } | Self::Messages(_) | Self::Message { .. } => Effect::Harmless,
            Self::Replay { .. } | Self::Resend { .. } | Self::Cancel { .. } => Effect::Destructive,
        }
    }

    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        match self {
            Self::Test { destination, wait } => test(api, output, destination, Duration::from_secs(*wait)).await,
            Self::Replay { destination, from, to } => {
                let (from, to) = (from.clone(), to.clone());
                replay(api, output, destination, &ReplayPeriod { from, to }).await
            }
            Self::Messages(filter) => list(api, output, filter).await,
            Self::Message { id } => show(output, &api.get(&format!("/messages/{}", encode_key(id))).await?),
            Self::Resend { ids } => {
                change_each(api, output, ids, "resend", |to| format!("is sent to {to} again")).await
            }
            Self::Cancel { ids } => change_each(api, output, ids, "cancel", |to| format!("to {to} is cancelled")).await,
        }
    }
}

/// Applies `action` to messages until one fails. `done` words the result, given the destination.
async fn change_each(
    api: &Gateway,
    output: Output,
    ids: &[String],
    action: &str,
    done: fn(&str) -> String,
) -> anyhow::Result<()> {
    for id in ids {
        let path = format!("/messages/{}/{action}", encode_key(id));
        let changed = api.request(Method::POST, &path).send::<Json>().await;
        let changed = changed.with_context(|| visible_in_line(id).into_owned())?;
        let (id, to) = (inline(&changed["webhook_id"]), inline(&changed["destination"]));
        output.print(&changed, &format!("{id} {}", done(&to)))?;
    }
    Ok(())
}

async fn list(api: &Gateway, output: Output, filter: &Filter) -> anyhow::Result<()> {
    let destination = match &filter.destination {
        Some(given) => Some(present_or_former(api, given).await?),
        None => None,
    };
    let limit = filter.limit.to_string();
    let parameters = [
        ("destination_id", destination.as_deref()),
        ("status", filter.status.as_deref()),
        ("reference", filter.reference.as_deref()),
        ("type", filter.kind.as_deref()),
        ("from_date", filter.from.as_deref()),
        ("to_date", filter.to.as_deref()),
        ("limit", Some(&limit)),
        ("before", filter.before.as_deref()),
    ];
    let page: Json = api.get(&with_query("/messages", &parameters)).await?;
    let MessageList { next, .. } = page.deserialize_into()?;
    let rows = page["messages"].as_array().map_or(&[][..], Vec::as_slice);
    output.print(&page, &table("messages", rows, &COLUMNS))?;
    if let Some(next) = next.filter(|_| !output.is_json) {
        screen::complain(&format!("there are more; add --before {}", visible_in_line(&next)));
    }
    Ok(())
}

/// The id of a destination. The messages of a deleted one are still found by its id.
async fn present_or_former(api: &Gateway, given: &str) -> anyhow::Result<DestinationId> {
    let is_id = given.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    match destination_id(api, given, None).await {
        Err(error) if is_id && is_not_found(&error) => Ok(DestinationId::new(given)),
        found => found,
    }
}

fn show(output: Output, message: &Json) -> anyhow::Result<()> {
    let first = ["webhook_id", "destination", "type", "reference", "status", "waiting", "error"];
    let mut text = details(message, &first, &["payload", "attempt_log"]);
    text += &format!("\npayload\n{}\n", visible(&format!("{:#}", message["payload"])));
    for attempt in message["attempt_log"].as_array().into_iter().flatten() {
        let first = ["started_at", "status", "response_status", "response_time_ms"];
        text += &format!("\nattempt {}\n", attempt["attempt_number"]);
        text += &details(attempt, &first, &["attempt_number"]);
    }
    output.print(message, &text)
}

async fn replay(api: &Gateway, output: Output, destination: &str, period: &ReplayPeriod) -> anyhow::Result<()> {
    let path = format!("{}/replay", path_of(api, destination).await?);
    let response: Json = api.send(Method::POST, &path, period).await?;
    let Replayed { replayed } = response.deserialize_into()?;
    let text = format!("replayed {replayed} of the messages that failed since {}", period.from);
    output.print(&response, &text)?;
    match replayed {
        0 => screen::complain("--from reaches further back; messages that still wait are retried automatically"),
        REPLAYED_MAX.. => screen::complain("there may be more; run it again"),
        _ => {}
    }
    Ok(())
}

async fn test(api: &Gateway, output: Output, destination: &str, wait: Duration) -> anyhow::Result<()> {
    let path = format!("{}/test", path_of(api, destination).await?);
    let accepted: AcceptedTest = api.request(Method::POST, &path).send().await?;
    let status: Json = api.get(&format!("/distribution/{}/status", accepted.distribution_id)).await?;
    let id = status["destinations"][0]["webhook_id"].as_str();
    let id = id.context("the test has created no message")?;
    let (path, deadline, mut is_explained) = (format!("/messages/{id}"), Instant::now() + wait, false);
    loop {
        let response: Json = api.get(&path).await?;
        let message: Message = response.deserialize_into()?;
        let reason = message.waiting.as_ref().map(|waiting| waiting.reason);
        let needs_operator = matches!(reason, Some(WaitingReason::Maintenance | WaitingReason::TenantSuspended));
        let has_result = message.status.has_ended() || !response["attempt_log"][0].is_null();
        if has_result || needs_operator || Instant::now() >= deadline {
            show(output, &response)?;
            if message.status == DeliveryStatus::Success || wait.is_zero() {
                return Ok(());
            }
            let why = message.error.or(message.waiting.map(|waiting| waiting.detail));
            let why = why.unwrap_or_else(|| message.status.to_string());
            bail!("the test message has not arrived: {}", visible_in_line(&why));
        }
        if !is_explained && !matches!(reason, Some(WaitingReason::Queued | WaitingReason::Sending)) {
            screen::complain(&format!("waiting: {}", inline(&response["waiting"]["detail"])));
            is_explained = true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Value parser: a time as the API takes it. A length of time counts back from now.
fn time(text: &str) -> Result<String, &'static str> {
    const EXPECTED: &str = "a day such as 2026-12-01, an RFC 3339 time, or a time ago such as 2h is expected";
    match text::duration::duration_ms(text).ok() {
        // A bare number could be a year, a day without hyphens, or Unix seconds.
        Some(_) if !text.ends_with(char::is_alphabetic) => Err(EXPECTED),
        Some(ms) => {
            let now = Clock::system().timestamp();
            let ago = Duration::try_from_secs_f64(ms / 1e3).map_err(|_| EXPECTED)?;
            Ok((now - ago.min(now.since(Timestamp::EPOCH))).to_string())
        }
        None if text.starts_with(|first: char| first.is_ascii_digit()) => Ok(text.to_owned()),
        None => Err(EXPECTED),
    }
}

#[cfg(test)]
mod tests {
    use super::time;

    #[test]
    fn times_are_absolute_or_count_back() {
        for absolute in ["2026-12-01", "2026-12-01+01:00", "2026-12-01T09:30:00Z"] {
            assert_eq!(time(absolute).unwrap(), absolute);
        }
        assert!(time("7d").unwrap() < time("2h").unwrap());
        assert!(time("99999999d").unwrap().starts_with("1970-01-01"));
        assert!(["2026", "-1h", "yesterday", ""].iter().all(|text| time(text).is_err()));
    }
}
