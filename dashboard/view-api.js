// Requests of the Webhooks and Workflows views to the services behind lb.

import { request } from "/dashboard/request.js";

/** Like `JSON.parse`, but a number that JavaScript would round or respell keeps its digits through `JSON.stringify`. */
export function parseExactly(text) {
  return JSON.parse(text, (_, value, context) =>
    typeof value === "number" && context && String(value) !== context.source ? JSON.rawJSON(context.source) : value,
  );
}

export const pretty = (value) => JSON.stringify(value, null, 2);

/** A GET. Empty parameters are left out. */
export function get(path, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value));
  return request(`/api/v1${path}${query.size ? "?" : ""}${query}`, { parse: parseExactly });
}

const changeListeners = [];

/** Calls `listener` after each `send`. */
export const onChange = (listener) => changeListeners.push(listener);

/** A request that changes something. */
export async function send(method, path, body) {
  try {
    return await request(`/api/v1${path}`, { method, body, parse: parseExactly });
  } finally {
    // A request without a response may have taken effect too.
    for (const listener of changeListeners) listener();
  }
}

/** Wraps `read`, so that a slow response never replaces a newer one, and a failure of an outdated request is not reported. */
export function newestOnly(read, show) {
  let started = 0;
  return async () => {
    const own = ++started;
    try {
      const response = await read();
      if (own === started) show(response);
    } catch (error) {
      if (own === started) throw error;
    }
  };
}
