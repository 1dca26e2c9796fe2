//! A member's pages `/metrics` and `/health`. They need no user, and report what its status omits or shows only to the role `root`.

use std::time::{Duration, Instant, SystemTime};

use http_client::{Client, Credentials, Options};

use crate::Security;

const TIMEOUT: Duration = Duration::from_secs(2);
/// A slower response is too imprecise as a reading of the member's clock.
const CLOCK_DELAY_MAX: Duration = Duration::from_secs(1);

/// The values that are read from a member's `/metrics`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Metrics {
    pub(crate) quota_bytes: Option<u64>,
    pub(crate) db_bytes: Option<u64>,
    pub(crate) is_leader: bool,
    pub(crate) version: String,
    /// A reading of its clock, to the second, and when it was taken.
    pub(crate) clock: Option<(SystemTime, Instant)>,
}

pub(crate) async fn metrics(url: &str, security: &Security) -> Option<Metrics> {
    let client = client(security);
    let requested_at = Instant::now();
    let response = client.get(format!("{url}/metrics")).send().await.ok()?;
    let date = response.headers().get(http::header::DATE);
    let time = date
        .filter(|_| requested_at.elapsed() < CLOCK_DELAY_MAX)
        .and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
    let text = String::from_utf8(response.bytes().await.ok()?).ok()?;
    let after = |start: &str| text.lines().find_map(|line| line.strip_prefix(start));
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a positive whole number, which Prometheus writes as a float"
    )]
    let positive = |name: &str| {
        let number = after(name)?.trim().parse::<f64>().ok();
        number.filter(|number| *number > 0.0).map(|number| number as u64)
    };
    let version = after("etcd_server_version{server_version=\"").and_then(|rest| rest.split('"').next());
    Some(Metrics {
        quota_bytes: positive("etcd_server_quota_backend_bytes "),
        db_bytes: positive("etcd_mvcc_db_total_size_in_bytes "),
        is_leader: positive("etcd_server_is_leader ").is_some(),
        version: version.unwrap_or_default().to_owned(),
        clock: time.map(|time| (time, requested_at)),
    })
}

/// The alarm that `/health` names as its reason, as in `"reason":"ALARM NOSPACE"`. etcd 3.4 names none.
pub(crate) async fn alarms(url: &str, security: &Security) -> Option<Vec<String>> {
    let response = client(security).get(format!("{url}/health")).send().await.ok()?;
    let text = String::from_utf8(response.bytes().await.ok()?).ok()?;
    let alarm = text.split_once("\"ALARM ").and_then(|(_, rest)| rest.split('"').next());
    Some(alarm.into_iter().map(str::to_owned).collect())
}

fn client(security: &Security) -> Client {
    let credentials = Credentials { authorization: None, tls: security.tls.clone().unwrap_or_default() };
    let options = Options { is_foreign: true, ..Options::new(TIMEOUT, TIMEOUT) };
    Client::new(&credentials, options)
}
