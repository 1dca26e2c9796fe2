//! An item of a batch whose `distribution_id` is known takes part with its stored state.

use reqwest::Method;
use serde_json::{Value, json};

use super::options::patch;
use super::receiver::Receiver;
use super::recipients::{BULK, SUBMIT};
use super::service::Distributor;

/// It goes to the destination that its id begins with.
fn item(id: &str) -> Value {
    let to = id.split('-').next().unwrap();
    json!({ "distribution_id": id, "data_type": "t", "payload": id, "destinations": [{ "name": to }], "max_retries": 0 })
}

/// A distributor with the destinations `debit`, which is in maintenance, and `ship`.
struct Shop {
    distributor: Distributor,
    bank: Receiver,
    drones: Receiver,
    callbacks: Receiver,
    debit: String,
}

impl Shop {
    async fn start() -> Self {
        let (distributor, bank, drones, callbacks) =
            tokio::join!(Distributor::start(), Receiver::start(), Receiver::start(), Receiver::start());
        distributor.register("ship", &drones.url(), &[]).await;
        let debit = format!("/destinations/{}", distributor.register("debit", &bank.url(), &[]).await.destination_id);
        patch(&distributor, &debit, json!({ "status": "maintenance" })).await;
        Self { distributor, bank, drones, callbacks, debit }
    }

    async fn open_bank(&self, answer: u16) {
        self.bank.answer_with(&[answer]);
        patch(&self.distributor, &self.debit, json!({ "status": "active" })).await;
    }

    async fn submit(&self, ids: &[&str], is_parallel: bool) -> (u16, Value) {
        let options =
            json!({ "parallel_execution": is_parallel, "fail_fast": true, "callback_url": self.callbacks.url() });
        let batch = json!({ "distributions": Vec::from_iter(ids.iter().map(|id| item(id))), "options": options });
        self.distributor.call(Method::POST, BULK, batch).await
    }

    /// The statuses of the batch and its items, from its callback. That is among the first `ended` ones.
    async fn end_of(&self, batch: &Value, ended: usize) -> String {
        let callbacks = self.callbacks.wait_for(ended).await;
        let mut ends = callbacks.iter().map(|callback| &callback.body["data"]);
        let end = ends.find(|end| end["batch_id"] == batch["batch_id"]).unwrap();
        let all = [end].into_iter().chain(end["distributions"].as_array().unwrap());
        Vec::from_iter(all.map(|each| each["status"].as_str().unwrap())).join(" ")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_item_that_has_failed_stops_those_after_it() {
    let shop = Shop::start().await;
    shop.open_bank(500).await;
    shop.distributor.post_ok(SUBMIT, item("debit")).await;
    shop.distributor.status("debit", "failed").await;
    for (number, (ids, is_parallel, expected)) in (1..).zip([
        (&["debit", "ship-1"][..], false, "failed failed cancelled"),
        (&["ship-2", "debit"], true, "failed cancelled failed"),
        (&["ship-3", "debit", "debit", "ship-4"], false, "failed completed failed cancelled"),
        (&["debit"], false, "failed failed"),
    ]) {
        let (_, batch) = shop.submit(ids, is_parallel).await;
        assert_eq!(shop.end_of(&batch, number).await, expected);
        let (status, again) = shop.submit(ids, is_parallel).await;
        assert_eq!((status, &again["batch_id"]), (200, &batch["batch_id"]));
    }
    assert_eq!((shop.bank.received().len(), shop.drones.received().len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sequence_waits_for_an_item_that_is_under_way() {
    for (answer, expected, shipped) in [(200, "completed completed completed", 2), (500, "failed failed cancelled", 0)]
    {
        let shop = Shop::start().await;
        let (_, first) = shop.submit(&["debit", "ship-1"], false).await;
        let (_, second) = shop.submit(&["debit", "ship-2"], false).await;
        // Only the first batch starts or cancels this item.
        let (_, third) = shop.submit(&["ship-1"], false).await;
        let waiting = shop.distributor.get("/distribution/ship-2/status").await;
        assert_eq!(waiting["destinations"][0]["waiting"]["reason"], "sequential_batch", "{waiting}");
        shop.open_bank(answer).await;
        assert_eq!([shop.end_of(&first, 3).await, shop.end_of(&second, 3).await], [expected; 2]);
        assert!(expected.ends_with(shop.end_of(&third, 3).await.split(' ').next().unwrap()));
        assert_eq!(shop.drones.received().len(), shipped);
    }
}
