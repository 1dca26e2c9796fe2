// Requests of the Webhooks view to the distributor.

import { request } from "/dashboard/request.js";
import { mayOperate, ownTenant } from "/dashboard/session.js";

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

/** Whether a row belongs to the user's tenant. Those of other tenants can only be read. */
export const isOwn = ({ tenant }) => !ownTenant() || !tenant || tenant === ownTenant();

export const mayChange = (row) => mayOperate() && isOwn(row);

/** Only staff log in to this page, and those of the tenant `default` read the others' rows. */
export const seesAllTenants = () => ownTenant() === "default";

/** The whole of a listed `row`, which is at `path`. */
export const getWhole = (path, row) => get(path, { tenant: !isOwn(row) && row.tenant });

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
