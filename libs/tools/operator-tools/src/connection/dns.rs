//! Resolves a command's host names before its first request, whose timeout would end before a second nameserver is tried.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use http_client::{ALL_NAMESERVERS_TIMEOUT, Url, lookup};
use parking_lot::Mutex;

/// Waits once for each name in a list of URLs. The HTTP client keeps the addresses, and its requests report any error.
pub(super) fn resolve(urls: &str) {
    static TRIED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let is_new = |name: &String| TRIED.lock().insert(name.clone());
    let authority = |url: &str| Some(format!("{}:0", Url::parse(url.trim()).ok()?.domain()?));
    let names: Vec<_> = urls.split(',').filter_map(authority).filter(is_new).collect();
    if names.is_empty() {
        return;
    }
    // On another thread, because the caller may be inside a runtime.
    let resolving = std::thread::Builder::new().spawn(move || {
        if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_time().build() {
            runtime.block_on(join_all(names.iter().map(|name| lookup(name, ALL_NAMESERVERS_TIMEOUT))));
            runtime.shutdown_background();
        }
    });
    drop(resolving.map(std::thread::JoinHandle::join));
}
