//! Each term of a message holds on each path by which it can leave, whichever route has accepted it.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};
use test_support::until;

use super::options::patch;
use super::receiver::Receiver;
use super::recipients::{BULK, FILES, SUBMIT, id_of, live, report, with};
use super::reporting::SUBSCRIBE;
use super::service::Distributor;

const DELIVER: &str = "/reporting/deliver";
/// The operations that accept a message with terms.
const ENTRIES: [(&str, &str); 4] =
    [("submitDistribution", SUBMIT), ("submitBatch", BULK), ("submitReportFile", FILES), ("deliverReport", DELIVER)];
/// The ways out, with their operations. gRPC and WebSockets read through `stream`.
const EXITS: [(Option<&str>, Exit); 7] = [
    (None, Exit::FirstAttempt),
    (None, Exit::Retry),
    (Some("resendMessage"), Exit::Resend),
    (Some("replayDistribution"), Exit::ReplayDistribution),
    (Some("replayDestination"), Exit::ReplayDestination),
    (Some("stream"), Exit::Stream),
    (Some("downloadReportFile"), Exit::Download),
];
/// These show their owner what is stored. Terms do not limit that, but an erasure does: see `erasure.rs`.
const RECORDS: &str = "getMessage listMessages getStatus listAttempts exportPerson takeSnapshot";
/// These send only messages without terms, by the same attempts.
const WITHOUT_TERMS: &str = "testDestination publishWorkflowProgress";
/// These neither send nor show a payload.
const WITHOUT_CONTENT: &str = "listDataTypes registerDataType deleteDataType getDataType changeDataType listDestinations
    registerDestination deleteDestination getDestination patchDestination changeDestination rotateSecret listAudit getBackupStatus
    holdResults beginRestore finishRestore restoreRows getBatchStatus getCallbackSecret rotateCallbackSecret erasePerson
    listDistributions listRules addRule changeRule deleteRule getRule patchRule getStats listWithoutCreator cancelDistribution
    listEventTypes getEventType cancelMessage getReportDelivery subscribe deleteSubscription getSubscription patchSubscription
    listAllSubscriptions listSubscriptions listTenants resetTenant getTenant changeTenant getHealth getDetails getLiveness
    getReadiness getMetrics getOpenapi getReady getDetailsThroughLb getLivenessThroughLb getReadinessThroughLb getMetricsThroughLb
    getOpenapiThroughLb";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exit {
    FirstAttempt,
    Retry,
    Resend,
    ReplayDistribution,
    ReplayDestination,
    Stream,
    Download,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Term {
    None,
    Expiry,
    Encryption,
    /// Only another channel of the subscription is addressed.
    Recipients,
    Masks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Seen {
    Whole,
    Masked,
    /// With the message's id and its `download_url`.
    Notice,
    Nothing,
    /// 409, and no status has changed.
    Rejected,
}

fn expected(term: Term, entry: &str, exit: Exit) -> Seen {
    let is_request = !matches!(exit, Exit::FirstAttempt | Exit::Retry | Exit::Stream);
    let withheld = if is_request { Seen::Rejected } else { Seen::Nothing };
    match (term, exit) {
        (Term::Expiry, _) => withheld,
        (Term::Encryption, Exit::Stream) => Seen::Notice,
        (Term::Encryption, Exit::Download) => Seen::Whole,
        (_, Exit::Download) if entry == FILES => Seen::Whole,
        (_, Exit::Download) | (Term::Recipients, _) => Seen::Nothing,
        (Term::None, _) | (Term::Masks, Exit::Stream) => Seen::Whole,
        (Term::Masks, _) if entry != FILES => Seen::Masked,
        (Term::Masks | Term::Encryption, _) => withheld,
    }
}

/// All operations of the OpenAPI document, with their method and path.
pub(crate) fn operations() -> Vec<(String, String, Value)> {
    let document: Value = serde_json::from_str(include_str!("../../../docs/distributor-openapi.json")).unwrap();
    let paths = document["paths"].as_object().unwrap().iter();
    let operations = paths.flat_map(|(path, methods)| {
        let methods = methods.as_object().unwrap().iter();
        methods.map(|(method, operation)| (method.clone(), path.clone(), operation.clone()))
    });
    operations.collect()
}

#[test]
fn every_route_has_a_row() {
    let others = [RECORDS, WITHOUT_TERMS, WITHOUT_CONTENT].into_iter().flat_map(str::split_whitespace);
    let crossed = ENTRIES.iter().map(|entry| entry.0).chain(EXITS.iter().filter_map(|exit| exit.0));
    let (rows, operations) = (BTreeSet::from_iter(crossed.chain(others)), operations());
    let routes =
        BTreeSet::from_iter(operations.iter().map(|(.., operation)| operation["operationId"].as_str().unwrap()));
    assert_eq!(Vec::from_iter(routes.symmetric_difference(&rows).copied()), [""; 0]);
    let methods = include_str!("../../../docs/reporting.proto").lines();
    let methods = methods.filter_map(|line| line.trim().strip_prefix("rpc ")?.split('(').next());
    assert_eq!(Vec::from_iter(methods), ["StreamReports", "ManageSubscription", "GetDeliveryStatus"]);
}

fn body(entry: &str, fields: &Value) -> Value {
    match entry {
        DELIVER => with(json!({ "report_type": "PERFORMANCE_REPORT" }), fields),
        FILES => with(report(entry, fields), &json!({ "title": "secret" })),
        _ => report(entry, &with(json!({ "payload": { "title": "secret" } }), fields)),
    }
}

/// A message with a destination and a subscription of its own, just before it takes an exit.
struct Cell {
    entry: &'static str,
    exit: Exit,
    name: String,
    destination: String,
    id: String,
}

impl Cell {
    async fn prepare(distributor: &Distributor, term: Term, entry: &'static str, exit: Exit) -> Self {
        let name = format!("{exit:?}{}", entry.replace('/', "-"));
        let unavailable = Receiver::start().await;
        unavailable.answer_with(&[503; 100]);
        let registered = distributor.register(&name, &unavailable.url(), &[]).await;
        let destination = format!("/destinations/{}", registered.destination_id);
        let addresses = json!({ "API_WEBHOOK": name, "MOBILE_PUSH": "other", "DASHBOARD_NOTIFICATION": "" });
        distributor.post_ok(SUBSCRIBE, live(&name, &addresses)).await;
        let status = match exit {
            Exit::FirstAttempt => "maintenance",
            Exit::Retry => "active",
            _ => "inactive",
        };
        patch(distributor, &destination, json!({ "status": status })).await;
        let terms = match term {
            Term::Expiry => {
                json!({ "expires_at": (jiff::Timestamp::now() + std::time::Duration::from_hours(1)).to_string() })
            }
            Term::Encryption => json!({ "encryption_required": true }),
            Term::Recipients => json!({ "routing": { "delivery_channels": ["MOBILE_PUSH"] } }),
            Term::None | Term::Masks => json!({}),
        };
        let fields = with(terms, &json!({ "subscription_id": format!("of-{name}") }));
        let id = id_of(&distributor.post_ok(entry, body(entry, &fields)).await).to_owned();
        let cell = Self { entry, exit, name, destination, id };
        cell.wait_until(distributor, |message| !message["error_message"].is_null()).await;
        cell
    }

    async fn messages(&self, distributor: &Distributor) -> Vec<Value> {
        let status = distributor.get(&format!("/distribution/{}/status", self.id)).await;
        status["destinations"].as_array().unwrap().clone()
    }

    async fn wait_until(&self, distributor: &Distributor, holds: impl Fn(&Value) -> bool) {
        until(&self.name, async || self.messages(distributor).await.iter().all(&holds)).await;
    }

    async fn leave(&self, distributor: &Distributor, term: Term) -> Seen {
        let receiver = Receiver::start().await;
        let masks = (term == Term::Masks).then_some(["data.title", "data.period"]);
        let change = json!({ "status": "active", "configuration": { "endpoint": receiver.url() },
            "transform_config": { "masked_fields": masks } });
        patch(distributor, &self.destination, change).await;
        let before = self.messages(distributor).await;
        let request = match self.exit {
            Exit::Stream => return self.form_of(&self.read_stream(distributor).await),
            Exit::Download => {
                return match distributor.download(&self.id).await.0 {
                    200 => Seen::Whole,
                    409 => Seen::Rejected,
                    _ => Seen::Nothing,
                };
            }
            Exit::FirstAttempt | Exit::Retry => None,
            Exit::Resend => {
                Some((format!("/messages/{}/resend", before[0]["webhook_id"].as_str().unwrap()), Value::Null))
            }
            Exit::ReplayDistribution => Some((format!("/distribution/{}/replay", self.id), Value::Null)),
            Exit::ReplayDestination => Some((format!("{}/replay", self.destination), json!({ "from": "2020-01-01" }))),
        };
        // The other channel's destination is inactive, which is no rejection by a term.
        if let Some((path, body)) = request
            && distributor.call(Method::POST, &path, body).await.0 == 409
            && term != Term::Recipients
        {
            assert_eq!(self.messages(distributor).await, before);
            return Seen::Rejected;
        }
        self.wait_until(distributor, |message| !message["completed_at"].is_null()).await;
        self.form_of(&String::from_iter(receiver.received().into_iter().map(|request| request.text)))
    }

    /// What the subscription's stream has before a last message.
    async fn read_stream(&self, distributor: &Distributor) -> String {
        let subscription = format!("of-{}", self.name);
        let last = json!({ "data_type": "last", "payload": 1, "subscription_id": subscription });
        distributor.post_ok(SUBMIT, last).await;
        let path = format!("/reporting/stream?subscription_id={subscription}");
        let (mut stream, mut text) = (distributor.stream(&path, Some("0")).await, String::new());
        while !text.contains(r#""data_type":"last""#) {
            text += str::from_utf8(&stream.chunk().await.unwrap().unwrap()).unwrap();
        }
        text
    }

    fn form_of(&self, text: &str) -> Seen {
        let notice = format!(
            r#"{{"download_url":"/api/v1/reporting/files/{0}","encryption_required":true,"report_id":"{0}"}}"#,
            self.id
        );
        if text.contains(if self.entry == DELIVER { r#""from""# } else { "secret" }) {
            Seen::Whole
        } else if text.contains(&notice) {
            Seen::Notice
        } else if text.contains("PERFORMANCE_REPORT") {
            Seen::Masked
        } else {
            Seen::Nothing
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn each_term_holds_on_each_path() {
    for term in [Term::None, Term::Expiry, Term::Encryption, Term::Recipients, Term::Masks] {
        let distributor = Distributor::start().await;
        let other = distributor.register("other", &Receiver::start().await.url(), &[]).await;
        let other = format!("/destinations/{}", other.destination_id);
        patch(&distributor, &other, json!({ "status": "inactive" })).await;
        let mut cells = Vec::new();
        for (_, entry) in ENTRIES {
            for (_, exit) in EXITS {
                cells.push(Cell::prepare(&distributor, term, entry, exit).await);
            }
        }
        if term == Term::Expiry {
            distributor.set_clock_ahead(2).await;
        }
        for cell in cells {
            let seen = cell.leave(&distributor, term).await;
            assert_eq!(seen, expected(term, cell.entry, cell.exit), "{term:?} {}", cell.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_entry_rejects_a_stray_expiry_and_counts_a_dashboard_as_a_receiver() {
    let distributor = Distributor::start().await;
    distributor.post_ok(SUBSCRIBE, live("ops", &json!({ "DASHBOARD_NOTIFICATION": "" }))).await;
    let (time, to) = ("2999-01-01T00:00:00Z", json!({ "subscription_id": "of-ops" }));
    for (_, entry) in ENTRIES {
        for (mistake, field) in [
            (json!({ "expire_at": time }), "expire_at"),
            (json!({ "expiresAt": time }), "expiresAt"),
            (json!({ "options": { "expires_at": time } }), "options.expires_at"),
            (json!({ "terms": [{ "expires_at": time }] }), "terms[0].expires_at"),
        ] {
            let (status, error) = distributor.call(Method::POST, entry, body(entry, &with(mistake, &to))).await;
            assert!(status == 400 && error["message"].as_str().unwrap().contains(field), "{entry}: {error}");
        }
        let named = json!({ "distribution_id": entry });
        let bodies = if entry == DELIVER { vec![&to] } else { vec![&to, &named, &named] };
        for fields in bodies {
            let accepted = distributor.post_ok(entry, body(entry, fields)).await;
            assert_eq!(accepted["warnings"], Value::Null, "{entry}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_customer_downloads_only_what_its_stream_withholds() {
    let mut distributor = Distributor::start_closed(&[]).await;
    let dashboard = json!({ "DASHBOARD_NOTIFICATION": "" });
    distributor.act_as(access::CUSTOMER);
    distributor.post_ok(SUBSCRIBE, live("shop", &dashboard)).await;
    distributor.act_as(access::ADMIN);
    distributor.post_ok(SUBSCRIBE, live("ops", &dashboard)).await;
    let mut ids = Vec::new();
    for to in ["of-shop", "of-ops"] {
        let fields = json!({ "subscription_id": to, "encryption_required": true });
        ids.push(id_of(&distributor.post_ok(SUBMIT, body(SUBMIT, &fields)).await).to_owned());
    }
    distributor.act_as(access::CUSTOMER);
    let own = distributor.download(&ids[0]).await;
    assert_eq!((own.0, &own.1[..]), (200, &br#"{"title":"secret"}"#[..]));
    assert_eq!(distributor.download(&ids[1]).await.0, 404);
    distributor.act_in(access::ADMIN, "acme");
    assert_eq!(distributor.download(&ids[0]).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "needs TEST_CLOCK_OFFSET_FILE")]
async fn a_replay_gets_past_more_expired_messages_than_its_limit() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let path = format!("/destinations/{}", distributor.register("shop", &shop.url(), &[]).await.destination_id);
    patch(&distributor, &path, json!({ "status": "inactive" })).await;
    let expires_at = (jiff::Timestamp::now() + std::time::Duration::from_hours(1)).to_string();
    let item =
        json!({ "data_type": "t", "payload": 1, "destinations": [{ "name": "shop" }], "expires_at": expires_at });
    distributor.post_ok(BULK, json!({ "distributions": vec![item; 1_000] })).await;
    distributor.messages("status=failed", 1_000).await;
    let last = distributor.submit("shop", json!(2), json!({})).await;
    distributor.status(&last, "failed").await;
    distributor.set_clock_ahead(2).await;
    patch(&distributor, &path, json!({ "status": "active" })).await;
    let replay = distributor.post_ok(&format!("{path}/replay"), json!({ "from": "2020-01-01" })).await;
    assert!(replay["replayed"] == 1 && replay["warnings"][0] == "1000 deliveries were not replayed", "{replay}");
    assert_eq!(shop.wait_for(1).await[0].body["data"], 2);
}
