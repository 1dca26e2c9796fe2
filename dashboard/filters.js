// The buttons above the map, which choose the drones that it shows. The choice is part of the address.

import { onAddress, remember } from "/dashboard/address.js";
import { button, el, setText, svg } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { TYPE_SHAPES } from "/dashboard/legend.js";
import { DRONE_STATUSES } from "/dashboard/store.js";

const ORDER_SHAPE = "M8 3a5 5 0 1 0 0 10A5 5 0 0 0 8 3Zm0 2.2a2.8 2.8 0 1 1 0 5.6 2.8 2.8 0 0 1 0-5.6Z";

const sign = (d) => svg("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d }));
const words = (key) => el("span", { "data-i18n": key });

export class Filters {
  /** @param {HTMLElement} root @param {import("/dashboard/map.js").LiveMap} map @param {() => void} onChange */
  constructor(root, map, onChange) {
    Object.assign(this, { map, onChange, buttons: new Map() });
    for (const [type, shape] of Object.entries(TYPE_SHAPES)) this.add(type, null, sign(shape), words(`type.${type}`));
    for (const status of DRONE_STATUSES) this.add(status, status, el("span", { class: "dot" }), words(`status.${status}`), el("b", { id: `fleet-${status}` }));
    this.add("orders", "pending", sign(ORDER_SHAPE), words("orders.filter"));
    root.append(...this.buttons.values());
    onAddress("live", (address) => {
      this.hidden = new Set(address.get("hide")?.split(" "));
      this.apply();
    });
  }

  add(name, tone, ...children) {
    this.buttons.set(name, button({ class: "chip", "data-filter": name, "data-tone": tone }, () => this.toggle(name), ...children));
  }

  toggle(name) {
    if (!this.hidden.delete(name)) this.hidden.add(name);
    remember("live", { hide: [...this.hidden].join(" ") });
    this.apply();
    this.onChange();
  }

  apply() {
    const { map, hidden } = this;
    for (const [name, chip] of this.buttons) chip.ariaPressed = String(!hidden.has(name));
    map.shows = (drone) => !hidden.has(drone.type) && !hidden.has(drone.status);
    map.showsOrders = !hidden.has("orders");
    map.redraw();
  }

  /** Shows how many of the drones have each status. "lost" is rare, and has a button only while there is such a drone. */
  showCounts(drones) {
    const groups = Map.groupBy(drones, ({ status }) => status);
    for (const status of DRONE_STATUSES) setText(this.buttons.get(status).lastChild, count(groups.get(status)?.length ?? 0));
    this.buttons.get("lost").hidden = !groups.has("lost");
  }
}
