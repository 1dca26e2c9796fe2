// The page's data: drones and deliveries from the stream.

import { cached, orderPath } from "/dashboard/request.js";
import { ServerClock, Tracks } from "/dashboard/tracks.js";

/**
 * @typedef {{lat: number, lon: number}} Point
 * @typedef {object} Drone
 * @property {string} id @property {string} type @property {string} status @property {number} battery @property {Point} pos
 * @property {string|null} current_delivery @property {string|null} zone @property {boolean} at_charge
 * @property {{action: string, reason: string, delivery_id?: string}|null} [trouble]
 * @typedef {object} Order  a delivery's record, see docs/reference/api.md
 * @property {string} id @property {string} status @property {string|null} drone_id @property {Point} origin @property {Point} destination
 * @property {number} weight @property {string|null} leg @property {number} timestamp @property {object[]} [history]
 * @property {number} [pickup_eta] @property {number} [delivery_eta] @property {string} [waits_for]
 */

export const OPEN = new Set(["pending", "assigned", "in_flight"]);
export const ORDER_STATUSES = [...OPEN, "delivered", "cancelled", "failed"];
export const DRONE_STATUSES = ["idle", "busy", "charging", "retiring", "inactive", "lost"];
export const ORDERS_AT_ONCE = 1000; // in a snapshot of the stream, and in a list of the API
const FETCHED_MAX_AGE_MS = 5000;
const BEHIND_MAX_MS = 10_000; // a smaller count of delivered orders is accepted after this long
const REPORT_MAX_SEC = 10; // the limit of DRONE_REPORT_SEC
const ENDED_MAX = 3000; // most ended orders kept; the oldest are dropped

export class Store {
  constructor() {
    /** @type {Map<string, Drone>} */
    this.drones = new Map();
    /** @type {Map<string, Order>} */
    this.orders = new Map();
    /** @type {Map<string, Order>} those not ended */
    this.open = new Map();
    this.tracks = new Tracks();
    this.clock = new ServerClock();
    this.whole = false;
    this.at = 0; // time of the newest event, Unix seconds
    this.isLive = true;
    this.counts = null; // of all deliveries, by status
    this.countedMs = 0;
    this.orderChanges = 0;
    /** @type {((order: Order) => void)[]} */
    this.orderListeners = [];
  }

  /** @param {import("/dashboard/stream.js").Kind} kind */
  apply(kind, data) {
    this.clock.note(data.at);
    this.at = data.at;
    if (kind === "snapshot") this.begin(data);
    else if (kind === "drones") for (const patch of data.items) this.patchDrone(patch, data.at);
    else for (const order of data.items) this.putOrder(order);
    if (this.orders.size - this.open.size > ENDED_MAX * 1.2) this.prune();
  }

  begin({ at, drones, deliveries }) {
    const known = new Set(drones.map((drone) => drone.id));
    for (const id of [...this.drones.keys()]) if (!known.has(id)) this.removeDrone(id);
    for (const drone of drones) {
      this.drones.set(drone.id, drone);
      this.track(drone, at);
    }
    this.orders.clear();
    this.open.clear();
    for (const order of deliveries) this.putOrder(order);
    this.whole = true;
  }

  patchDrone(patch, at) {
    if (patch.deleted) {
      this.removeDrone(patch.id);
      return;
    }
    const drone = this.drones.get(patch.id);
    if (drone) Object.assign(drone, patch);
    else this.drones.set(patch.id, patch);
    this.track(patch, at);
  }

  track({ id, pos }, at) {
    const { report_sec: sec, self_reporting: isReal } = this.drones.get(id);
    const reportSec = !isReal && sec > 0 ? Math.min(sec, REPORT_MAX_SEC) : 0;
    if (pos && Number.isFinite(pos.lat) && Number.isFinite(pos.lon)) this.tracks.put(id, pos.lat, pos.lon, at, reportSec);
  }

  removeDrone(id) {
    this.drones.delete(id);
    this.tracks.remove(id);
  }

  putOrder(order) {
    this.orderChanges += 1;
    if (order.deleted) {
      this.orders.delete(order.id);
      this.open.delete(order.id);
      return;
    }
    this.orders.set(order.id, order);
    if (OPEN.has(order.status)) this.open.set(order.id, order);
    else this.open.delete(order.id);
    for (const listener of this.orderListeners) listener(order);
  }

  prune() {
    const ended = [...this.orders.keys()].filter((id) => !this.open.has(id)).sort();
    for (const id of ended.slice(0, ended.length - ENDED_MAX)) this.orders.delete(id);
  }

  /** All data, as a snapshot for another tab. */
  snapshot() {
    return this.whole ? { at: this.at, drones: [...this.drones.values()], deliveries: [...this.orders.values()] } : null;
  }

  /** Takes the counts of deliveries from an answer of GET /stats. */
  noteCounts(counts) {
    // The answers come from several gateways, each up to half a second behind. So a smaller count of delivered orders is
    // ignored at first. If it persists, it is real: another system at this address, or deleted data.
    const isBehind = counts.delivered < this.counts?.delivered && performance.now() - this.countedMs < BEHIND_MAX_MS;
    if (!isBehind) this.countedMs = performance.now();
    this.counts = isBehind ? { ...counts, delivered: this.counts.delivered } : counts;
  }

  get hasAllOrders() {
    return this.orders.size < ORDERS_AT_ONCE;
  }

  /** The server's time, Unix seconds. */
  now() {
    return this.clock.now();
  }

  /** Moves every drone on. Returns whether one has moved. */
  advance() {
    return this.tracks.advance(this.now());
  }

  /** An order, however old: undefined while it is fetched, null when there is none. */
  order(id) {
    const order = this.orders.get(id) ?? (this.whole ? cached(orderPath(id), FETCHED_MAX_AGE_MS) : undefined);
    // An id such as "." leads to another answer than an order.
    return order && !order.origin ? null : order;
  }
}
