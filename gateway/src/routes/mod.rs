//! The route table. Each feature declares its own routes, and gets its state here.

pub(crate) mod slashes;

use std::sync::Arc;

use access::Access;
use bus::Bus;
use http_client::identity::{cluster_at, cluster_headers};
use service::auth::Right;
use service::http::openapi::SERVICE_TAG;
use service::http::route::{Route, get};
use service::http::{Health, Json, Routes};

use crate::app::App;
use crate::cluster::{self, ClusterView};
use crate::config::Config;
use crate::dashboard::{self, playback};
use crate::{alerts, control, drones, feed, fleet_kind, openapi, orders, overview, report, scenarios, zones};

/// All routes. The first argument of `group` is their tag in the OpenAPI document.
pub(crate) fn routes(app: App, config: &Config, access: &Access, bus: Arc<dyn Bus>) -> Routes {
    let orders = Routes::new().group("deliveries", orders::routes::routes());
    let control = Routes::new().group("deliveries", control::delivery_routes()).group("fleet", control::fleet_routes());
    let zones = Routes::new().group("fleet", zones::routes());
    let drones = Routes::new().group("fleet", drones::routes());
    let alerts = Routes::new().group("alerts", alerts::routes());
    let view = ClusterView::new(config, access.credentials());
    dashboard::routes(app.pages)
        .merge(orders.with_state(app.orders))
        .merge(control.with_state(app.control))
        .merge(zones.with_state(Arc::clone(&app.zones)))
        .merge(drones.with_state(app.drones))
        .merge(report::routes().with_state(app.reports))
        .merge(Routes::new().group("fleet", fleet_kind::routes()).with_state(app.kind_switch))
        .merge(alerts.with_state(app.alerts))
        .group("watching", overview::routes(app.overview))
        .group("watching", [feed::route(app.feed, Arc::clone(&app.clock))])
        .group("watching", [playback::route(app.recording)])
        .merge(cluster::routes(view, app.kv, bus, app.clock))
        .merge(scenarios::routes())
        .merge(access.routes())
        .group(SERVICE_TAG, [health(config.kv_url.clone())])
        .group(SERVICE_TAG, openapi::routes(app.zones, access.is_closed()))
}

/// The liveness probe. It names the KV's cluster, by which lb recognises the gateways of its installation.
fn health(kv_urls: String) -> Route<()> {
    let respond = async move || (cluster_headers(kv_urls.split(',').find_map(cluster_at)), Json(Health::OK));
    get("/health", Right::Public, respond)
        .doc("getHealth", "Check that the process is alive")
        .returns(200, "It is alive")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use api_common::ErrorBody;
    use kv_client::testing::FakeKv;
    use service::http::openapi::testing::check;
    use service::http::openapi::{About, Document};
    use service::metrics::Metrics;
    use service::settings;

    use super::*;
    use crate::kv::error::ErrorFields;
    use crate::orders::notifications::NotificationSender;

    /// Error statuses that the load balancer may return instead of the gateway, besides those of every server. A test
    /// in `lb` checks that the document has them.
    const LB_ERRORS: [u16; 6] = [413, 417, 429, 501, 502, 504];

    #[tokio::test]
    async fn the_openapi_document_matches_the_routes() {
        let about = About {
            title: "DroneDispatch",
            version: env!("CARGO_PKG_VERSION"),
            summary: "Order drone deliveries, and track them.",
            description: "Bodies are JSON. Unknown fields are ignored and named in the header `X-Warning`, but an \
                unsupported dry run or condition is rejected. Times are Unix \
                seconds, and fields that end in `_sec` are durations in seconds. An order that got 201 is stored. With an \
                `Idempotency-Key` it is safe to retry. The load balancer responds to `/ready` and `/metrics` itself.",
            tags: &[
                ("deliveries", "Orders and their progress"),
                ("fleet", "Drones and zones"),
                ("watching", "Statistics and events"),
                ("alerts", "What is wrong now"),
                cluster::TAG,
                scenarios::TAG,
                access::TAG,
            ],
            errors: &LB_ERRORS,
        };
        let config: Config = settings::try_parse_from(["gateway"]).unwrap();
        let (kv, access, metrics) = (FakeKv::start().await, Access::default(), Metrics::new("gateway"));
        let (notifications, _) = NotificationSender::new(&metrics);
        let app = App::new(&config, &access, kv.client(), notifications, &metrics).unwrap();
        let table = routes(app, &config, &access, bus::InProcess::new()).table();
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
        check(&Document::derive::<ErrorBody<ErrorFields>>(&about, [table]), &file);
    }
}
