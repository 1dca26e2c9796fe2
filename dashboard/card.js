// The contents of a card, described as plain data: facts, headings, an order's steps, links and notes.

import { button, el, setBadge } from "/dashboard/dom.js";
import { clock, expected, reason, waitsFor } from "/dashboard/format.js";
import { language, number, statusName, t } from "/dashboard/i18n.js";
import { termFacts } from "/dashboard/order-terms.js";

export class CardBody {
  /** @param {HTMLElement} root @param {(what: {drone?: string, order?: string}) => void} [select] what a link does */
  constructor(root, select) {
    Object.assign(this, { root, select, shown: [] });
  }

  /** Replaces only the parts that have changed, so that focus and scrolling stay. */
  fill(parts) {
    const { root } = this;
    const focused = root.contains(document.activeElement) ? document.activeElement.dataset.key : null;
    const keys = parts.map((part) => language() + JSON.stringify(part));
    while (root.children.length > parts.length) root.lastElementChild.remove();
    parts.forEach((part, index) => {
      if (!root.children[index]) root.append(this.make(part));
      else if (keys[index] !== this.shown[index]) root.children[index].replaceWith(this.make(part));
    });
    this.shown = keys;
    if (focused) [...root.querySelectorAll("[data-key]")].find((node) => node.dataset.key === focused)?.focus({ preventScroll: true });
  }

  make({ facts, title, steps, links, note, warning }) {
    if (warning) return el("p", { class: "order-warning", role: "alert" }, warning);
    if (facts) return el("dl", { class: "facts" }, ...facts.map(([name, value]) => el("div", {}, el("dt", {}, name), el("dd", {}, value))));
    if (title) return el("h4", {}, title);
    if (steps) return el("ol", { class: "steps" }, ...steps.map(({ text, when, tone }) => el("li", { "data-tone": tone }, el("span", {}, text), el("time", { class: "muted" }, when))));
    if (links) return el("ul", { class: "links" }, ...links.map((link) => this.link(link)));
    return el("p", { class: "muted" }, note);
  }

  link({ order, drone, text, status, words }) {
    const item = el("li", {}, button({ class: "pick", "data-key": order ?? drone }, () => this.select({ order, drone }), text));
    if (status) setBadge(item.appendChild(el("span", { class: "badge" })), status, words);
    return item;
  }
}

/** What both an operator and the customer want to know of an order. */
export function orderFacts(order, now) {
  return [
    order.leg && [t("status"), t(`leg.${order.leg}`)],
    order.pickup_eta && [t("detail.pickup"), expected(order.pickup_eta, now)],
    order.delivery_eta && [t("detail.arrives"), expected(order.delivery_eta, now)],
    order.waits_for && [t("detail.waits"), waitsFor(order.waits_for)],
    order.reason && [t("detail.reason"), reason(order.reason)],
    order.operator_note && [t("detail.note"), String(order.operator_note)],
    order.reference && [t("detail.reference"), String(order.reference)],
    ...termFacts(order),
    [t("weight"), `${number(order.weight)} kg`],
  ].filter(Boolean);
}

/** An order's history, newest first. */
export const orderSteps = (order) => (order.history ?? []).toReversed().map(({ at, status, leg, drone_id: drone }) => ({
  text: [statusName(status), status === "assigned" ? drone : leg && t(`leg.${leg}`)].filter(Boolean).join(" · "),
  when: clock(at),
  tone: status,
}));
