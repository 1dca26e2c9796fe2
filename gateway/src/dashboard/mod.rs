//! Serves the dashboard: its files (`page`), the address of its map's `tiles`, and the recent past (`playback`).

pub(crate) mod page;
pub(crate) mod playback;
pub(crate) mod tiles;

use axum::response::Redirect;
use http::HeaderMap;
use service::auth::Right;
use service::http::route::get;
use service::http::{Path, Routes};

/// The routes of the dashboard's files, and of the tracking page.
pub(crate) fn routes(pages: page::Pages) -> Routes {
    let serve = |page: page::Page| move |headers: HeaderMap| async move { page.respond(&headers) };
    let file = async |Path(names): Path<Vec<String>>, headers: HeaderMap| page::file(&names.join("/"), &headers);
    let track = get("/track/{id}", Right::Public, serve(pages.tracking))
        .doc("trackDelivery", "Show a delivery to its customer")
        .description("The page itself reports an unknown `id`.")
        .content(200, "text/html", "A page with the status, a map and the estimated time of arrival")
        .errors(&[404]);
    folder_routes()
        .get("/", Right::Public, async || Redirect::temporary("/dashboard"))
        .get("/dashboard", Right::Public, serve(pages.dashboard))
        .get("/dashboard/", Right::Public, async || Redirect::permanent("/dashboard"))
        .get("/dashboard/{file}", Right::Public, file)
        .get("/dashboard/{version}/{file}", Right::Public, file)
        .hidden()
        .group("deliveries", [track])
}

/// A route for each folder of the dashboard. A single wildcard would make every path below `/dashboard/` public.
fn folder_routes() -> Routes {
    page::folders().into_iter().fold(Routes::new(), |routes, folder| {
        let file = move |Path((version, name)): Path<(String, String)>, headers: HeaderMap| async move {
            page::file(&format!("{version}/{folder}/{name}"), &headers)
        };
        routes.get(&format!("/dashboard/{{version}}/{folder}/{{file}}"), Right::Public, file)
    })
}
