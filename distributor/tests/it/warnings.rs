//! Nothing in a request is ignored in silence.

use super::service::Distributor;

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_warns_of_the_filters_that_only_the_list_has() {
    let distributor = Distributor::start().await;
    let audit = distributor.get("/distribution/audit?data_type=invoice").await;
    assert!(audit["warnings"].to_string().contains("data_type"), "{audit}");
}
