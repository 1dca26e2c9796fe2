//! The route table. A test derives `docs/kv-openapi.json` from it; `UPDATE_GOLDEN=1 cargo test -p kvfront openapi` rewrites the file.

use access::Access;
use axum::extract::DefaultBodyLimit;
use axum::http::Method;
use axum::middleware::from_fn_with_state;
use kv_api::schema::{Attempt, RequestId};
use kv_api::{
    BatchAnswer, ExportQuery, Item, LockChange, PutAnswer, REQUEST_ATTEMPT_HEADER, REQUEST_ID_HEADER, RingStatus,
    ScanAnswer, WatchChange, WatchGap,
};
use service::Tasks;
use service::auth::Right;
use service::http::openapi::SERVICE_TAG;
use service::http::route::{self, Route, delete, get, post, put};
use service::http::{Effect, FastPath, FastPaths, Routes, Server, Traced};
use service::metrics::Metrics;
use service::traces::Tracer;

use super::batch::{self, BATCH_BODY_MAX_BYTES};
use super::state::Api;
use super::{admin, counter, damage, explain, kv, lock, lock_status, overload, prefix, ring_change, watch};
use crate::locks::MAX_LOCK_WAITERS;

const DOCUMENT: &str = include_str!("../../../docs/kv-openapi.json");

/// Added to twice the largest value (a CAS carries two), so that a slightly oversized value gets an error response, not a closed connection.
const BODY_MARGIN_BYTES: usize = 1 << 20;

/// The route of a single key.
const KEY_ROUTE: &str = "/kv/{*key}";

const CONDITIONAL: &str = "`If-Match` and `If-None-Match` take a list of versions as in `ETag`, or `*` for any version. The request \
    succeeds only if the key has one of the versions in `If-Match`, and none of those in `If-None-Match`.";

/// The middleware of a kvfront's ports.
///
/// A traced call has a single span here, however many nodes it contacts. Messages to a node are shared by many operations, so they cannot be
/// attributed to one.
pub(crate) fn server(api: &Api, tasks: Tasks, metrics: Metrics, tracer: Tracer, access: &Access) -> Server {
    Server::new(tasks, metrics, body_limit(api), access.guard()).traced(Traced::Following(tracer))
}

fn body_limit(api: &Api) -> usize {
    2 * api.ops.max_value_bytes + BODY_MARGIN_BYTES
}

/// All routes of the KV API.
pub(crate) fn routes(api: Api, server: &Server, access: &Access) -> FastPaths {
    let body_limit = body_limit(&api);
    // The same handlers as in the table.
    let fast_paths = vec![
        FastPath::prefix(&api, body_limit, (Method::GET, "/kv/", KEY_ROUTE), kv::get_key),
        FastPath::prefix(&api, body_limit, (Method::PUT, "/kv/", KEY_ROUTE), kv::put_key),
        FastPath::exact(&api, body_limit, (Method::POST, "/kv/cas"), kv::cas),
    ];
    server.clone().with_fast_paths(table(api, access), fast_paths)
}

fn table(api: Api, access: &Access) -> Routes {
    // A key may be named `cas`, `incr` or `batch`, and an empty one gets its own error.
    let special = |path| Routes::new().group("keys", one_key(path)).hidden();
    let unless_busy = from_fn_with_state(api.clone(), overload::reject_batch_when_busy);
    let batch = Routes::new().group("keys", [run_batch()]).layered(|router| router.route_layer(unless_busy));
    let batch =
        special("/kv/batch").merge(batch).layered(|router| router.layer(DefaultBodyLimit::max(BATCH_BODY_MAX_BYTES)));
    let health = get("/health", Right::Public, admin::health).doc("getHealth", "Check that the process is alive");
    Routes::new()
        .group(SERVICE_TAG, [health, route::document("/openapi.json", DOCUMENT)])
        .group("cluster", cluster())
        .merge(special("/kv/"))
        .merge(special("/kv/cas"))
        .merge(special("/kv/incr"))
        .group("keys", keys())
        .group("keys", [increment()])
        .group("keys", by_prefix())
        .merge(batch)
        .group("keys", one_key(KEY_ROUTE))
        .group("locks", locks().map(with_request_id))
        .group("locks", lock_reads())
        .merge(Routes::new().group("locks", odd_lock_names()).hidden())
        .with_state(api)
        .merge(access.routes())
}

