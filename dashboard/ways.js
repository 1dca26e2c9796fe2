// The ways that the map draws. Where the straight line would cross a no-fly zone, the gateway is asked for the route.

import { orderPath, request } from "/dashboard/request.js";
import { lonNear, squeezeAt } from "/dashboard/shape.js";

const ASK_EVERY_MS = 100; // for routes that nobody has selected, so that many orders cause no burst
const RETRY_MS = 2000;
const SELECTED_MAX_AGE_MS = 3000; // a gateway may learn of a change a moment after the page
const MAX_AGE_MS = 60_000;
const KEPT_MAX = 1000;

/** @typedef {import("/dashboard/city.js").Place} Place */

/** Holds only for one city and one set of zones in force. */
export class Ways {
  /** @param {import("/dashboard/city.js").City|null} city @param {() => void} onRoute a route has arrived */
  constructor(city, onRoute) {
    Object.assign(this, { city, onRoute, orders: new Map(), approaches: new WeakMap(), nextAskMs: 0 });
  }

  /** The points from pick-up to destination; undefined while they are not known, null if there is no route. @returns {Place[]|null|undefined} */
  ofOrder(order, isSelected = false) {
    if (!this.city) return undefined;
    if (!this.orders.has(order.id)) {
      if (this.orders.size >= KEPT_MAX) this.orders.delete(this.orders.keys().next().value);
      const isStraight = this.city.isClear(order.origin, order.destination);
      this.orders.set(order.id, { points: isStraight ? [order.origin, order.destination] : undefined, askedMs: isStraight ? Infinity : -Infinity });
    }
    const way = this.orders.get(order.id);
    const maxAgeMs = way.points === undefined ? RETRY_MS : isSelected ? SELECTED_MAX_AGE_MS : MAX_AGE_MS;
    if (performance.now() >= Math.max(way.askedMs + maxAgeMs, isSelected ? 0 : this.nextAskMs)) this.ask(order, way);
    return way.points;
  }

  async ask(order, way) {
    way.askedMs = Infinity;
    this.nextAskMs = performance.now() + ASK_EVERY_MS;
    try {
      const { km, points } = await request(`${orderPath(order.id)}/route`);
      way.points = Number.isFinite(km) ? points : null;
    } catch ({ status }) {
      if (status >= 400 && status < 500 && status !== 429) way.points = null;
    }
    way.askedMs = performance.now();
    this.onRoute();
  }

  /** The places that a drone has yet to pass on its present leg; empty where that is not known. @returns {Place[]} */
  ahead({ pos }, order) {
    if (!this.city || !pos) return [];
    if (order.leg === "to_origin") {
      // The API has no route for this leg, and a line through a zone would be wrong.
      if (!this.approaches.has(pos)) this.approaches.set(pos, this.city.isClear(pos, order.origin));
      return this.approaches.get(pos) ? [order.origin] : [];
    }
    const points = this.ofOrder(order) ?? [];
    const gaps = points.slice(1).map((to, index) => gapTo(pos, points[index], to));
    return points.slice(gaps.lastIndexOf(Math.min(...gaps)) + 1);
  }
}

/** The distance of a place from the line between two others, in degrees of latitude. */
function gapTo(place, from, to) {
  const offset = ({ lat, lon }) => [(lonNear(lon, from.lon) - from.lon) * squeezeAt(from.lat), lat - from.lat];
  const [[x, y], [dx, dy]] = [offset(place), offset(to)];
  const part = Math.min(1, Math.max(0, (x * dx + y * dy) / (dx * dx + dy * dy) || 0));
  return Math.hypot(x - part * dx, y - part * dy);
}
