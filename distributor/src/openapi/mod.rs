//! The OpenAPI 3.1 description of the distributor, served at `/openapi.json`.
//!
//! The document is `docs/distributor-openapi.json`. A test makes it from the constants that the code uses and compares the
//! two. `UPDATE_GOLDEN=1 cargo test -p distributor openapi` writes the file again.

#[cfg(test)]
mod operations;
#[cfg(test)]
mod schemas;

use axum::response::Response;

const DOCUMENT: &str = include_str!("../../../docs/distributor-openapi.json");

/// `GET /openapi.json`.
pub(crate) async fn openapi() -> Response {
    service::http::openapi::answer(DOCUMENT)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use axum::Router;
    use service::http::openapi::testing::{check, described, served};
    use service::http::openapi::{About, Document};
    use service::http::with_common_routes;
    use service::metrics::Metrics;
    use service::{Shutdown, Tasks};

    use super::{operations, schemas};
    use crate::api;

    /// The document, made from the code.
    fn document() -> Document {
        let about = About {
            title: "DroneDispatch distributor",
            version: env!("CARGO_PKG_VERSION"),
            summary: "Sends order events and other programs' results to those who subscribed.",
            description: "Bodies are JSON. Times are RFC 3339. Unknown fields are ignored and named in `warnings`; \
                a misspelling that would widen a request's effect is rejected. \
                What was answered with 202 is stored, and is tried until it arrives, expires, or has failed more than `max_retries` times. \
                With an `Idempotency-Key` it may be sent again safely.",
            tags: &[
                ("distributions", "What is sent, and what becomes of it"),
                ("destinations", "Who receives it"),
                ("reports", "Reports, and who gets them when"),
                ("rules", "What else happens to what is published"),
                ("people", "What is stored about a person"),
            ],
            errors: &[],
        };
        Document::new(&about, operations::paths(), schemas::all())
    }

    #[test]
    fn the_document_is_what_the_code_says() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/distributor-openapi.json");
        check(&document(), &file);
    }

    #[test]
    fn every_route_is_described() {
        let (tasks, metrics) = (Tasks::new(Shutdown::new()), Metrics::new("test"));
        let served =
            &served(&api::routes(metrics.clone())) | &served(&with_common_routes(Router::new(), tasks, metrics, 0));
        assert_eq!(served, described(&document()));
    }
}