fn one_key(path: &str) -> [Route<Api>; 3] {
    [
        get(path, Right::Kv, kv::get_key)
            .doc("getKey", "Get the value of a key")
            .response::<Item>(200, "The value")
            .response_header(200, "ETag", "The version")
            .empty(304, "The version is among those in `If-None-Match`")
            .errors(&[404]),
        with_request_id(put(path, Right::Kv, kv::put_key))
            .doc("putKey", "Write a value")
            .response::<PutAnswer>(200, "Written; or rejected by its fence, with `ok` false")
            .response_header(200, "ETag", "The version"),
        with_request_id(delete(path, Right::Kv, kv::delete_key))
            .doc("deleteKey", "Delete a key")
            .returns(200, "Deleted or absent; or rejected, with `ok` false"),
    ]
    .map(|route| route.description(CONDITIONAL).errors(&[412]))
}

fn keys() -> [Route<Api>; 4] {
    let events = "Server-Sent Events: `change` (`WatchChange`), `position` (a heartbeat) and `gap` (`WatchGap`). \
        More than `MAX_WATCHERS` watchers at a time get 503.";
    [
        get("/kv", Right::Kv, kv::scan)
            .doc("scanKeys", "List keys and values in byte order")
            .response::<ScanAnswer>(200, "A page"),
        get("/export", Right::Kv, kv::export)
            .doc("exportKeys", "List keys with their expiry and fence, for backups")
            .description("Without a prefix, it needs the role `admin`.")
            .query::<ExportQuery>(),
        with_request_id(post("/kv/cas", Right::Kv, kv::cas))
            .doc("compareAndSwap", "Write a value if the current one is as expected")
            .returns(200, "Swapped; or rejected, with `ok` false and the current value"),
        get("/watch", Right::Kv, watch::watch)
            .doc("watchKeys", "Stream changes")
            .description(events)
            .header::<String>("Last-Event-ID", "The same as `after`")
            .content(200, "text/event-stream", "An endless stream of events")
            .component::<WatchChange>()
            .component::<WatchGap>(),
    ]
    .map(|route| route.errors(&[422]))
}

fn increment() -> Route<Api> {
    with_request_id(post("/kv/incr", Right::Kv, counter::incr))
        .doc("incrementKey", "Add to an integer")
        .description(
            "An absent key counts as 0. 409 if the value is not a signed 64-bit integer without fraction or exponent, or if the result \
             would not be one. With a `Request-Id`, a retry counts once and returns the original value.",
        )
        .returns(200, "The new value; or rejected by its fence, with `ok` false")
        .errors(&[409, 422])
}

fn by_prefix() -> [Route<Api>; 2] {
    let in_steps = "Not atomic. A request works for about 3 s at most; until it is `complete`, repeat it with `next` as `after`, and add up.";
    let strict = "A `Request-Id` gives 400. After an error, continue at its `next`.";
    [
        get("/count", Right::Kv, prefix::count).doc("countKeys", "Count the keys with a prefix").description(in_steps),
        delete("/kv", Right::Kv, prefix::delete)
            .effect(Effect::Bulk)
            .doc("deletePrefix", "Delete the keys with a prefix")
            .description(&format!("{in_steps} {strict}")),
    ]
    .map(|route| route.errors(&[422]))
}

fn run_batch() -> Route<Api> {
    post("/kv/batch", Right::Kv, batch::batch)
        .doc("runBatch", "Run many operations in one request")
        .description("Operations on one key run in their order, others in parallel. Each takes effect on its own.")
        .response::<BatchAnswer>(200, "A result for each operation")
}

