//! What the KV's API is, for programs: `/openapi.json` (OpenAPI 3.1).
//!
//! The document is `docs/kv-openapi.json`. A test makes it from the constants that the code uses and compares the two, so no change of the
//! API goes unnoticed. `UPDATE_GOLDEN=1 cargo test -p kvfront openapi` writes the file anew.

#[cfg(test)]
mod operations;
#[cfg(test)]
mod schemas;

use axum::response::Response;

const DOCUMENT: &str = include_str!("../../../docs/kv-openapi.json");

/// `GET /openapi.json`.
pub(crate) async fn openapi() -> Response {
    service::http::openapi::answer(DOCUMENT)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use access::Access;
    use access::openapi::{TAG, with_paths, with_schemas};
    use register::proposer::Consistency;
    use service::http::openapi::testing::{check, described, served};
    use service::http::openapi::{About, Document};
    use service::metrics::Metrics;
    use service::traces::Tracer;
    use service::{Shutdown, Tasks};

    use super::{operations, schemas};
    use crate::api::{self, Api};
    use crate::engine::Engine;
    use crate::ops::Ops;
    use crate::transport::tests::empty_node;
    use crate::upkeep::Upkeep;
    use crate::upkeep::hints::tests::front_of;
    use crate::watch::Hub;

    /// The document, made from the code.
    fn document() -> Document {
        let about = About {
            title: "DroneDispatch key-value store",
            version: env!("CARGO_PKG_VERSION"),
            summary: "A replicated, linearizable store of JSON values, with locks.",
            description: "Bodies are JSON. Times are Unix seconds, `_sec` are seconds. \
                Unknown fields and parameters are named in `warnings`; one that is meant as a condition or an expiry gives 400. \
                Keys stand in the path; `/` and `:` may be percent-encoded or plain. \
                503 without `outcome` means that nothing was changed.",
            tags: &[
                ("keys", "Values by key"),
                ("locks", "Locks that free themselves; their names are no keys"),
                ("cluster", "Nodes, and where keys live"),
                TAG,
            ],
            errors: &[],
        };
        Document::new(&about, with_paths(operations::paths()), with_schemas(schemas::all()))
    }

    #[test]
    fn the_document_is_what_the_code_says() {
        check(
            &document(),
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/kv-openapi.json"),
        );
    }

    #[tokio::test]
    async fn every_route_is_described() {
        let stop = Shutdown::new();
        let tasks = Tasks::new(stop.clone());
        let front = front_of(&[empty_node().await, empty_node().await], 2).await;
        let ops = Ops {
            engine: Engine::Nodes {
                hub: Hub::start(Arc::clone(&front), &tasks),
                front,
                upkeep: Arc::new(Upkeep::new(2)),
            },
            default_consistency: Consistency::Quorum,
            max_value_bytes: kv_api::MAX_VALUE_BYTES,
        };
        let api = Api { ops: Arc::new(ops) };

        let mut served = served(&api::routes(
            api,
            tasks,
            Metrics::new("test"),
            Tracer::default(),
            &Access::default(),
        ));
        stop.stop();
        // A key that is missing is refused; keys may be called `cas` and `batch`, too.
        served.retain(|call| {
            let is_key = ["GET", "PUT", "DELETE"].iter().any(|method| call.starts_with(method));
            !(is_key && ["/kv/", "/kv/cas", "/kv/batch"].iter().any(|path| call.ends_with(path)))
        });
        assert_eq!(served, described(&document()));
    }
}
