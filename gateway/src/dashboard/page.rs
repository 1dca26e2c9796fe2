//! The dashboard's files, compiled into the program.
//!
//! They are compressed at start. References between them get a version, the hash of all files, into their
//! path. So browsers can cache them for a year and never mix two releases, without a build step.

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_SECURITY_POLICY, InvalidHeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue};
use service::http::ApiError;

use super::tiles::Tiles;
use crate::api::asset::Asset;
use crate::hash::stable_hash;

/// The page loads from its own origin only, runs no inline script or style, cannot turn text into markup, and
/// cannot be framed.
const POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; object-src 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

/// The element through which the page gets `TILE_URL` and `TILE_ATTRIBUTION`.
const NO_TILES: &str = "<meta name=\"tiles\" content=\"\" data-by=\"\">";

/// The element that tells the page to ask for a key.
const LOGIN: &str = "<meta name=\"login\">";

/// For paths with the current version: their content never changes.
const IMMUTABLE: &str = "public, max-age=31536000, immutable";
/// For paths without it: browsers revalidate each time, and the entity tag makes that cheap.
const REVALIDATE: &str = "no-cache";

/// Enough hex digits to tell releases apart. Nearly every file contains them, and they do not compress.
const VERSION_DIGITS: usize = 8;

/// The paths and contents of the files in the folder `dashboard`, as listed by `build.rs`.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/dashboard_files.rs"));

/// The paths of the dashboard's subfolders.
pub(crate) fn folders() -> BTreeSet<&'static str> {
    FILES.iter().filter_map(|(path, _)| Some(path.rsplit_once('/')?.0)).collect()
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    }
}

/// All files, and the version in the paths between them.
struct Assets {
    version: String,
    files: HashMap<&'static str, Asset>,
}

static ASSETS: LazyLock<Assets> = LazyLock::new(Assets::prepare);

impl Assets {
    fn prepare() -> Self {
        let all: Vec<u8> = FILES.iter().flat_map(|(_, content)| content.bytes()).collect();
        let version = stable_hash(&all)[..VERSION_DIGITS].to_owned();
        let own = format!("\"/dashboard/{version}/");
        let files = FILES.iter().map(|(name, content)| {
            let text = content.replace("\"/dashboard/", &own);
            (*name, Asset::new(media_type(name), text))
        });
        Self { files: files.collect(), version }
    }
}

/// The pages with a map, as this gateway serves them.
pub(crate) struct Pages {
    pub(crate) dashboard: Page,
    /// For the customer of one order.
    pub(crate) tracking: Page,
}

impl Pages {
    /// With tiles, the pages get their address and may load pictures from their server, but from no other.
    ///
    /// # Errors
    /// When the policy is not a valid header value, which the checks of [`Tiles`] prevent.
    pub(crate) fn new(tiles: Option<Tiles>, attribution: &str, needs_login: bool) -> Result<Self, InvalidHeaderValue> {
        let (meta, policy) = match tiles {
            None => (NO_TILES.to_owned(), HeaderValue::from_static(POLICY)),
            Some(Tiles { template, origin }) => (
                format!(r#"<meta name="tiles" content="{}" data-by="{}">"#, escaped(&template), escaped(attribution)),
                HeaderValue::try_from(format!("{POLICY}; img-src 'self' {origin}"))?,
            ),
        };
        let meta = if needs_login { meta + LOGIN } else { meta };
        let page = |name: &str| {
            let html = String::from_utf8_lossy(&ASSETS.files[name].plain).replace(NO_TILES, &meta);
            Page::new(html, policy.clone())
        };
        Ok(Self { dashboard: page("index.html"), tracking: page("track.html") })
    }
}

/// An HTML page.
#[derive(Clone)]
pub(crate) struct Page {
    asset: Asset,
    /// Content-Security-Policy.
    policy: HeaderValue,
}

impl Page {
    pub(crate) fn new(html: String, policy: HeaderValue) -> Self {
        let asset = Asset::new(media_type(".html"), html);
        Self { asset, policy }
    }

    /// The page, or 304 when the browser has it already.
    pub(crate) fn respond(&self, request: &HeaderMap) -> Response {
        respond(&self.asset, request, REVALIDATE, self.policy.clone())
    }
}

/// Escapes text for an element, or for an attribute in double quotes.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&lt;")
}

/// The file at `NAME` or `VERSION/NAME`, or 304 when the browser has it already. A path with another version comes
/// from a page that another release sent. It gets the current file, which must not be cached.
pub(crate) fn file(path: &str, request: &HeaderMap) -> Response {
    let found = ASSETS.files.get(path).map(|asset| (asset, REVALIDATE)).or_else(|| {
        let (version, name) = path.split_once('/')?;
        Some((ASSETS.files.get(name)?, if version == ASSETS.version { IMMUTABLE } else { REVALIDATE }))
    });
    match found {
        Some((asset, cache_control)) => respond(asset, request, cache_control, HeaderValue::from_static(POLICY)),
        None => ApiError::not_found("Not Found").into_response(),
    }
}

