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
pub(crate) fn normalize_paths(router: Router) -> Router {
    Router::new().fallback_service(router).layer(map_request(|mut request: Request| async {
        if let Some(uri) = normalized(request.uri()) {
            *request.uri_mut() = uri;
        }
        request
    }))
}

/// The address without surplus slashes; `None` when there are none.
fn normalized(uri: &Uri) -> Option<Uri> {
    let path = normalized_path(uri.path())?;
    let mut parts = uri.clone().into_parts();
    let path_and_query = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    };
    parts.path_and_query = Some(path_and_query.parse().ok()?);
    Uri::from_parts(parts).ok()
}

fn normalized_path(path: &str) -> Option<String> {
    if !path.contains("//") && (!path.ends_with('/') || path == "/" || path == PAGE_FOLDER) {
        return None;
    }
    let rooted = format!("/{}", path.trim_start_matches('/'));
    let normal = if rooted.starts_with(KEYS_PATH) {
        // The rest of the path is a key, whose slashes are significant.
        rooted
    } else {
        let names: Vec<_> = rooted.split('/').filter(|name| !name.is_empty()).collect();
        format!("/{}", names.join("/"))
    };
    (normal != path).then_some(normal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_surplus_slashes_are_removed() {
        for (given, expected) in [
            ("/deliveries/", "/deliveries"),
            ("//deliveries", "/deliveries"),
            ("/deliveries//x//", "/deliveries/x"),
            ("/deliveries/?limit=1&after=a//b/", "/deliveries?limit=1&after=a//b/"),
            ("//", "/"),
            ("//cluster/keys/a//b/", "/cluster/keys/a//b/"),
        ] {
            let normal = normalized(&given.parse().unwrap()).unwrap();
            assert_eq!(normal, expected, "{given}");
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
            assert_eq!(normalized(&fine.parse().unwrap()), None, "{fine}");
        }
    }
}
