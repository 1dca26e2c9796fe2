//! Removes surplus slashes from paths: at the end (`/deliveries/`), or doubled behind a base URL that ends
//! with a slash (`//deliveries`). This happens before routing, so it works for every route.
//!
//! There is no redirect, because many clients follow one with a GET and lose the body of their POST.

use axum::Router;
use axum::extract::Request;
use axum::middleware::map_request;
use http::Uri;

use crate::cluster::KEYS_PATH;

/// This path has its own redirect.
const PAGE_FOLDER: &str = "/dashboard/";

/// The same routes, with surplus slashes allowed.
pub(crate) fn forgiven(router: Router) -> Router {
    Router::new()
        .fallback_service(router)
        .layer(map_request(|mut request: Request| async {
            if let Some(uri) = tidied(request.uri()) {
                *request.uri_mut() = uri;
            }
            request
        }))
}

/// The address without surplus slashes; `None` when there are none.
fn tidied(uri: &Uri) -> Option<Uri> {
    let path = tidied_path(uri.path())?;
    let mut parts = uri.clone().into_parts();
    let path_and_query = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    };
    parts.path_and_query = Some(path_and_query.parse().ok()?);
    Uri::from_parts(parts).ok()
}

fn tidied_path(path: &str) -> Option<String> {
    if !path.contains("//") && (!path.ends_with('/') || path == "/" || path == PAGE_FOLDER) {
        return None;
    }
    let begun = format!("/{}", path.trim_start_matches('/'));
    let tidy = if begun.starts_with(KEYS_PATH) {
        // The rest of the path is a key, whose slashes are significant.
        begun
    } else {
        let names: Vec<_> = begun.split('/').filter(|name| !name.is_empty()).collect();
        format!("/{}", names.join("/"))
    };
    (tidy != path).then_some(tidy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slashes_too_many_go() {
        for (given, expected) in [
            ("/deliveries/", "/deliveries"),
            ("//deliveries", "/deliveries"),
            ("/deliveries//x//", "/deliveries/x"),
            ("/deliveries/?limit=1&after=a//b/", "/deliveries?limit=1&after=a//b/"),
            ("//", "/"),
            ("//cluster/keys/a//b/", "/cluster/keys/a//b/"),
        ] {
            let tidy = tidied(&given.parse().unwrap()).unwrap();
            assert_eq!(tidy, expected, "{given}");
        }
        for fine in [
            "/",
            "/deliveries",
            "/deliveries?after=//",
            "/dashboard/",
            "/dashboard/v/app.js",
            "/cluster/keys/a//b/",
            "/deliveries/a%2F",
        ] {
            assert_eq!(tidied(&fine.parse().unwrap()), None, "{fine}");
        }
    }
}
