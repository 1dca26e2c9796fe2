//! Another service has an address that lb knows as a gateway's.

use std::sync::Arc;

use axum::Router;

use crate::support::{Gateway, Lb, MockResolver, until};

/// A service that responds with its name.
async fn service(name: &'static str) -> Gateway {
    Gateway::named(Some(name), Router::new().fallback(async move |_: String| name)).await
}

#[tokio::test]
async fn a_wrong_peer_serves_nothing_and_causes_a_lookup() {
    let (gateway, wrong_peer) = (service("gateway").await, service("kvstore").await);
    let dns = MockResolver::default();
    *dns.0.lock().unwrap() = vec![gateway.addr, wrong_peer.addr];
    let flags = ["--lb-resolve-ttl-sec", "3600"];
    let lb = Lb::start_with(&[gateway.addr], &flags, |parts| parts.resolver = Arc::new(dns.clone())).await;
    let responder = async || lb.post("/orders", None, "").await.text().await.unwrap();
    until("a gateway has responded", async || responder().await == "gateway").await;
    dns.0.lock().unwrap().pop();
    until("the name is resolved again", async || {
        assert_eq!(responder().await, "gateway");
        lb.metric("lb_backends ").await == 1
    })
    .await;
}

#[tokio::test]
async fn any_service_can_be_the_target_and_a_clients_mistake_ejects_none() {
    for name in ["gateway", "kvfront"] {
        let server = service(name).await;
        let lb = Lb::start(&[server.addr], &[]).await;
        for (meant, status) in [(name, 200), ("kvstore", 421), (name, 200)] {
            let response = lb.client.get(&lb.base).header("dronedispatch-for", meant).send().await.unwrap();
            assert_eq!(response.status(), status);
            assert_eq!(response.headers().contains_key("dronedispatch-service"), status == 421);
        }
        assert_eq!(lb.metric("lb_ejections_total ").await, 0);
    }
}
