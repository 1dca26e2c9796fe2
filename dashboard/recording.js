// Fetches the part of the gateway's recording that is played, and the orders of that time.

import { request } from "/dashboard/request.js";

const ASK_EVERY_MS = 300;
const GATEWAYS_ASKED = 4;
const ORDERS_AT_ONCE = 1000; // as many as a snapshot of the stream has
const ORDERS_GOOD_SEC = 15; // orders that were fetched for one moment serve this long before and after it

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
    this.nextAskMs = 0;
  }

  /** Whether frames should be fetched for this moment. While it plays, they are fetched ahead. */
  isDue(at, plays) {
    const { frames } = this;
    const end = plays ? frames[frames.length >> 1] : frames.at(-1);
    return this.store.whole && performance.now() >= this.nextAskMs && !(at >= frames[0]?.at && at < end.at);
  }

  /** Fetches the frames from this moment on. They begin later if it is not kept. */
  async load(at) {
    this.nextAskMs = Infinity;
    try {
      let best = [];
      // A gateway that started later lacks the moment. lb may lead the next request to one that has it.
      for (let asked = 0; asked < GATEWAYS_ASKED && !(best[0]?.at <= at); asked += 1) {
        const { frames } = await request(`/playback?at=${at}`);
        if (frames[0]?.at < (best[0]?.at ?? Infinity)) best = frames;
      }
      // Without the KV, the orders that the page has must do: an outage is what one wants to play back.
      if (best.length) await this.loadOrders(best[0].at).catch(() => {});
      this.frames = best;
    } finally {
      this.nextAskMs = performance.now() + ASK_EVERY_MS;
    }
  }

  async loadOrders(at) {
    const hasAll = this.store.orders.size < ORDERS_AT_ONCE;
    if (hasAll || Math.abs(at - this.ordersAt) < ORDERS_GOOD_SEC) return;
    this.orders = (await request(`/deliveries?limit=${ORDERS_AT_ONCE}&after=${idAt(at + 2 * ORDERS_GOOD_SEC)}`)).items;
    this.ordersAt = at;
  }
}
