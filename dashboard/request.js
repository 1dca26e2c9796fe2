// Requests to the page's own origin.

import { addWords, t } from "/dashboard/i18n.js";
import { checkSession } from "/dashboard/session.js";

addWords({
  "request.status": ["status {status}", "stato {status}"],
  "request.busy": ["the service is unavailable", "il servizio al momento non è disponibile"],
  "request.limit": ["too many requests", "troppe richieste"],
  "request.silent": ["no response", "nessuna risposta"],
});

const READ_TIMEOUT_MS = 4000;
const CHANGE_TIMEOUT_MS = 12_000; // a gateway waits up to 10 s for a stalled disk
const CLOCK_TOLERANCE_SEC = 2; // the header `Date` has whole seconds

let clockOffsetSec = 0;

/**
 * The answer's JSON, read by `parse`; null for 204. An error has the server's own words, the `details` that name a field, and its
 * `status`, which is missing when nothing answered.
 */
export async function request(path, { body, method = body ? "POST" : "GET", headers = {}, onWarning, onTag, parse = JSON.parse } = {}) {
  const signal = AbortSignal.timeout(method === "GET" ? READ_TIMEOUT_MS : CHANGE_TIMEOUT_MS);
  const content = body ? { body: JSON.stringify(body), headers: { "Content-Type": "application/json", ...headers } } : { headers };
  const answer = await fetch(path, { method, signal, ...content }).catch(() => null);
  if (!answer) throw new Error(t("request.silent"));
  const offset = (Date.parse(answer.headers.get("Date")) - Date.now()) / 1000;
  if (Math.abs(offset - clockOffsetSec) > CLOCK_TOLERANCE_SEC) clockOffsetSec = offset;
  if (answer.headers.has("X-Warning")) onWarning?.(answer.headers.get("X-Warning"));
  if (answer.headers.has("ETag")) onTag?.(answer.headers.get("ETag"));
  if (answer.ok) return answer.status === 204 ? null : parse(await answer.text());
  const { status } = answer;
  if (status === 401) checkSession();
  const refusal = await answer.json().catch(() => null);
  throw Object.assign(new Error(refusal?.message ?? refusal?.detail ?? t("request.status", { status })), { status, details: refusal?.details });
}

/** Why a request failed. The usual causes are in the page's language; the server explains the others in English. */
export function causeOf({ status, message }) {
  if (!status) return t("request.silent");
  if (status === 429) return t("request.limit");
  return status > 500 ? t("request.busy") : message;
}

/** The server's time in Unix seconds, roughly, for a page without the stream. */
export const serverTime = () => Date.now() / 1000 + clockOffsetSec;

/** Not `randomUUID`, which needs HTTPS or localhost. */
export const idempotencyKey = () => `page-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;

export const orderPath = (id) => `/deliveries/${encodeURIComponent(id)}`;

const AGAIN_MS = 2000;
const KEPT_MAX = 200;
const answers = new Map();

/** For code that draws again and again: the answer once it is here, undefined until then, null when there is no such thing. */
export function cached(path, maxAgeMs = Infinity) {
  if (answers.size > KEPT_MAX) answers.clear();
  if (!answers.has(path)) answers.set(path, { value: undefined, dueMs: 0 });
  const entry = answers.get(path);
  if (performance.now() >= entry.dueMs) {
    const keep = (value, ms) => Object.assign(entry, { value, dueMs: performance.now() + ms });
    entry.dueMs = Infinity;
    request(path).then((value) => keep(value, maxAgeMs), ({ status }) => ([404, 414, 422].includes(status) ? keep(null, maxAgeMs) : keep(entry.value, AGAIN_MS)));
  }
  return entry.value;
}
