// A moment of the recording, with the interface of the store: map, tables and cards show either.

import { OPEN } from "/dashboard/store.js";
import { TRAIL, Tracks } from "/dashboard/tracks.js";

const TRAIL_SEC = 3;
const STEP_TIMES = ["assigned_at", "picked_up_at", "delivered_at", "cancelled_at", "failed_at"];

const byId = (records) => new Map(records.map((record) => [record.id, record]));

/** An order as it stood at that time, by its history; null before it was placed. */
function orderAt(order, at) {
  if (order.timestamp > at) return null;
  const history = (order.history ?? []).filter((step) => step.at <= at);
  const { status, leg = null, drone_id = null } = history.length === (order.history?.length ?? 0) ? order : (history.at(-1) ?? { status: "pending" });
  // Expectations are not recorded.
  const then = { ...order, status, leg, drone_id, history, pickup_eta: undefined, delivery_eta: undefined, waits_for: undefined };
  if (status !== "failed") then.reason = undefined;
  if (OPEN.has(status)) then.operator_note = undefined;
  for (const time of STEP_TIMES) if (then[time] > at) then[time] = undefined;
  return then;
}

/** A frame's counts of orders by status, with the steps that these orders have taken since. */
function countsAfter(frame, orders) {
  const counts = { ...frame.deliveries };
  for (const { status, history } of orders) {
    if (!(history.at(-1)?.at > frame.at)) continue;
    const before = history.findLast((step) => step.at <= frame.at)?.status;
    if (counts[before] > 0) counts[before] -= 1;
    counts[status] += 1;
  }
  return counts;
}

export class Past {
  isLive = false;
  drones = new Map();
  orders = new Map();
  open = new Map();
  tracks = new Tracks();
  orderChanges = 0;
  at = 0; // Unix seconds
  drawnAt = 0;
  ordersOf = {};
  counts = null;
  frame = null;
  /** For each drone its slot, and its positions in this frame and in the next. */
  flights = [];

  /** @param {import("/dashboard/recording.js").Recording} recording */
  constructor(recording) {
    this.recording = recording;
  }

  get whole() {
    return this.frame !== null && this.recording.covers(this.at);
  }

  now() {
    return this.at;
  }

  order(id) {
    const order = this.recording.store.order(id);
    return order && orderAt(order, Math.floor(this.at));
  }

  /** Moves every drone to where it was. Returns whether anything has changed. */
  advance() {
    const { tracks, recording: { frames } } = this;
    if (!this.recording.covers(this.at)) return false;
    const index = frames.findLastIndex((frame) => frame.at <= this.at);
    this.updateOrders(frames[index]);
    if (frames[index] === this.frame && this.at === this.drawnAt) return false;
    const [frame, next = frame] = frames.slice(index, index + 2);
    if (frame !== this.frame) this.turnTo(frame, next);
    this.drawnAt = this.at;
    const span = next.at - frame.at || Infinity;
    const part = (this.at - frame.at) / span;
    const behind = Math.max(0, part - TRAIL_SEC / span);
    for (const { slot, from, north, east } of this.flights) {
      tracks.lat[slot] = tracks.trailLat[slot * TRAIL + 1] = from.lat + north * part;
      tracks.lon[slot] = tracks.trailLon[slot * TRAIL + 1] = from.lon + east * part;
      tracks.trailLat[slot * TRAIL] = from.lat + north * behind;
      tracks.trailLon[slot * TRAIL] = from.lon + east * behind;
    }
    return true;
  }

  /** Orders and their counts follow each second, also where frames are further apart. */
  updateOrders(frame) {
    const { orders: fetched, store } = this.recording;
    const second = Math.floor(this.at);
    if (second === this.ordersOf.second && fetched === this.ordersOf.fetched && frame === this.frame) return;
    this.ordersOf = { second, fetched };
    this.orders = byId([...byId([...fetched, ...store.orders.values()]).values()].map((order) => orderAt(order, second)).filter(Boolean));
    this.counts = countsAfter(frame, this.orders.values());
    this.open = byId([...this.orders.values()].filter(({ status }) => OPEN.has(status)));
    this.orderChanges += 1;
  }

  turnTo(frame, next) {
    const { tracks } = this;
    this.frame = frame;
    this.drones = byId(frame.drones);
    const later = byId(next.drones);
    this.flights = frame.drones.filter(({ pos }) => pos).map(({ id, pos: from }) => {
      const to = later.get(id)?.pos ?? from;
      const [north, east] = [to.lat - from.lat, to.lon - from.lon];
      const slot = tracks.slots.get(id) ?? tracks.put(id, from.lat, from.lon, frame.at);
      tracks.trailLength[slot] = north || east ? 2 : 0;
      tracks.turn(slot, north, east);
      return { slot, from, north, east };
    });
  }
}
