// The card about the selected drone, order, charge point or no-fly zone.

import { CardBody, orderFacts, orderSteps } from "/dashboard/card.js";
import { chargerCard, noFlyCard } from "/dashboard/city-cards.js";
import { button, el, setAttribute, setBadge, setText } from "/dashboard/dom.js";
import { DroneActions } from "/dashboard/drone-actions.js";
import { requestFacts } from "/dashboard/drone-request.js";
import { troubleOf } from "/dashboard/drone-trouble.js";
import { amount, point, shortId, zone } from "/dashboard/format.js";
import { t, typeName } from "/dashboard/i18n.js";
import { reportFacts } from "/dashboard/last-report.js";
import { OrderActions } from "/dashboard/order-actions.js";
import { warningOf } from "/dashboard/order-terms.js";
import { withheldFacts } from "/dashboard/withheld.js";

const FLOWN_MAX = 12;

export class Panel {
  /** @param {HTMLElement} root @param {import("/dashboard/map.js").LiveMap} map @param {(what: object) => void} select */
  constructor(root, map, select) {
    Object.assign(this, { root, map });
    this.title = el("h3");
    this.badge = el("span", { class: "badge" });
    this.follow = button({ class: "small", "data-i18n": "detail.follow" }, () => map.follow(!map.follows));
    this.actions = new OrderActions();
    this.droneActions = new DroneActions(map);
    this.body = new CardBody(el("div"), select);
    root.append(
      el("div", { class: "detail-head" }, this.title, this.badge, this.follow, button({ class: "small icon", "data-i18n-label": "detail.close" }, () => select({}), "×")),
      el("div", { class: "detail-body", tabindex: 0, role: "region", "data-i18n-label": "detail" }, this.actions.root, this.droneActions.root, this.body.root));
  }

  /** Shows what is selected on the map, at the map's time. */
  show() {
    const { scene, selected, follows } = this.map;
    this.root.hidden = !selected.first;
    if (this.root.hidden) return;
    setAttribute(this.follow, "aria-pressed", follows);
    this.follow.hidden = !selected.drone;
    const order = selected.first === "order" ? scene.order(selected.order) : null;
    this.actions.show(order, scene.isLive);
    this.droneActions.show(selected.first === "drone" ? scene.drones.get(selected.drone) : null, scene.isLive);
    if (selected.first === "charge") this.fill(...chargerCard(this.map, selected.charge));
    else if (selected.first === "nofly") this.fill(...noFlyCard(this.map, selected.nofly));
    else if (selected.first === "drone") this.showDrone(selected.drone, scene);
    else this.showOrder(selected.order, order, scene);
  }

  fill(title, status, parts, words) {
    setText(this.title, title);
    this.badge.hidden = !status;
    setBadge(this.badge, status, words);
    this.body.fill(parts);
  }

  showDrone(id, scene) {
    const drone = scene.drones.get(id);
    if (!drone) {
      this.fill(id, null, [{ note: t(scene.whole ? "detail.noDrone" : "map.loading") }]);
      return;
    }
    const facts = [[t("type"), typeName(drone.type)], [t("battery"), amount(drone.battery, " %")], [t("zone"), zone(drone.zone)], [t("detail.position"), point(drone.pos)]];
    if (drone.telemetry_error) facts.push([t("detail.invalid"), drone.telemetry_error]);
    facts.unshift(...withheldFacts(drone));
    const trouble = troubleOf(drone);
    if (trouble?.why) facts.unshift([t("drone.problem"), trouble.why]);
    const flown = [...scene.orders.values()].filter((order) => order.drone_id === id).sort((a, b) => b.timestamp - a.timestamp);
    const links = flown.slice(0, FLOWN_MAX).map((order) => ({ order: order.id, text: [shortId(order.id), order.reference].filter(Boolean).join(" · "), status: order.status }));
    const parts = [{ facts: [...facts, ...reportFacts(drone, scene)] }, { title: t("detail.flown") }, links.length ? { links } : { note: t("detail.noOrders") }];
    this.fill(id, trouble?.severity ?? drone.status, parts, trouble?.what);
  }

  showOrder(id, order, scene) {
    const title = `${t("order")} ${shortId(id)}`;
    if (!order) {
      this.fill(title, null, [{ note: t(order === undefined ? "map.loading" : scene.isLive ? "detail.unknown" : "detail.notYet") }]);
      return;
    }
    const facts = [...requestFacts(order), ...orderFacts(order, scene.now()), [t("route"), `${zone(order.origin_zone)} → ${zone(order.destination_zone)}`]];
    const links = order.drone_id ? [{ drone: order.drone_id, text: order.drone_id }] : [];
    const warning = warningOf(id);
    this.fill(title, order.status, [...(warning ? [{ warning }] : []), { facts }, { links }, { title: t("detail.history") }, { steps: orderSteps(order) }]);
  }
}
