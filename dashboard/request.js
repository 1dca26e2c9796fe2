// Requests to the page's own origin.

import { addWords, t } from "/dashboard/i18n.js";

addWords({
  "request.status": ["status {status}", "stato {status}"],
  "request.silent": ["no answer", "nessuna risposta"],
});

const READ_TIMEOUT_MS = 4000;
const CHANGE_TIMEOUT_MS = 12_000; // a gateway waits up to 10 s for a stalled disk

/** The answer's JSON. An error has the server's own words and its `status`, which is missing when nothing answered. */
export async function request(path, { body, method = body ? "POST" : "GET", headers = {} } = {}) {
  const signal = AbortSignal.timeout(method === "GET" ? READ_TIMEOUT_MS : CHANGE_TIMEOUT_MS);
  const content = body ? { body: JSON.stringify(body), headers: { "Content-Type": "application/json", ...headers } } : { headers };
  const answer = await fetch(path, { method, signal, ...content }).catch(() => null);
  if (!answer) throw new Error(t("request.silent"));
  if (answer.ok) return answer.json();
  const { status } = answer;
  const refusal = await answer.json().catch(() => null);
  throw Object.assign(new Error(refusal?.message ?? refusal?.detail ?? t("request.status", { status })), { status });
}

/** Not `randomUUID`, which needs HTTPS or localhost. */
export const idempotencyKey = () => `page-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;

export const orderPath = (id) => `/deliveries/${encodeURIComponent(id)}`;

const AGAIN_MS = 2000;
const KEPT_MAX = 200;
const answers = new Map();

/** For code that draws again and again: the answer once it is here, undefined until then, null when there is no such thing. */
export function cached(path) {
  if (answers.has(path)) return answers.get(path);
  if (answers.size >= KEPT_MAX) answers.clear();
  answers.set(path, undefined);
  request(path).then(
    (answer) => answers.set(path, answer),
    ({ status }) => ([404, 414, 422].includes(status) ? answers.set(path, null) : setTimeout(() => answers.delete(path), AGAIN_MS)),
  );
  return undefined;
}
