//! What the API is, for programs (`/openapi.json`, OpenAPI 3.1) and for people (`/docs`).
//!
//! The document is `docs/openapi.json`. A test makes it from the constants that the code uses and compares the two, so no change of the API
//! goes unnoticed. `UPDATE_GOLDEN=1 cargo test -p gateway openapi` writes the file anew.

#[cfg(test)]
mod operations;
mod page;
#[cfg(test)]
mod schemas;

use axum::response::Response;

pub(crate) use page::docs;

const DOCUMENT: &str = include_str!("../../../docs/openapi.json");

/// `GET /openapi.json`.
pub(crate) async fn openapi() -> Response {
    service::http::openapi::answer(DOCUMENT)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use access::Access;
    use access::openapi::{TAG, with_paths, with_schemas};
    use service::http::Server;
    use service::http::openapi::testing::{check, described, served};
    use service::http::openapi::{About, Document};
    use service::metrics::Metrics;
    use service::{Shutdown, Tasks, settings};

    use super::{operations, schemas};
    use crate::cluster::{self, ClusterView};
    use crate::{Config, page, routes};

    /// Error statuses that the load balancer may return instead of the gateway, besides those of every server. A test
    /// in `lb` checks that the document has them.
    const LB_ERRORS: [u16; 6] = [413, 417, 429, 501, 502, 504];

    /// The document, made from the code.
    fn document() -> Document {
        let about = About {
            title: "DroneDispatch",
            version: env!("CARGO_PKG_VERSION"),
            summary: "Order a parcel's flight across Rome, and see it fly.",
            description: "Bodies are JSON. Unknown fields are ignored and named in the header `X-Warning`, times are Unix seconds, `_sec` are seconds. \
                An order that was answered with 201 is stored; with an `Idempotency-Key` it may be sent again safely. \
                Through the load balancer, `/ready` and `/metrics` are its own.",
            tags: &[
                ("deliveries", "Orders and what becomes of them"),
                ("fleet", "Drones and zones"),
                ("watching", "Figures and events"),
                ("cluster", "The programs behind the API, and breaking them on purpose"),
                TAG,
            ],
            errors: &LB_ERRORS,
        };
        Document::new(&about, with_paths(operations::paths()), with_schemas(schemas::all()))
    }

    #[test]
    fn the_document_is_what_the_code_says() {
        check(
            &document(),
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json"),
        );
    }

    #[test]
    fn every_route_is_described() {
        let config: Config = settings::try_parse_from(["gateway"]).unwrap();
        let view = cluster::routes(
            ClusterView::new(&config, &Default::default()),
            crate::clock::system_clock(),
        );
        let others = Server::new(Tasks::new(Shutdown::new()), Metrics::new("test"), 0, None)
            .router(view.merge(Access::default().routes()));
        let own = routes::routes(page::Pages::new(None, "", false).unwrap());
        let mut served = &served(&own) | &served(&others);
        // The page and its files are no API.
        served.retain(|call| call != "GET /" && !call.starts_with("GET /dashboard"));
        assert_eq!(served, described(&document()));
    }
}
