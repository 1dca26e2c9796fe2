//! `/zones`: reads, replaces and resets the city.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use city_file::{Note, Options, Report, Source, Warning};
use city_store::{Follower, Status};
use domain::city::NAME_MAX_CHARS;
use domain::zones::ZonesConfig;
use flate2::Compression;
use http::HeaderMap;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use service::auth::Right;
use service::http::route::{Route, delete, get, put};
use service::http::{ApiError, BodyFormat, Effect, FixedBody, Json, Query, Warnings, body_text, detached};
use tokio::time::timeout;

use super::replace::{Change, blocking};
use super::{Current, UPLOADS_MAX, Zones};
use crate::api::asset::Asset;
use crate::api::body::BodyLimit;
use crate::kv::error::api_error;

const CITY_BODY: BodyLimit = BodyLimit {
    what: "a city",
    max_bytes: city_file::BYTES_MAX,
    // Enough for the largest body at 1 Mbit/s.
    timeout: Duration::from_mins(5),
};

/// Longest wait for one of the [`UPLOADS_MAX`] permits.
const UPLOAD_WAIT: Duration = Duration::from_secs(10);

/// Clients keep the city, but revalidate it each time.
const REVALIDATE: &str = "private, no-cache";

const IF_MATCH_DOC: &str =
    "The `ETag` of `GET /zones`. If the city has changed since, nothing is done and the status is 412";

/// GeoJSON, geozones in ED-269 or ED-318, or a city as `GET /zones` returns it. Several documents form an array.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only describes the body, which `city_file` parses")]
enum CityDocuments {
    One(Map<String, Value>),
    Several(Vec<Map<String, Value>>),
}

