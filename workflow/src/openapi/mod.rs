//! The machine-readable description of this API: `/openapi.json` (OpenAPI 3.1).
//!
//! The document is `docs/workflow-openapi.json`. A test makes it from the constants that the code uses and compares the two.
//! `UPDATE_GOLDEN=1 cargo test -p workflow openapi` writes the file again.

#[cfg(test)]
mod document;

use axum::response::Response;

const DOCUMENT: &str = include_str!("../../../docs/workflow-openapi.json");

/// `GET /openapi.json`.
pub(crate) async fn openapi() -> Response {
    service::http::openapi::answer(DOCUMENT)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use axum::Router;
    use service::http::openapi::testing::{check, described, served};
    use service::http::with_common_routes;
    use service::metrics::Metrics;
    use service::{Shutdown, Tasks};

    use super::document::document;
    use crate::api;

    #[test]
    fn the_document_is_what_the_code_says() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/workflow-openapi.json");
        check(&document(), &file);
    }

    #[test]
    fn every_route_is_described() {
        let (tasks, metrics) = (Tasks::new(Shutdown::new()), Metrics::new("test"));
        let served = &served(&api::routes()) | &served(&with_common_routes(Router::new(), tasks, metrics, 0));
        assert_eq!(served, described(&document()));
    }
}
