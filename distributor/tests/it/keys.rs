//! The key that stored secrets are sealed with.

use serde_json::json;

use super::receiver::Receiver;
use super::service::Distributor;

/// Loses the key file, and brings it back.
async fn lose_and_restore_the_key(distributor: &mut Distributor) {
    distributor.kill().await;
    let (file, saved) = (distributor.file("key"), distributor.file("saved"));
    std::fs::rename(&file, &saved).unwrap();
    let error = distributor.refused_with("key").await;
    let error = error.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in ["SECRETS_KEY_FILE", "is missing", "from your backup"] {
        assert!(error.contains(part), "{error}");
    }
    assert!(!file.exists(), "another key was created");
    std::fs::rename(&saved, &file).unwrap();
    distributor.start_again().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_key_is_not_replaced_while_a_destination_needs_it() {
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    let shop = distributor.register("shop", &receiver.url(), &[]).await;
    lose_and_restore_the_key(&mut distributor).await;
    distributor.submit("shop", json!(1), json!({})).await;
    assert!(receiver.wait_for(1).await[0].is_signed_with(&shop.secret));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_key_is_not_replaced_while_a_waiting_message_needs_it() {
    let mut distributor = Distributor::start().await;
    let receiver = Receiver::start().await;
    receiver.answer_with(&[503; 100]);
    distributor.submit_to("REST", &receiver.url(), json!(1)).await;
    lose_and_restore_the_key(&mut distributor).await;
}
