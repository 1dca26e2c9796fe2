// Fetches the part of the gateway's recording that is played, and the orders of that time.

import { request } from "/dashboard/request.js";
import { ORDERS_AT_ONCE } from "/dashboard/store.js";

const ASK_EVERY_MS = 300;
const GATEWAYS_ASKED = 4;
const ORDERS_GOOD_SEC = 15; // orders that were fetched for one moment serve this long after it

/** The beginning of the ids of orders that were placed at this time: a UUIDv7 begins with its milliseconds. */
const idAt = (seconds) => Math.ceil(seconds * 1000).toString(16).padStart(12, "0").replace(/^.{8}/, "$&-");

export class Recording {
  /** @param {import("/dashboard/store.js").Store} store */
  constructor(store) {
    this.store = store;
    /** @type {{at: number, deliveries: Record<string, number>, drones: any[]}[]} oldest first */
    this.frames = [];
    this.orders = [];
    this.ordersAt = -Infinity;
    this.isLoadingOrders = false;
    this.loadedAt = -Infinity; // the moment that the frames were fetched for
    this.nextAskMs = 0;
  }

  /** Whether the frames are the best there is for this moment. In a gap of the recording, that is the frame before it. */
  covers(at) {
    const last = this.frames.at(-1);
    return at >= this.frames[0]?.at && at <= Math.max(last.at, this.loadedAt) + last.every_sec;
  }

  /** Whether frames should be fetched for this moment. While it plays, they are fetched ahead. */
  isDue(at, plays) {
    if (performance.now() < this.nextAskMs) return false;
    if (!this.covers(at)) return true;
    const middle = this.frames[this.frames.length >> 1];
    return plays && at >= middle.at && at >= this.loadedAt + middle.every_sec / 2;
  }

  /** Fetches the frames from this moment on. They begin later if it is not kept. */
  async load(at) {
    this.nextAskMs = Infinity;
    try {
      const distance = ([first]) => (first ? Math.max(first.at - at, at - first.at - first.every_sec, 0) : Infinity);
      let best = [];
      // A gateway that started later, or was away, lacks the moment. lb may lead the next request to one that has it.
      for (let asked = 0; asked < GATEWAYS_ASKED && distance(best) > 0; asked += 1) {
        const { frames } = await request(`/playback?at=${at}`);
        if (distance(frames) < distance(best)) best = frames;
      }
      const gap = best.findIndex((frame, index) => best[index + 1]?.at > frame.at + 2 * frame.every_sec);
      this.frames = gap < 0 ? best : best.slice(0, gap + 1);
      this.loadedAt = at;
    } finally {
      this.nextAskMs = performance.now() + ASK_EVERY_MS;
    }
  }

  /** Fetches the orders before this moment and shortly after it, unless the page has them. */
  async loadOrders(at) {
    if (this.store.hasAllOrders || this.isLoadingOrders || (at >= this.ordersAt && at < this.ordersAt + ORDERS_GOOD_SEC)) return;
    this.isLoadingOrders = true;
    // Without the KV, the orders that the page has must do: an outage is what one wants to play back.
    const before = (end) => request(`/deliveries?limit=${ORDERS_AT_ONCE}&after=${idAt(end)}`).then(({ items }) => items, () => []);
    this.orders = (await Promise.all([at, at + ORDERS_GOOD_SEC].map(before))).flat();
    this.ordersAt = at;
    this.isLoadingOrders = false;
  }
}
