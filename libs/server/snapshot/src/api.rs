//! Serves the routes of [`crate::protocol`].

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use access::Access;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderName;
use axum::response::{IntoResponse, Response};
use db::{Database, DbError, Migrations, Transaction};
use error::Error;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, Stream, StreamExt as _};
use schemars::JsonSchema;
use serde::Serialize;
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{ApiError, Effect, Json, Routes, Server, Table, health, serve_router, with_coded_errors};
use service::metrics::Metrics;
use service::tasks::RESTORE_ONLY_HEADER;
use service::{Shutdown, Tasks};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep};

use crate::export::{self, Output};
use crate::import;
use crate::protocol::{Begin, Finish, HOLD_MAX_SEC, HoldRequest, Line, PAGE_MAX_BYTES, Rows, Service, Status};
use crate::tables::{Schema, WORKERS};

/// A page, with room for the rest of its request.
const BODY_MAX_BYTES: usize = PAGE_MAX_BYTES + (64 << 10);
/// Lines of a snapshot that may wait for the client.
const BUFFERED_LINES: usize = 4;
/// The interval of the line breaks that confirm a hold. Writing them also detects a closed connection.
const CONFIRM_EVERY: Duration = Duration::from_millis(20);
/// Longer than the interval of a worker's heartbeat.
const HEARTBEAT_WAIT: Duration = Duration::from_secs(3);

const WAITING: &str = "this service only accepts a restore; run `dronedispatch restore` to its end, then restart the service \
                       without FOR_RESTORE";

/// The tag of these routes in an OpenAPI document, and its description.
pub const TAG: (&str, &str) = (
    "backup",
    "For `dronedispatch backup` and `restore`. The restore routes exist only with `FOR_RESTORE=1` or during a restore",
);

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Accepted {}

/// Snapshots that are read at the same time. Each occupies a thread and a connection to the database.
const EXPORTS_MAX: usize = 2;

/// The backup routes of one service. Clones share them.
#[derive(Debug, Clone)]
pub struct Snapshots {
    service: Service,
    db: Database,
    schema: Schema,
    exports: Arc<Semaphore>,
    accepts_restore: bool,
}

impl Snapshots {
    /// `self_filled` names the tables that have rows although nobody has used the service. A database with rows only there counts as
    /// empty.
    #[must_use]
    pub fn new(service: Service, db: Database, migrations: Migrations, self_filled: &'static [&'static str]) -> Self {
        Self {
            service,
            schema: Schema { migrations, self_filled, is_postgres: db.is_shared() },
            db,
            exports: Arc::new(Semaphore::new(EXPORTS_MAX)),
            accepts_restore: false,
        }
    }

    /// The routes that a running service has. All need the role `admin`.
    pub fn routes(&self) -> Routes {
        let mut routes = backup_routes(self.service);
        if self.accepts_restore {
            routes = routes.merge(restore_routes(self.service));
        }
        routes.with_state(self.clone())
    }

    /// Whether a restore has begun and not finished. The service must then run [`Self::serve_restore`] and nothing else.
    ///
    /// # Errors
    /// Those of the database.
    pub fn is_half_restored(&self) -> BoxFuture<'_, Result<bool, DbError>> {
        let schema = self.schema;
        Box::pin(self.db.read(move |tx| import::is_unfinished(tx, schema)))
    }

    /// Serves backups and restores until `shutdown`. The service is not ready, and the rest of its API responds with 503.
    pub fn serve_restore(self, listener: TcpListener, access: &Access, shutdown: Shutdown) -> BoxFuture<'_, ()> {
        let snapshots = Self { accepts_restore: true, ..self };
        Box::pin(serve_restore(snapshots, listener, access, shutdown))
    }
}

/// All backup and restore routes of a service, for its OpenAPI document.
#[must_use]
pub fn table(service: Service) -> Table {
    backup_routes(service).merge(restore_routes(service)).table()
}

fn backup_routes(service: Service) -> Routes<Snapshots> {
    let path = |route| format!("{}{route}", service.path());
    let routes = [
        get(&path(""), Right::Admin, status).doc("getBackupStatus", "Get the state of the database"),
        post(&path("/hold"), Right::Admin, hold).doc("holdResults", "Pause the recording of job results").content(
            200,
            "text/plain",
            "Line breaks. Closing the connection ends the hold",
        ),
        post(&path("/snapshot"), Right::Admin, snapshot)
            .effect(Effect::Read)
            .doc("takeSnapshot", "Read all rows as of one moment")
            .content(200, "text/plain", "Lines of JSON: one `head`, any number of `page`, and `end` or `failed`"),
    ];
    Routes::new().group(TAG.0, routes)
}

fn restore_routes(service: Service) -> Routes<Snapshots> {
    let path = |route| format!("{}/restore/{route}", service.path());
    let routes = [
        post(&path("begin"), Right::Admin, begin).doc("beginRestore", "Begin a restore"),
        post(&path("rows"), Right::Admin, add_rows).doc("restoreRows", "Add rows to a restore"),
        post(&path("finish"), Right::Admin, finish).doc("finishRestore", "Finish a restore"),
    ];
    Routes::new().group(TAG.0, routes.map(|route| route.effect(Effect::Bulk).errors(&[404, 409])))
}

