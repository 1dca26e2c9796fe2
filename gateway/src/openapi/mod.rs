//! The description of the API: `/openapi.json` (OpenAPI 3.1) for programs, and the page `/docs` for people.
//!
//! The document is `docs/openapi.json`. A test in [`crate::routes`] derives it from the routes and their types and compares the two.
//! `UPDATE_GOLDEN=1 cargo test -p gateway openapi` regenerates the file.

mod example;
mod html;
mod page;
mod schema;

use std::sync::Arc;

use http::HeaderMap;
use service::auth::Right;
use service::http::route::{Route, document, get};

use self::page::{DOCUMENT, Reference};
use crate::zones::Zones;

/// `is_closed`: whether the installation requires a key.
pub(crate) fn routes(zones: Arc<Zones>, is_closed: bool) -> [Route<()>; 2] {
    let reference = Arc::new(Reference::new(is_closed));
    let docs = move |headers: HeaderMap| async move { reference.respond(&zones.known(), &headers) };
    [
        document("/openapi.json", DOCUMENT),
        get("/docs", Right::Public, docs).doc("getDocs", "Show the reference of all four APIs").content(
            200,
            "text/html",
            "A page",
        ),
    ]
}
