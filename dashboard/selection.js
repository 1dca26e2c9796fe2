// What is selected: an order, a drone, a charge point or a no-fly zone. It is part of the address, has a card, and the map moves to it.

import { onAddress, remember } from "/dashboard/address.js";
import { orderOf } from "/dashboard/drone-trouble.js";
import { Panel } from "/dashboard/panel.js";

const KINDS = ["order", "drone", "charge", "nofly"];

export class Selection {
  /** @param {HTMLElement} card @param {import("/dashboard/map.js").LiveMap} map @param {(what: object) => void} select for the card's links */
  constructor(card, map, select) {
    Object.assign(this, { map, kind: null, id: null, isInView: true });
    this.panel = new Panel(card, map, select);
    onAddress("live", (address) => this.set(Object.fromEntries(address)));
  }

  /** @param {{order?: string, drone?: string, charge?: string, nofly?: string}} what */
  is(what) {
    return this.kind !== null && what[this.kind] === this.id;
  }

  /** Selects it; `{}` selects nothing. */
  set(what) {
    if (this.is(what)) return;
    this.kind = KINDS.find((kind) => what[kind]) ?? null;
    this.id = what[this.kind] ?? null;
    this.isInView = false;
    remember("live", Object.fromEntries(KINDS.map((kind) => [kind, kind === this.kind && this.id])));
  }

  /** Brings map and card up to date. A drone is selected together with its present order, and an order with its drone. */
  show() {
    const { map, kind, id } = this;
    map.select({
      first: kind,
      order: kind === "order" ? id : (kind === "drone" && orderOf(map.scene.drones.get(id))) || null,
      drone: kind === "drone" ? id : (kind === "order" && map.scene.open.get(id)?.drone_id) || null,
      charge: kind === "charge" ? id : null,
      nofly: kind === "nofly" ? id : null,
    });
    this.panel.show();
    map.avoidCards();
    // After a reload, the place is known only when its record has arrived.
    this.isInView ||= map.showSelected();
  }
}