#[derive(Deserialize, JsonSchema)]
struct SetQuery {
    /// Only check the documents, and report what they would change.
    #[serde(default)]
    dry_run: bool,
    /// The name of the city, in place of one that the documents give.
    #[schemars(length(max = NAME_MAX_CHARS))]
    name: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct ResetQuery {
    /// Change nothing, and describe the city in use.
    #[serde(default)]
    dry_run: bool,
}

pub(crate) fn routes() -> [Route<Arc<Zones>>; 4] {
    [
        get("/zones", Right::ReadOne, show)
            .doc("getZones", "Get the city: its area, grid, chargers and no-fly zones")
            .header::<String>("If-None-Match", "The `ETag` of an earlier response")
            .response::<ZonesConfig>(200, "The whole city, compressed if the request accepts gzip")
            .response_header(200, "ETag", "Changes with the city")
            .empty(304, "The city has not changed"),
        put("/zones", Right::Admin, set)
            .effect(Effect::Bulk)
            .doc("setZones", "Set the city")
            .description(
                "What the documents do not have, such as the area, is kept, and so are zones that were added. With the document `{\"add\": true}` their zones are added \
                 to the present ones, and `{\"remove\": [NAME]}` removes single zones. The response warns if zones are removed, \
                 or if routes can leave the region whose zones the city knows. The body may be compressed with gzip. \
                 City files may have foreign properties.",
            )
            .header::<String>("If-Match", IF_MATCH_DOC)
            .request::<CityDocuments>()
            .returns(200, "What was read, and what was ignored")
            .errors(&[409, 412, 422]),
        delete("/zones", Right::Admin, reset)
            .effect(Effect::Bulk)
            .doc("resetZones", "Return to the grid of the gateway's settings")
            .header::<String>("If-Match", IF_MATCH_DOC)
            .returns(200, "The city that is in use now")
            .errors(&[409, 412, 422]),
        get("/zones/status", Right::View, status).doc(
            "getZonesStatus",
            "Get a summary of the city, and what is wrong with the stored one",
        ),
    ]
}

async fn show(State(zones): State<Arc<Zones>>, warnings: Warnings, headers: HeaderMap) -> Result<Response, ApiError> {
    let (current, body) = detached(async move {
        let current = zones.load().await.map_err(|error| api_error(&error))?;
        current.snapshot.require_known().map_err(|error| api_error(&error))?;
        let body = current.body().await?;
        Ok((current, body))
    })
    .await?;
    if let Some(problem) = current.snapshot.problem_text() {
        warnings.add(problem);
    }
    Ok((Extension(FixedBody), body.respond(&headers, REVALIDATE)).into_response())
}

impl Current {
    async fn body(&self) -> Result<Asset, ApiError> {
        let (city, tag) = (Arc::clone(&self.snapshot.city), self.snapshot.tag.to_string());
        let write = move || {
            let text = serde_json::to_string(&city).expect("all keys in a city are strings");
            Asset::tagged("application/json", text, tag, Compression::fast())
        };
        self.body.get_or_try_init(|| blocking(write)).await.cloned()
    }
}

async fn status(State(zones): State<Arc<Zones>>) -> Result<Json<Status>, ApiError> {
    detached(async move {
        // `load` fails fast while the KV is down, so requests do not queue for the follower then.
        let verified = async {
            zones.load().await?;
            zones.refresh(Follower::doubt_chunks).await
        };
        let current = verified.await.map_err(|error| api_error(&error))?;
        Ok(Json(zones.status(&current.snapshot)))
    })
    .await
}

async fn set(
    State(zones): State<Arc<Zones>>,
    Query(query): Query<SetQuery>,
    warnings: Warnings,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<Report>, ApiError> {
    // Rejects other compressions than gzip, which `city_file` unpacks itself.
    body_text(BodyFormat::of(&headers), &[], CITY_BODY.max_bytes)?;
    let options = Options { name: query.name, now: (zones.clock)(), ..Options::default() };
    let change = Change { is_dry_run: query.dry_run, is_reset: false, headers };
    let (report, findings) = detached(async move { upload(&zones, &change, body, options).await }).await?;
    for Warning { message, .. } in findings {
        warnings.add(format!("{message}; see notes"));
    }
    Ok(Json(report))
}

async fn upload(
    zones: &Zones,
    change: &Change,
    body: Body,
    options: Options,
) -> Result<(Report, Vec<Warning>), ApiError> {
    let battery_per_km = zones.battery_per_km;
    let Ok(Ok(_permit)) = timeout(UPLOAD_WAIT, zones.uploads.acquire()).await else {
        let detail = format!("{UPLOADS_MAX} other uploads of a city are in progress; retry later");
        return Err(ApiError::unavailable(detail).retry_after_sec(UPLOAD_WAIT.as_secs()));
    };
    let bytes = CITY_BODY.read(body).await?;
    let charset = BodyFormat::of(&change.headers).charset();
    let source = blocking(move || {
        Source::decode_as(city_file::REQUEST_BODY, &bytes, charset).map_err(|error| rejection(&error))
    });
    let sources = [source.await??];
    let import = move |current: &ZonesConfig| match city_file::read(&sources, current, &options, battery_per_km) {
        Ok(import) => Ok((import.city, (import.report, import.warnings))),
        Err(error) => Err(rejection(&error)),
    };
    zones.replace(change, import).await
}

fn rejection(error: &city_file::Error) -> ApiError {
    let detail = error.to_string();
    if error.is_too_large() {
        return ApiError::too_large(detail);
    }
    if error.is_syntax() {
        return ApiError::malformed(detail);
    }
    match error.field() {
        Some(field) => ApiError::invalid(detail).with_field(field),
        None => ApiError::invalid(detail),
    }
}

async fn reset(
    State(zones): State<Arc<Zones>>,
    Query(query): Query<ResetQuery>,
    warnings: Warnings,
    headers: HeaderMap,
) -> Result<Json<Status>, ApiError> {
    let change = Change { is_dry_run: query.dry_run, is_reset: true, headers };
    let (status, lost) = detached(async move {
        let configured = zones.configured.clone();
        let make = move |current: &ZonesConfig| Ok((configured.clone(), Note::of_lost_zones(current, &configured)));
        let lost = zones.replace(&change, make).await?;
        Ok((zones.status(&zones.current().snapshot), lost))
    })
    .await?;
    if let Some(lost) = lost {
        warnings.add(format!("No-fly zones are removed ({} in all), among them {}", lost.count, lost.items[0]));
    }
    Ok(Json(status))
}
