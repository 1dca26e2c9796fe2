//! Limits that several fields share, for `#[schemars(with = …)]`.

#![expect(dead_code, reason = "these types are only described, never built")]

use std::collections::BTreeMap;

use api_common::checks::{ITEMS_MAX, NAME_MAX};
use schemars::JsonSchema;

use crate::values::ENDPOINTS_MAX;
use crate::values::TEXT_MAX;

#[derive(JsonSchema)]
#[schemars(inline, example = &"my-shop")]
pub(crate) struct Name(#[schemars(length(max = NAME_MAX), pattern("^[A-Za-z0-9_-]+$"))] String);

/// One line of text.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct Line<const MAX: usize>(
    #[schemars(length(min = 1, max = MAX), pattern(r"^[^\u0000-\u001f\u007f-\u009f]+$"))] String,
);

#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct Lines(#[schemars(length(max = ITEMS_MAX))] Vec<Line<NAME_MAX>>);

/// `http` and internal addresses work only where the settings allow them.
#[derive(JsonSchema)]
#[schemars(inline, example = &"https://shop.example/hook")]
pub(crate) struct Url(
    #[schemars(length(max = TEXT_MAX), pattern("^https?://[^/]+"))]
    String,
);

/// Its form depends on the protocol:
///
/// - `REST`, `SLACK`: `https://HOST/PATH`
/// - `EMAIL`: e-mail addresses, separated by commas
/// - `AMQP`: `EXCHANGE/ROUTING_KEY`, or the name of a queue
/// - `S3`: `https://SERVER/BUCKET/FOLDER`
/// - `SFTP`: `sftp://USER@SERVER/FOLDER`, or `/~/FOLDER` below the home
/// - `KAFKA`: `kafkas://HOST:PORT/TOPIC`, or `kafka://…` without TLS
/// - `JDBC`: `jdbc:postgresql://HOST/DATABASE?user=USER&table=TABLE` or `postgres://USER@HOST/DATABASE?table=TABLE`
/// - `MOBILE_PUSH`: `https://SERVER/TOPIC` of ntfy
///
/// `http` and internal addresses work only where the settings allow them.
#[derive(JsonSchema)]
#[schemars(inline, example = &"https://shop.example/hook")]
pub(crate) struct Endpoint(#[schemars(length(min = 1, max = TEXT_MAX))] String);

/// The default is POST.
#[derive(JsonSchema)]
#[schemars(inline, rename_all = "UPPERCASE")]
pub(crate) enum Method {
    Post,
    Put,
    Patch,
}

/// Your own headers. Those that describe the message, such as `Content-Type`, cannot be set.
#[derive(JsonSchema)]
#[schemars(inline, extend("maxProperties" = ITEMS_MAX, "propertyNames" = {"pattern": "^[A-Za-z0-9_-]+$"}))]
pub(crate) struct Headers(BTreeMap<String, HeaderValue>);

/// Your own headers. Those that describe the message, such as `Content-Type`, cannot be set. `PUT` replaces all of them; `PATCH`
/// changes those that it names, and `null` removes one.
#[derive(JsonSchema)]
#[schemars(inline, extend("maxProperties" = ITEMS_MAX, "propertyNames" = {"pattern": "^[A-Za-z0-9_-]+$"}))]
pub(crate) struct HeadersChange(BTreeMap<String, Option<HeaderValue>>);

/// `whsec_` and 24 to 64 random bytes in base64.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct WebhookSecret(#[schemars(pattern(WEBHOOK_SECRET))] String);

/// 8 to 21 groups of three bytes, and one or two more bytes where they fit.
const WEBHOOK_SECRET: &str = "^whsec_(([A-Za-z0-9+/]{4}){8,21}([A-Za-z0-9+/][AQgw]==)?\
                              |([A-Za-z0-9+/]{4}){8,20}[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)$";

#[derive(JsonSchema)]
#[schemars(inline)]
struct HeaderValue(#[schemars(pattern(r"^[^\u0000-\u0008\u000a-\u001f\u007f]*$"))] String);

/// From a path in the message, such as `data.total`, to the path that the value gets instead.
#[derive(JsonSchema)]
#[schemars(inline, extend("maxProperties" = ITEMS_MAX / 2))]
#[schemars(extend("propertyNames" = Line::<NAME_MAX>::json_schema(generator)))]
pub(crate) struct FieldMapping(BTreeMap<String, Line<NAME_MAX>>);

/// Paths such as `data.items.price`. A name applies to each item of a list; `*` stands for every field or item.
#[derive(JsonSchema)]
#[schemars(inline, example = ["data.reference"])]
pub(crate) struct MaskedFields(#[schemars(length(max = ITEMS_MAX))] Vec<MaskedField>);

#[derive(JsonSchema)]
#[schemars(inline)]
struct MaskedField(#[schemars(length(max = NAME_MAX), pattern(MASKED_FIELD))] String);

const MASKED_FIELD: &str =
    r"^data(\.(\*|[^.*\[\]\u0000-\u0020\u007f-\u009f]+( +[^.*\[\]\u0000-\u0020\u007f-\u009f]+)*))+$";

#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct FurtherUrls(#[schemars(length(max = ENDPOINTS_MAX))] Vec<Url>);

/// A day in UTC, or a time with its zone. A day as the end of a period includes that day.
#[derive(JsonSchema)]
#[schemars(inline, example = &"2026-12-01", example = &"2026-12-01T09:30:00Z")]
pub(crate) struct Date(#[schemars(pattern(DATE))] String);

const DATE: &str =
    "^[2-9][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])(T([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]Z)?$";

#[derive(JsonSchema)]
#[schemars(inline)]
pub(crate) struct Address(#[schemars(length(max = TEXT_MAX))] String);