fn locks() -> [Route<Api>; 3] {
    let waiting = format!(
        "With `wait_sec`, the response comes when the lock is granted or the time is up. \
         More than {MAX_LOCK_WAITERS} waiters at a time get 503."
    );
    [
        post("/lock/acquire/{*key}", Right::Kv, lock::acquire)
            .doc("acquireLock", "Acquire a lock")
            .description(&waiting)
            .returns(200, "Acquired; or held by somebody else, with `ok` false"),
        post("/lock/release/{*key}", Right::Kv, lock::release)
            .doc("releaseLock", "Release a lock")
            .returns(200, "It is free; or held by somebody else, with `ok` false"),
        post("/lock/renew/{*key}", Right::Kv, lock::renew)
            .doc("renewLock", "Extend a lock")
            .returns(200, "Renewed; or not held by that token, with `ok` false"),
    ]
}

fn lock_reads() -> [Route<Api>; 3] {
    let events = "Server-Sent Events: `change` (`LockChange`), `position` (a heartbeat) and `gap` (`WatchGap`). \
        The limit on watchers is shared with `/watch`.";
    [
        get("/lock/{*key}", Right::Kv, lock_status::show).doc("getLock", "Get the holder of a lock"),
        get("/locks", Right::Kv, lock_status::list)
            .doc("listLocks", "List the locks that are held, in byte order")
            .errors(&[422]),
        get("/locks/watch", Right::Kv, watch::watch_locks)
            .doc("watchLocks", "Stream changes of locks")
            .description(events)
            .header::<String>("Last-Event-ID", "The same as `after`")
            .content(200, "text/event-stream", "An endless stream of events")
            .component::<LockChange>()
            .errors(&[422]),
    ]
}

/// A lock may be named `acquire/x`, and an empty name gets its own error.
fn odd_lock_names() -> impl Iterator<Item = Route<Api>> {
    let paths = lock_status::VERBS.into_iter().map(|verb| format!("/lock/{verb}/{{*key}}"));
    paths.chain(["/lock/".to_owned()]).map(|path| get(&path, Right::Kv, lock_status::show))
}

fn cluster() -> [Route<Api>; 9] {
    [
        get("/cluster", Right::View, admin::cluster).doc("getCluster", "Get the state of the nodes"),
        get("/ring", Right::View, admin::ring)
            .doc("getRing", "Get the nodes of each partition")
            .errors(&[404]),
        put("/ring", Right::Admin, ring_change::begin)
            .effect(Effect::Bulk)
            .checked_by_handler()
            .doc(
                "changeRing",
                "Add, remove or replace nodes, or change their availability zones or the number of copies",
            )
            .description("A node that `nodes` does not list leaves. A rejected request changes nothing.")
            .response::<RingStatus>(202, "The change has begun, or was under way already")
            .errors(&[404, 409]),
        post("/ring/preview", Right::Admin, ring_change::preview)
            .effect(Effect::Read)
            .doc("previewRingChange", "Show what a change of the ring would move")
            .description("It takes the body of `PUT /ring`, and changes nothing. It contacts no node, so the change may still be rejected.")
            .errors(&[404, 409, 422]),
        get("/ring/change", Right::View, ring_change::show)
            .doc("getRingChange", "Get the ring and the progress of its change")
            .errors(&[404]),
        delete("/ring/change", Right::Admin, ring_change::abandon)
            .effect(Effect::Bulk)
            .checked_by_handler()
            .doc("abandonRingChange", "Abandon the change that is under way")
            .response::<RingStatus>(202, "The old ring stays")
            .errors(&[404, 409, 422]),
        get("/damage", Right::Admin, damage::list)
            .doc("listDamage", "List the keys that a node cannot read")
            .description("Nodes that do not respond are left out.")
            .errors(&[404]),
        post("/damage/rescue", Right::Admin, damage::rescue)
            .effect(Effect::Bulk)
            .checked_by_handler()
            .doc("rescueKey", "Accept the newest surviving copy of an unrestorable key")
            .description("Writes that reached only the damaged nodes are lost. All nodes of the key must respond.")
            .errors(&[404, 409, 422]),
        get("/explain/{*key}", Right::Kv, explain::explain)
            .doc("explainKey", "Show each node's copy of a key")
            .description("This is not a quorum read: a version that fewer than `quorum` nodes hold may be discarded.")
            .errors(&[404]),
    ]
}

