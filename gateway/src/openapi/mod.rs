//! The description of the API: `/openapi.json` (OpenAPI 3.1) for programs, and the page `/docs` for people.
//!
//! The document is `docs/openapi.json`. A test derives it from the routes and their types and compares the two.
//! `UPDATE_GOLDEN=1 cargo test -p gateway openapi` regenerates the file.

mod example;
mod html;
mod page;
mod schema;

pub(crate) use page::{DOCUMENT, Reference};

#[cfg(test)]
mod tests {
    use std::path::Path;

    use access::Access;
    use api_common::ErrorBody;
    use service::http::openapi::testing::check;
    use service::http::openapi::{About, Document};
    use service::settings;

    use crate::Config;
    use crate::api::routes;
    use crate::clock::system_clock;
    use crate::cluster::{self, ClusterView};
    use crate::dashboard::page::Pages;
    use crate::kv::error::ErrorFields;

    /// Error statuses that the load balancer may return instead of the gateway, besides those of every server. A test
    /// in `lb` checks that the document has them.
    const LB_ERRORS: [u16; 6] = [413, 417, 429, 501, 502, 504];

    #[test]
    fn the_document_is_what_the_code_says() {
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
                crate::scenarios::TAG,
                access::openapi::TAG,
            ],
            errors: &LB_ERRORS,
        };
        let config: Config = settings::try_parse_from(["gateway"]).unwrap();
        let tables = [
            routes::routes(Pages::new(None, "", false).unwrap()).table(),
            crate::report::routes().table(),
            cluster::routes(ClusterView::new(&config, &Default::default()), system_clock()).table(),
            crate::scenarios::routes().table(),
            Access::default().routes().table(),
        ];
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
        check(&Document::derive::<ErrorBody<ErrorFields>>(&about, tables), &file);
    }
}
