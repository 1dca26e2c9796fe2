//! Secrets of one's own, their rotation, and signed callbacks.

use access::{ADMIN, CUSTOMER};
use reqwest::Method;
use serde_json::{Value, json};

use super::editing::{register, rejected_field, rest, succeed};
use super::receiver::{Received, Receiver};
use super::service::Distributor;

const OWN: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";
const NEXT: &str = "whsec_+/8CAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const CALLBACK_SECRET: &str = "/distribution/callback-secret";

/// Sends a request that is answered with a secret, and returns that.
async fn secret_from(distributor: &Distributor, method: Method, path: &str, body: Value) -> String {
    let response = succeed(distributor, method, path, body).await;
    response["secret"].as_str().unwrap().to_owned()
}

/// Submits a message, and returns the request that it causes at `receiver`.
async fn next_request(distributor: &Distributor, receiver: &Receiver, path: &str, body: Value) -> Received {
    let earlier = receiver.received().len();
    succeed(distributor, Method::POST, path, body).await;
    receiver.wait_for(earlier + 1).await.remove(earlier)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_own_secret_signs_until_a_rotation_ends_it() {
    let (distributor, shop) = (Distributor::start().await, Receiver::start().await);
    let mut body = rest("shop", &json!({ "endpoint": shop.url() }));
    body["secret"] = json!("whsec_c2hvcnQ=");
    let (status, response) = distributor.call(Method::POST, "/destinations/register", body.clone()).await;
    assert!(status == 400 && !response.to_string().contains("c2hvcnQ"), "{response}");
    body["secret"] = json!(OWN);
    let path = register(&distributor, body).await;
    let (rotate, test) = (format!("{path}/rotate-secret"), format!("{path}/test"));
    let send = async || next_request(&distributor, &shop, &test, Value::Null).await;
    assert!(send().await.is_signed_with(OWN) && !distributor.stores(OWN));

    for (body, field) in [
        (json!({ "secret": "my-password-without-a-prefix" }), "secret"),
        (json!({ "old_secret_valid_sec": 2_592_001 }), "old_secret_valid_sec"),
        (json!({ "old_secret_valid_sec": -1 }), "old_secret_valid_sec"),
        (json!({ "old_secret_valid_seconds": 0 }), "old_secret_valid_seconds"),
    ] {
        assert_eq!(rejected_field(&distributor, Method::POST, &rotate, body).await, field);
    }
    let random = secret_from(&distributor, Method::POST, &rotate, Value::Null).await;
    let sent = send().await;
    assert!(sent.is_signed_with(OWN) && sent.is_signed_with(&random));

    let at_once = json!({ "secret": NEXT, "old_secret_valid_sec": 0 });
    assert_eq!(secret_from(&distributor, Method::POST, &rotate, at_once).await, NEXT);
    let sent = send().await;
    assert_eq!([OWN, &random, NEXT].map(|secret| sent.is_signed_with(secret)), [false, false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn callbacks_are_signed_with_the_secret_of_their_tenant() {
    let mut distributor = Distributor::start_closed(&["--allow-nets=127.0.0.0/8"]).await;
    let (shop, program) = (Receiver::start().await, Receiver::start().await);
    distributor.act_as(CUSTOMER);
    assert_eq!(distributor.call(Method::GET, CALLBACK_SECRET, Value::Null).await.0, 403);
    distributor.act_in(ADMIN, "other");
    let foreign = secret_from(&distributor, Method::GET, CALLBACK_SECRET, Value::Null).await;

    distributor.act_as(ADMIN);
    let to = json!([{ "name": "once", "endpoint": shop.url() }]);
    let submission = json!({ "data_type": "distribution.completed", "payload": {}, "destinations": to });
    let options = json!({ "callback_url": program.url() });
    let batch = json!({ "distributions": [submission], "options": options });
    let mut single = submission;
    single["options"] = options;
    let callback = next_request(&distributor, &program, "/distribution/submit", single.clone()).await;
    let secret = secret_from(&distributor, Method::GET, CALLBACK_SECRET, Value::Null).await;
    assert!(callback.is_signed_with(&secret) && !callback.is_signed_with(&foreign));

    let rotate = format!("{CALLBACK_SECRET}/rotate");
    let second = secret_from(&distributor, Method::POST, &rotate, Value::Null).await;
    let callback = next_request(&distributor, &program, "/distribution/bulk-submit", batch).await;
    assert_eq!(callback.body["type"], "batch.completed");
    assert!(callback.is_signed_with(&secret) && callback.is_signed_with(&second));

    secret_from(&distributor, Method::POST, &rotate, json!({ "secret": OWN, "old_secret_valid_sec": 0 })).await;
    let callback = next_request(&distributor, &program, "/distribution/submit", single).await;
    assert!(callback.is_signed_with(OWN) && !callback.is_signed_with(&second));
    assert!(!distributor.stores(OWN));
    let is_signed = |imitation: &Received| imitation.headers.contains_key("webhook-signature");
    assert!(!shop.wait_for(3).await.iter().any(is_signed), "a submission is no callback, whatever its type");
}
