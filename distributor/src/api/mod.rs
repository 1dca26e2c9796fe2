//! The HTTP routes, most of them below `/api/v1`.
//!
//! `docs/distributor-openapi.json` is derived from the route table and served as `/openapi.json`. A test compares the two;
//! `UPDATE_GOLDEN=1 cargo test -p distributor openapi` writes the file again.

mod admission;
mod app;
mod destinations;
mod distributions;
mod event_types;
mod health;
mod messages;
mod misspelt;
mod options;
mod order_fields;
mod patterns;
mod privacy;
mod progress;
mod read_only;
mod report_files;
mod reporting;
mod rules;
mod secrets;
mod stream;
mod submit;
mod subscriptions;
mod tenants;
mod warnings;

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use service::Tasks;
use service::http::openapi::SERVICE_TAG;
use service::http::{Routes, route};
use service::metrics::Metrics;

pub(crate) use self::admission::Admission;
pub(crate) use self::app::App;

const DOCUMENT: &str = include_str!("../../../docs/distributor-openapi.json");

pub(crate) fn routes(metrics: Metrics, tasks: Tasks, admission: &Arc<Admission>) -> Routes<Arc<App>> {
    let tenants = Routes::new()
        .group("tenants", tenants::routes())
        .layered(|router| router.layer(from_fn_with_state(Arc::clone(admission), admission::limit_only)));
    let api = Routes::new()
        .group("distributions", submit::routes())
        .group("distributions", [progress::route()])
        .group("distributions", distributions::routes())
        .group("distributions", secrets::callback_routes())
        .group("messages", messages::routes())
        .group("destinations", destinations::routes())
        .group("destinations", [secrets::destination_route()])
        .group("rules", rules::routes())
        .group("people", privacy::routes())
        .group("reports", reporting::routes())
        .group("reports", subscriptions::routes())
        .group("reports", [stream::route()])
        .merge(report_files::routes())
        .group("types", event_types::routes())
        .layered(|router| router.layer(from_fn_with_state(Arc::clone(admission), admission::admit)))
        .merge(tenants)
        .group(SERVICE_TAG, [route::metrics("/metrics", metrics).doc("getMetricsThroughLb", "The same as `/metrics`")]);
    // Served under both paths: lb forwards only /api/v1, and platforms probe the program directly.
    let both = Routes::new().group(
        SERVICE_TAG,
        [
            route::health("/health/live").doc("getLiveness", "Check that the process responds"),
            route::ready("/health/ready", tasks).doc("getReadiness", "The same as `/ready`"),
            health::route(),
            route::document("/openapi.json", DOCUMENT),
        ],
    );
    Routes::new()
        .group(SERVICE_TAG, [route::health("/health")])
        .nest("/api/v1", api.merge(both.clone().id_suffix("ThroughLb")))
        .merge(both)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use api_common::CodedErrorBody;
    use service::Shutdown;
    use service::http::openapi::testing::check;
    use service::http::openapi::{About, Document};

    use super::*;

    #[test]
    fn the_openapi_document_is_what_the_code_says() {
        let about = About {
            title: "DroneDispatch distributor",
            version: env!("CARGO_PKG_VERSION"),
            summary: "Sends order events and other programs' results to those who subscribed.",
            description: "Bodies are JSON. Times are RFC 3339. Unknown fields are ignored and named in `warnings`; \
                a misspelling that would widen a request's effect is rejected, as is an unsupported dry run or condition. \
                A request that got 202 is stored, and is retried until it arrives, expires, or has failed more than `max_retries` times. \
                With an `Idempotency-Key` it can be sent again safely.",
            tags: &[
                ("distributions", "What is sent, and its status"),
                ("messages", "What each receiver gets"),
                ("destinations", "Who receives it"),
                ("reports", "Reports, and who gets them when"),
                ("rules", "Rules for published events"),
                ("people", "What is stored about a person"),
                ("types", "The types of events, and the schemas of their data"),
                ("tenants", "Suspension, rate limits and retention"),
                snapshot::TAG,
            ],
            errors: &[],
        };
        let own = routes(Metrics::new("test"), Tasks::new(Shutdown::new()), &Admission::new(Arc::default())).table();
        let document =
            Document::derive::<CodedErrorBody>(&about, [own, snapshot::table(snapshot::Service::Distributor)]);
        check(&document, &Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/distributor-openapi.json"));
    }
}
