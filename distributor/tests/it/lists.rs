//! Lists, totals and statistics agree with the stored rows: after an upgrade, and before and after changes are written to them.

use std::cmp::Reverse;
use std::fmt::Write;

use clock::{Clock, Timestamp};
use db::testing::Server;
use db::{Database, Migrations};
use serde_json::{Value, json};

use super::eventually;
use super::service::Distributor;

/// The steps before the tables of the lists.
const EARLIER: Migrations = Migrations(&[
    jobs::queue::TABLES,
    include_str!("../../migrations/0002_distributions.sql"),
    include_str!("../../migrations/0003_batches_audit_health.sql"),
    include_str!("../../migrations/0004_subscriptions.sql"),
    include_str!("../../migrations/0005_streams_rules_privacy.sql"),
]);
const HOUR_MS: i64 = 3_600_000;

/// Waits until the background task has written all changes.
pub(crate) async fn written(distributor: &Distributor) {
    eventually("the lists are written", async || (distributor.count("list_changes") == 0).then_some(())).await;
}

/// A distribution with one message.
#[derive(Debug, Clone)]
struct Stored {
    number: i64,
    created_at: i64,
    kind: &'static str,
    has_failed: bool,
}

impl Stored {
    /// They are spread over three days, in pairs of the same time, and none is near a whole number of hours before `now`.
    fn all(now: i64) -> Vec<Self> {
        let stored = |number: i64| Self {
            number,
            created_at: now - number / 2 % 72 * HOUR_MS - HOUR_MS / 4 - number / 2 * 997,
            kind: if number % 7 == 0 { "delivery_failed" } else { "delivery_pending" },
            has_failed: number % 5 == 0,
        };
        (1000..1700).map(stored).collect()
    }

