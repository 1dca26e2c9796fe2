//! Options and numbers reach the server, and come back, as they were given.

use super::*;
use crate::{Expected, RawValue};

const BIG: &str = "12345678901234567890123";

fn raw(json: &str) -> Box<RawValue> {
    RawValue::from_string(json.to_owned()).unwrap()
}

#[tokio::test]
async fn a_swap_compares_all_digits_and_sets_a_time_to_live() {
    let fake = FakeKv::start().await;
    let kv = fake.client();
    kv.put("k", &raw(BIG)).await.unwrap();
    let options = PutOptions { ttl: Some(Duration::from_millis(20)), fence: None };
    let (other, same) = (raw("12345678901234567890124"), raw(BIG));
    let swap = kv.cas_with("k", Expected::Value(&other), &1, options).await;
    assert!(!swap.unwrap().is_done());
    let swap = kv.cas_with("k", Expected::Value(&same), &1, options).await;
    assert!(swap.unwrap().is_done());
    until("the value expires", async || fake.value("k").is_none()).await;
}

#[tokio::test]
async fn many_keys_are_read_with_all_digits() {
    let body = format!(
        r#"{{"results":[{{"key":"a","value":{BIG},"version":"v","status":200}},{{"detail":"","status":404}},{{"detail":"","status":503}}]}}"#
    );
    let router = axum::Router::new().fallback(async move || body);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let kv = Kv::new(&format!("http://{}", listener.local_addr().unwrap()), Options::default()).unwrap();
    tokio::spawn(axum::serve(listener, router).into_future());
    let results = kv.get_many::<Box<RawValue>>(["a", "b", "c"]).await.unwrap();
    let [Ok(Some(found)), Ok(None), Err(KvError::Unavailable { .. })] = &results[..] else {
        panic!("{results:?}");
    };
    assert_eq!(found.value.get(), BIG);
}
