// The stops that a resume or a recall lifts. The request names them, so that one which arrives late lifts no later stop.

import { el, setText } from "/dashboard/dom.js";
import { clock } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";

addWords({
  "seen.drone": ["This lifts the drone’s stop of {since}{reason}", "Questo revoca il fermo del drone delle {since}{reason}"],
  "seen.fleet": ["This lifts the fleet’s stop of {since}{reason}", "Questo revoca il fermo della flotta delle {since}{reason}"],
  "seen.changed": ["the stop has changed meanwhile; look at it again", "nel frattempo il fermo è cambiato; ricontrollalo"],
});

const inWords = ({ fleet, since, reason }) => t(fleet ? "seen.fleet" : "seen.drone", { since: clock(since), reason: reason ? `: ${reason}` : "." });

export class SeenStops {
  /** Begins to read the stops at `path`, which is that of the fleet or of a drone. */
  constructor(path) {
    Object.assign(this, { path, askedMs: performance.now() });
    /** A paragraph that names them. */
    this.node = el("p", { "data-testid": "lifted-stops" });
    // A failure is shown when the request is sent.
    this.reading = this.read().catch(() => null);
  }

  async read() {
    const found = {};
    const stops = await request(this.path, { onTag: (tag) => Object.assign(found, { tag }) });
    setText(this.node, [stops.out_of_service, stops.fleet_out_of_service].filter(Boolean).map(inWords).join(" "));
    return { tag: found.tag, stop: stops.out_of_service };
  }

  /** Sends a request that applies only to these stops. Without a dialog that names them, `shown` is the stop on the page. */
  async send(path, options, shown) {
    const seen = (await this.reading) ?? (await this.read());
    this.reading = Promise.resolve(seen);
    if (shown && seen.stop && (seen.stop.since !== shown.since || seen.stop.reason !== shown.reason)) {
      throw Object.assign(new Error(t("seen.changed")), { status: 412 });
    }
    const headers = { "If-Match": seen.tag, "X-Waited-Ms": String(Math.round(performance.now() - this.askedMs)) };
    return request(path, { ...options, headers });
  }
}