fn respond(asset: &Asset, request: &HeaderMap, cache_control: &'static str, policy: HeaderValue) -> Response {
    let mut response = asset.respond(request, cache_control);
    let headers = response.headers_mut();
    headers.insert(CONTENT_SECURITY_POLICY, policy);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

#[cfg(test)]
mod tests {
    use http::header::{ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, ETAG, IF_NONE_MATCH};

    use super::*;

    fn versioned(version: &str, name: &str, request: &HeaderMap) -> Response {
        file(&format!("{version}/{name}"), request)
    }

    #[test]
    fn a_file_in_a_folder_is_found_with_and_without_a_version() {
        let tag = |path: &str| file(path, &HeaderMap::new()).headers()[ETAG].clone();
        assert_eq!(tag("0123/webhooks/form-words.js"), tag("webhooks/form-words.js"));
        assert_ne!(tag("webhooks/api.js"), tag("api.js"), "a folder is not a version");
    }

    #[test]
    fn every_file_that_is_referred_to_is_served() {
        for (name, text) in FILES {
            for reference in text.split('"').filter_map(|part| part.strip_prefix("/dashboard/")) {
                assert!(ASSETS.files.contains_key(reference), "{name} refers to {reference}");
            }
            assert!(!text.contains("innerHTML"), "{name}: data must not become markup");
            // A namespace, and a command that is shown as text. Neither is fetched.
            let foreign =
                text.replace("http://www.w3.org/", "").replace("ring add kvstore_d=http://kvstore_d:9000", "");
            assert!(!foreign.contains("http://") && !foreign.contains("https://"), "{name}: own origin only");
        }
    }

    #[test]
    fn a_matching_etag_gets_304() {
        let first = file("app.js", &HeaderMap::new());
        assert_eq!(first.headers()[X_CONTENT_TYPE_OPTIONS], "nosniff");
        assert!(first.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap().starts_with("default-src 'self'"));
        let mut request = HeaderMap::new();
        request.insert(IF_NONE_MATCH, first.headers()[ETAG].clone());
        assert_eq!(file("app.js", &request).status(), 304);
        assert_eq!(file("style.css", &request).status(), 200);
        assert_eq!(file("nothing.js", &request).status(), 404);
    }

    #[test]
    fn the_page_gets_the_tile_url_and_its_policy_allows_that_server() {
        let request = HeaderMap::new();
        let plain = Pages::new(None, "nobody", false).unwrap().dashboard;
        assert_eq!(plain.respond(&request).headers()[CONTENT_SECURITY_POLICY], POLICY);
        assert!(String::from_utf8_lossy(&plain.asset.plain).contains(NO_TILES));
        let tiles = Tiles::parse("https://tiles.example/{z}/{x}/{y}.png?a=1&b=2").unwrap();
        let home = Pages::new(tiles, "© \"A\" & <B>", false).unwrap().dashboard;
        let policy = home.respond(&request).headers()[CONTENT_SECURITY_POLICY].clone();
        let policy = policy.to_str().unwrap();
        assert_eq!(policy.strip_prefix(POLICY), Some("; img-src 'self' https://tiles.example"));
        let text = String::from_utf8_lossy(&home.asset.plain).into_owned();
        assert!(text.contains("content=\"https://tiles.example/{z}/{x}/{y}.png?a=1&amp;b=2\""), "{text}");
        assert!(text.contains("data-by=\"© &quot;A&quot; &amp; &lt;B>\""), "{text}");
        assert_ne!(home.asset.tag, plain.asset.tag);
        assert_eq!(file("app.js", &request).headers()[CONTENT_SECURITY_POLICY], POLICY);
    }

    /// Largest sum of the files that browsers get at the start, bytes.
    const ZIPPED_MAX: usize = 170 * 1024;
    /// The files whose names begin so are loaded when their view is first shown. These views share those with `view-`. The experiments
    /// need fault injection too, and `track.` is the customer's page. The code of `cluster` follows the start.
    const LAZY_PREFIXES: [&str; 7] = ["cluster", "steps/", "webhooks/", "workflows/", "view-", "experiments", "track."];
    /// Largest sum of the files with one of those prefixes, bytes.
    const LAZY_ZIPPED_MAX: usize = 40 * 1024;

    #[test]
    fn the_page_refers_to_immutable_versioned_files() {
        let page = String::from_utf8_lossy(&ASSETS.files["index.html"].plain).into_owned();
        let own = format!("/dashboard/{}/", ASSETS.version);
        assert!(page.contains(&format!("{own}app.js")), "{page}");
        let mut request = HeaderMap::new();
        let plain = versioned(&ASSETS.version, "app.js", &request);
        assert_eq!(plain.headers()[CACHE_CONTROL], IMMUTABLE);
        assert!(!plain.headers().contains_key(CONTENT_ENCODING));
        assert_eq!(versioned("0123", "app.js", &request).headers()[CACHE_CONTROL], REVALIDATE);
        assert_eq!(file("index.html", &request).headers()[CACHE_CONTROL], REVALIDATE);
        request.insert(ACCEPT_ENCODING, HeaderValue::from_static("br, gzip;q=0.5"));
        let zipped = versioned(&ASSETS.version, "app.js", &request);
        assert_eq!(zipped.headers()[CONTENT_ENCODING], "gzip");
        assert_ne!(zipped.headers()[ETAG], plain.headers()[ETAG]);
        request.insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip;q=0"));
        assert!(!file("app.js", &request).headers().contains_key(CONTENT_ENCODING));
    }

    #[test]
    fn the_compressed_files_stay_within_their_size_limits() {
        // The cluster view's markup is in the page, so its texts and styles come at the start.
        let is_early = |name: &str| name.starts_with("cluster") && (name.contains("-words.") || name.contains(".css"));
        let prefix_of =
            |name: &str| LAZY_PREFIXES.into_iter().find(|prefix| name.starts_with(prefix) && !is_early(name));
        let lazy = LAZY_PREFIXES.map(|prefix| (Some(prefix), LAZY_ZIPPED_MAX));
        for (prefix, limit) in lazy.into_iter().chain([(None, ZIPPED_MAX)]) {
            let files = ASSETS.files.iter().filter(|(name, _)| prefix_of(name) == prefix);
            let zipped: usize = files.map(|(_, asset)| asset.zipped.len()).sum();
            assert!(zipped > 0 && zipped < limit, "{zipped} bytes; the limit is {limit}");
        }
    }
}
