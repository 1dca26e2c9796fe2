// Who is at fault while the stream is silent. lb serves `/ready` itself, so any response to it shows that lb runs.

import { request } from "/dashboard/request.js";

const ASK_EVERY_MS = 1000;
const PROXY_ERRORS = [502, 504]; // from a proxy in front of lb

/** @type {{isOffline: boolean, culprit: "lb" | "gateways" | "unknown", asking: Promise<void> | null, askedMs: number}} */
let state = { isOffline: false, culprit: "unknown", asking: null, askedMs: -Infinity };

async function ask(silence) {
  const isLbUp = await request("/ready", { parse: String }).then(
    () => true,
    ({ status }) => Boolean(status) && !PROXY_ERRORS.includes(status),
  );
  Object.assign(silence, { culprit: isLbUp ? "gateways" : "lb", asking: null });
}

/**
 * Asks lb from the first doubt on, so that the culprit is known when the page counts as offline.
 * @param {{isDoubtful: boolean, isOffline: boolean}} link
 */
export function noteLink({ isDoubtful, isOffline }) {
  // A new object, so that a late response cannot describe the next silence.
  if (!isDoubtful) state = { culprit: "unknown", asking: null, askedMs: -Infinity };
  state.isOffline = isOffline;
  if (!isDoubtful || state.asking || performance.now() - state.askedMs < ASK_EVERY_MS) return;
  state.askedMs = performance.now();
  state.asking = ask(state);
}

/** Null unless the page is offline. */
export const outage = () => (state.isOffline ? state.culprit : null);