/// Adds the headers that make a change safe to retry.
fn with_request_id(route: Route<Api>) -> Route<Api> {
    let id = "A UUID of version 7 that is the same in every attempt, so that the change takes effect once";
    route
        .header::<RequestId>(REQUEST_ID_HEADER, id)
        .header::<Attempt>(REQUEST_ATTEMPT_HEADER, "The number of the attempt, from 1")
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use api_common::ErrorBody;
    use kv_api::{DeletePrefixFailure, PreconditionFailure, QuorumFailure};
    use register::paxos::proposer::Consistency;
    use service::Shutdown;
    use service::http::openapi::testing::check;
    use service::http::openapi::{About, Document};

    use super::*;
    use crate::background::hinted_handoff::tests::coordinator_of;
    use crate::engine::Engine;
    use crate::locks::Waiters;
    use crate::ops::Ops;
    use crate::transport::tests::empty_node;
    use crate::watch::Hub;
    use crate::workers::Workers;

    #[derive(schemars::JsonSchema)]
    #[expect(dead_code, reason = "only its schema is used")]
    struct ErrorFields {
        #[serde(flatten)]
        precondition: Option<PreconditionFailure>,
        #[serde(flatten)]
        quorum: Option<QuorumFailure>,
        #[serde(flatten)]
        progress: Option<DeletePrefixFailure>,
    }

    #[tokio::test]
    async fn the_openapi_document_matches_the_code() {
        let about = About {
            title: "DroneDispatch key-value store",
            version: env!("CARGO_PKG_VERSION"),
            summary: "A replicated, linearizable store of JSON values, with locks.",
            description: "Bodies are JSON. Times are Unix seconds, and names that end in `_sec` are durations. \
                Unknown fields and parameters are named in `warnings`; one that is meant as a condition or an expiry gives 400. \
                In a key in the path, `/` and `:` may be percent-encoded or plain. \
                503 without `outcome` means that nothing was changed.",
            tags: &[
                ("keys", "Values by key"),
                ("locks", "Locks that expire. Their names are separate from keys"),
                ("cluster", "Nodes, and where keys are stored"),
                access::TAG,
            ],
            errors: &[],
        };
        let coordinator = coordinator_of(&[empty_node().await, empty_node().await], 2).await;
        let coordinators = crate::coordinator::CoordinatorHandle::new(Arc::clone(&coordinator), false);
        let ops = Arc::new(Ops {
            engine: Engine::Nodes {
                memory: Box::new(crate::memory::ReadMemory::new(1 << 30, 1, &Metrics::new("test"))),
                scans: Box::new(crate::scan::ScanCache::new(1 << 30, &Metrics::new("test"))),
                hub: Hub::start(
                    Arc::clone(&coordinators),
                    crate::watch::WatcherLimit::Setting(1),
                    std::time::Duration::ZERO,
                    &Tasks::new(Shutdown::new()),
                ),
                workers: Arc::new(Workers::new(&coordinator.ring)),
                coordinators,
            },
            default_consistency: Consistency::Quorum,
            max_value_bytes: kv_api::MAX_VALUE_BYTES,
        });
        let waiters = Waiters::new(Arc::clone(&ops), 1, &Metrics::new("kvfront"), Shutdown::new());
        let routes = table(Api { ops, waiters }, &Access::default());
        let document = Document::derive::<ErrorBody<ErrorFields>>(&about, [routes.table()]);
        check(&document, &Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/kv-openapi.json"));
    }
}