async fn serve_restore(snapshots: Snapshots, listener: TcpListener, access: &Access, shutdown: Shutdown) {
    const REST: &str = "/api/v1/{*rest}";
    if snapshots.is_half_restored().await.unwrap_or(false) {
        tracing::warn!(service = %snapshots.service, "the database holds only a part of a backup: {WAITING}");
    } else {
        tracing::info!(service = %snapshots.service, "{WAITING}");
    }
    let tasks = Tasks::new(shutdown.clone());
    access.start(&tasks);
    tasks.check("restore", Duration::ZERO).failed(WAITING);
    let reject = || async {
        ApiError::unavailable(WAITING)
            .retry_after_sec(10)
            .with_header(HeaderName::from_static(RESTORE_ONLY_HEADER), 1.into())
    };
    let routes = snapshots
        .routes()
        .get("/health", Right::Public, health)
        .get("/health/live", Right::Public, health)
        .get(REST, Right::Public, reject)
        .post(REST, Right::Public, reject)
        .put(REST, Right::Public, reject)
        .patch(REST, Right::Public, reject)
        .delete(REST, Right::Public, reject);
    let metrics = Metrics::new(snapshots.service.name());
    let router = Server::new(tasks.clone(), metrics, BODY_MAX_BYTES, access.guard()).router(routes);
    serve_router(listener, with_coded_errors(router), access.limits(), shutdown).await;
    tasks.stop().await;
}

async fn status(State(snapshots): State<Snapshots>) -> Result<Json<Status>, ApiError> {
    let (schema, accepts_restore) = (snapshots.schema, snapshots.accepts_restore);
    let status = snapshots.db.read::<_, Error>(move |tx| {
        Ok(Status {
            version: schema.newest_version(),
            accepts_restore,
            is_empty: schema.is_empty(tx)?,
            restore: import::progress(tx, schema)?.map(Into::into),
        })
    });
    Ok(Json(status.await?))
}

/// The hold lasts as long as the response. So it needs no second request, which lb might send to another process.
async fn hold(State(snapshots): State<Snapshots>, Json(request): Json<HoldRequest>) -> Result<Response, ApiError> {
    if !(1..=HOLD_MAX_SEC).contains(&request.timeout_sec) {
        let issue = format!("it is {}; expected 1 to {HOLD_MAX_SEC}", request.timeout_sec);
        return Err(Error::invalid("timeout_sec", issue).into());
    }
    let timeout = Duration::from_secs(request.timeout_sec);
    let deadline = Instant::now() + timeout;
    let hold = snapshots.db.hold_results(timeout).await.map_err(Error::from)?;
    Ok(streamed(stream::unfold(hold, move |hold| async move {
        sleep(CONFIRM_EVERY).await;
        (Instant::now() < deadline && hold.is_held()).then(|| (b"\n".to_vec(), hold))
    })))
}

async fn snapshot(State(snapshots): State<Snapshots>) -> Result<Response, ApiError> {
    let permit = Arc::clone(&snapshots.exports).try_acquire_owned();
    let permit = permit.map_err(|_| ApiError::unavailable("other backups are running").retry_after_sec(10))?;
    let (sender, mut lines) = mpsc::channel(BUFFERED_LINES);
    tokio::spawn(async move {
        let (schema, output) = (snapshots.schema, Output(sender.clone()));
        let exported = snapshots.db.snapshot(move |tx| export::run(tx, schema, &output));
        if let Err(error) = exported.await {
            tracing::warn!(%error, "a snapshot is incomplete");
            // This fails only if the client has gone.
            drop(sender.send(Err(error)).await);
        }
        drop(permit);
    });
    let head = lines.recv().await;
    let head = head.ok_or_else(|| ApiError::internal("the snapshot could not be started"))??;
    let rest = stream::poll_fn(move |context| lines.poll_recv(context)).map(|line| {
        line.unwrap_or_else(|error| {
            let detail = ApiError::from(error).detail;
            export::encode(&Line::Failed { detail })
        })
    });
    Ok(streamed(stream::iter([head]).chain(rest)))
}

fn streamed(lines: impl Stream<Item = Vec<u8>> + Send + 'static) -> Response {
    let body = Body::from_stream(lines.map(Ok::<_, Infallible>));
    // Without the second header, nginx would hold the lines back.
    let headers = [("content-type", "text/plain; charset=utf-8"), ("x-accel-buffering", "no")];
    (headers, body).into_response()
}

async fn begin(State(snapshots): State<Snapshots>, Json(begin): Json<Begin>) -> Result<Json<Status>, ApiError> {
    if is_in_use(&snapshots).await.map_err(Error::from)? {
        return Err(ApiError::conflict(format!(
            "another {} works on this database; stop it, or start it with FOR_RESTORE=1 too",
            snapshots.service
        )));
    }
    let schema = snapshots.schema;
    snapshots.db.write(move |tx| import::begin(tx, schema, &begin)).await?;
    status(State(snapshots)).await
}

/// Whether the heartbeat of a worker changes. A worker that was killed leaves its row behind.
async fn is_in_use(snapshots: &Snapshots) -> Result<bool, DbError> {
    let beats = |tx: &mut dyn Transaction| tx.query(&format!("SELECT name, beat FROM {WORKERS} ORDER BY name"), &[]);
    let before = snapshots.db.read(beats).await?;
    if before.is_empty() || !snapshots.db.is_shared() {
        return Ok(false);
    }
    sleep(HEARTBEAT_WAIT).await;
    Ok(snapshots.db.read(beats).await? != before)
}

async fn add_rows(State(snapshots): State<Snapshots>, Json(rows): Json<Rows>) -> Result<Json<Accepted>, ApiError> {
    let schema = snapshots.schema;
    snapshots.db.write(move |tx| import::add(tx, schema, &rows)).await?;
    Ok(Json(Accepted {}))
}

async fn finish(State(snapshots): State<Snapshots>, Json(finish): Json<Finish>) -> Result<Json<Status>, ApiError> {
    let schema = snapshots.schema;
    let finished = snapshots.db.write(move |tx| import::finish(tx, schema, &finish));
    finished.await?;
    status(State(snapshots)).await
}