    fn insert(&self) -> String {
        let Self { number, created_at, kind, .. } = self;
        let (status, sent) = if self.has_failed { ("failed", "failed") } else { ("completed", "success") };
        let payload = match number {
            1000 => r#"{"id":"o","reference":"\u0000"}"#.to_owned(),
            1001 => format!(r#"{{"reference":{}{}}}"#, "[".repeat(2_000), "]".repeat(2_000)),
            _ => json!({ "id": format!("order-{number}"), "reference": format!("R{}", number / 10) }).to_string(),
        };
        format!(
            "INSERT INTO distribution_jobs
                 (id, owner, tenant_id, status, priority, data_type, callback_told, created_at, completed_at, expires_at)
             VALUES ('d{number}', 'default', 'default', '{status}', 'normal', '{kind}', 0, {created_at}, {created_at} + {number}, 0);
             INSERT INTO distribution_payloads (distribution_id, payload) VALUES ('d{number}', '{payload}');
             INSERT INTO distribution_deliveries (id, distribution_id, destination_id, destination_name, status, attempts, response_time_ms)
             VALUES ('m{number}', 'd{number}', 'shop', 'shop', '{sent}', 1, {number});"
        )
    }
}

/// The numbers in the ids of a list.
fn numbers(list: &Value, field: &str) -> Vec<i64> {
    let number = |row: &Value| row[field].as_str().unwrap()[1..].parse().unwrap();
    list.as_array().unwrap().iter().map(number).collect()
}

async fn compare(distributor: &Distributor, stored: &[Stored], now: i64) {
    let mut stored = stored.to_vec();
    stored.sort_by_key(|each| Reverse((each.created_at, each.number)));
    let select = |is_selected: &dyn Fn(&Stored) -> bool| -> Vec<i64> {
        stored.iter().filter(|each| is_selected(each)).map(|each| each.number).collect()
    };
    // Both ends split a minute that has messages.
    let [from, to] = [stored.len() - 50, 30].map(|index| stored[index].created_at / 1_000 * 1_000);
    let [from_date, to_date] = [from, to].map(Timestamp::from_millis);
    let period = format!("from_date={from_date}&to_date={to_date}");
    for (query, expected) in [
        ("", select(&|_| true)),
        (&*period, select(&|each| (from..to).contains(&each.created_at))),
        ("status=failed", select(&|each| each.has_failed)),
        ("type=delivery_failed", select(&|each| each.kind == "delivery_failed")),
        ("type=other", Vec::new()),
    ] {
        let (mut found, mut before) = (Vec::new(), String::new());
        loop {
            let page = distributor.get(&format!("/messages?limit=151&{query}{before}")).await;
            found.extend(numbers(&page["messages"], "webhook_id"));
            let Some(next) = page["next"].as_str() else { break };
            before = format!("&before={next}");
        }
        assert_eq!(found, expected, "{query}");
        for offset in [0, 3, 333, 601, 5_000] {
            let query = query.replace("type", "data_type");
            let page = distributor.get(&format!("/distribution/list?limit=9&offset={offset}&{query}")).await;
            assert_eq!(page["pagination"]["total_count"], expected.len(), "{query}");
            let expected: Vec<_> = expected.iter().copied().skip(offset).take(9).collect();
            assert_eq!(numbers(&page["distributions"], "distribution_id"), expected, "{query} {offset}");
        }
    }
    let referred = distributor.get("/messages?reference=R123").await;
    assert_eq!(numbers(&referred["messages"], "webhook_id"), select(&|each| each.number / 10 == 123));
    for hours in [1, 30, 720] {
        let is_recent = |each: &Stored| each.created_at >= now - hours * HOUR_MS;
        let (all, failed) = (select(&is_recent), select(&|each| is_recent(each) && each.has_failed));
        let stats = distributor.get(&format!("/distribution/stats?hours={hours}")).await;
        let shop = &stats["destinations"][0];
        assert_eq!(
            json!([shop["total"], shop["failed"], shop["average_response_time_ms"]]),
            json!([all.len(), failed.len(), all.iter().sum::<i64>() / all.len() as i64]),
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_are_exact_after_an_upgrade_and_while_rows_change() {
    let now = Clock::system().now();
    let mut stored = Stored::all(now);
    let mut distributor = Distributor::start().await;
    distributor.kill().await;
    if distributor.postgres.is_some() {
        let url = Server::shared().expect("PostgreSQL must be installed").new_database();
        let tls = tls::client_config(None).unwrap();
        Database::postgres(&url, "distributor", EARLIER, tls).await.unwrap();
        distributor.postgres = Some(url);
    } else {
        for file in ["distributor.db", "distributor.db-wal", "distributor.db-shm"] {
            drop(std::fs::remove_file(distributor.file(file)));
        }
        let earlier = Database::sqlite(&distributor.file("distributor.db"), EARLIER).await;
        earlier.unwrap().close().await;
    }
    for part in stored.chunks(100) {
        let rows: String = part.iter().map(Stored::insert).collect();
        distributor.execute(&format!("BEGIN; {rows} COMMIT"));
    }
    distributor.start_again().await;
    compare(&distributor, &stored, now).await;
    let opened = distributor.get("/messages/m1234").await;
    assert_eq!(json!([opened["order_id"], opened["reference"]]), json!(["order-1234", "R123"]));

    // Without its table the background task cannot write, so the readers have to correct what they find.
    let mut changes = "BEGIN; ALTER TABLE list_lock RENAME TO held;".to_owned();
    for each in stored.iter_mut().filter(|each| each.number % 11 == 0) {
        each.has_failed = true;
        write!(
            changes,
            "UPDATE distribution_jobs SET status = 'failed' WHERE id = 'd{0}';
             UPDATE distribution_deliveries SET status = 'failed' WHERE id = 'm{0}'; INSERT INTO list_changes VALUES ('d{0}');",
            each.number
        )
        .unwrap();
    }
    distributor.execute(&(changes + "COMMIT"));
    compare(&distributor, &stored, now).await;
    assert!(distributor.count("list_changes") > 0);
    distributor.execute("ALTER TABLE held RENAME TO list_lock");
    written(&distributor).await;
    compare(&distributor, &stored, now).await;

    let expire = "UPDATE distribution_jobs SET completed_at = 1";
    distributor.restart_after(&format!("{expire} WHERE id < 'd1060'")).await;
    stored.retain(|each| each.number >= 1060);
    eventually("the old ones are deleted", async || {
        (distributor.count("distribution_jobs") == stored.len()).then_some(())
    })
    .await;
    compare(&distributor, &stored, now).await;
    distributor.restart_after(expire).await;
    eventually("nothing is left of the lists", async || {
        let tables = ["list_entries", "list_sums", "list_series"];
        tables.iter().all(|table| distributor.count(table) == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_audit_entries_of_all_tenants_are_deleted() {
    let mut distributor = Distributor::start().await;
    let now = Clock::system().now();
    let rows = [("1", "a", 0), ("2", "b", now), ("3", "default", 0), ("4", "default", now)];
    let rows = rows.map(|(id, owner, at)| format!("('{id}', '{owner}', 'add', 'rule', '{id}', '{{}}', {at})"));
    let columns = "id, owner, action, resource_type, resource_id, details, created_at";
    distributor.restart_after(&format!("INSERT INTO audit_log ({columns}) VALUES {}", rows.join(", "))).await;
    eventually("two are left", async || (distributor.count("audit_log") == 2).then_some(())).await;
    assert_eq!(distributor.get("/distribution/audit").await["entries"][0]["resource_id"], "4");
}
