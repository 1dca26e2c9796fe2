//! What the tests of reports share: a distributor with a mail server, past orders, and a reader of mails.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use reqwest::Method;
use serde_json::{Value, json};
use uuid::{NoContext, Timestamp, Uuid};

use super::mail_server::{MailServer, Security};
use super::service::Distributor;

pub(crate) const SUBSCRIBE: &str = "/reporting/subscribe";

pub(crate) async fn with_mail() -> (Distributor, Arc<MailServer>) {
    let server = MailServer::start(Security::Plain).await;
    let smtp_url = format!("--smtp-url=smtp://{}", server.address);
    (Distributor::start_with(&["--allow-nets=127.0.0.0/8", &smtp_url]).await, server)
}

/// A subscription on demand in Rome. `addresses` maps each channel to its address.
pub(crate) fn subscription(name: &str, addresses: &Value, formats: &[&str]) -> Value {
    let channels: Vec<_> = addresses.as_object().unwrap().keys().collect();
    json!({
        "subscription_id": name, "subscriber_id": "ops", "subscription_type": "ON_DEMAND",
        "report_types": ["PERFORMANCE_REPORT", "RISK_REPORT", "SCHEDULED_REPORT", "COMPLIANCE_REPORT"],
        "delivery_preferences": { "channels": channels, "notification_settings": addresses,
            "timezone": "Europe/Rome", "format_preferences": formats },
    })
}

impl Distributor {
    /// Sends a request that has to succeed.
    pub(crate) async fn post_ok(&self, path: &str, body: Value) -> Value {
        let (status, response) = self.call(Method::POST, path, body).await;
        assert!((200..300).contains(&status), "{path}: {status} {response}");
        response
    }

    /// Asks for a report, and returns its id.
    pub(crate) async fn request_report(&self, subscription: &str, kind: &str, period: Option<&str>) -> String {
        let body = json!({ "subscription_id": subscription, "report_type": kind, "report_period": period });
        let accepted = self.post_ok("/reporting/deliver", body).await;
        accepted["report_id"].as_str().unwrap().to_owned()
    }

    /// Asks for a report, and waits until it has arrived.
    pub(crate) async fn deliver_report(&self, subscription: &str, kind: &str, period: Option<&str>) -> String {
        let id = self.request_report(subscription, kind, period).await;
        self.status(&id, "completed").await;
        id
    }

    /// Stores an order that was placed at this time, and ended a minute later with `status`.
    pub(crate) fn store_order(&self, placed: &str, status: &str, mut fields: Value) {
        let at = placed.parse::<jiff::Timestamp>().unwrap().as_second();
        let id = Uuid::new_v7(Timestamp::from_unix(NoContext, at.cast_unsigned(), 0)).to_string();
        (fields["id"], fields["status"], fields["timestamp"]) = (json!(id), json!(status), json!(at));
        fields[format!("{status}_at")] = json!(at + 60);
        fields["history"] = json!([{ "at": at, "status": "pending" }, { "at": at + 60, "status": status }]);
        self.kv.set(&domain::keys::delivery(&id), &fields);
    }

    /// The status and body of a download.
    pub(crate) async fn download(&self, id: &str) -> (u16, Vec<u8>) {
        self.bytes(reqwest::Method::GET, &format!("/api/v1/reporting/files/{id}")).await
    }
}

/// A mail with its long lines joined.
pub(crate) struct Mail(pub(crate) String);

impl Mail {
    pub(crate) fn last(server: &MailServer) -> Self {
        Self(server.mails().pop().unwrap().join("\n"))
    }

    pub(crate) fn header(&self, name: &str) -> String {
        let head = self.0.split("\n\n").next().unwrap().replace("\n ", " ");
        let value = head.lines().find_map(|line| line.strip_prefix(&format!("{name}: ")));
        value.unwrap().to_owned()
    }

    /// The headers and the content of the part whose headers have this text. Of quoted-printable, only `=` is decoded.
    pub(crate) fn part(&self, text: &str) -> (&str, Vec<u8>) {
        let mut parts = self.0.split("\n--").filter_map(|part| part.split_once("\n\n"));
        let found = parts.find(|(head, _)| head.contains(text));
        let (head, body) = found.unwrap_or_else(|| panic!("no part has {text}: {}", self.0));
        if head.contains("Encoding: base64") {
            return (head, BASE64_STANDARD.decode(body.replace('\n', "")).unwrap());
        }
        (head, body.replace("=\n", "").replace("=3D", "=").into_bytes())
    }

    pub(crate) fn text_of(&self, text: &str) -> String {
        String::from_utf8(self.part(text).1).unwrap()
    }
}

/// The values of one column of a CSV that begins with a byte-order mark.
pub(crate) fn column(csv: &[u8], name: &str) -> Vec<String> {
    let mut reader = csv::Reader::from_reader(csv.strip_prefix("\u{feff}".as_bytes()).unwrap());
    let index = reader.headers().unwrap().iter().position(|column| column == name).unwrap();
    reader.records().map(|row| row.unwrap()[index].to_owned()).collect()
}
