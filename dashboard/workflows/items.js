// The items of a `for_each` step: their counts, and a link to each item's run.

import { el, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { get } from "/dashboard/view-api.js";
import { setLine } from "/dashboard/view-parts.js";
import { PagedList } from "/dashboard/workflows/list.js";
import { itemName, lookOf, runAddress, runState, setLink, showState, word, worded } from "/dashboard/workflows/parts.js";

const PAGE_ROWS = 25;
const COUNTS = ["completed", "running", "needs_decision", "failed", "cancelled", "pending"];
const FILTERS = ["running", "needs_decision", "failed", "cancelled", "completed"];

function makeRow() {
  const [name, badge, reason] = [el("a"), el("span", { class: "badge" }), el("span", { lang: "en", class: "muted" })];
  return { root: el("li", { "data-testid": "item" }, name, badge, reason), name, badge, reason };
}

function showRow({ name, badge, reason }, item) {
  setLink(name, itemName(item.index), runAddress(item.workflow_id));
  showState(badge, runState(item));
  setLine(reason, item.reason);
}

export class Items {
  constructor() {
    this.path = null;
    this.heading = el("h4", { tabindex: -1 });
    this.counts = el("p", { "data-testid": "item-counts" });
    this.shares = COUNTS.map((name) => el("span", { "data-tone": lookOf(name).tone }));
    const options = FILTERS.map((value) => worded("option", `is.${value}`, { value }));
    this.filter = el("select", { "aria-label": word("items.filter"), "data-i18n-label": "workflows.items.filter" }, worded("option", "anyStatus", { value: "" }), ...options);
    this.list = new PagedList("items", {
      read: (after) => get(`${this.path}/items`, { after, limit: PAGE_ROWS, status: this.filter.value }),
      keyOf: (item) => item.workflow_id,
      make: makeRow,
      show: showRow,
      none: () => (this.filter.value ? "noMatch" : "noItems"),
      heading: this.heading,
    });
    this.filter.addEventListener("change", () => this.list.restart());
    const bar = el("div", { class: "flow-bar", "aria-hidden": "true" }, ...this.shares);
    const tools = el("div", { class: "view-field flow-item-tools" }, this.filter, this.list.update);
    this.root = el("div", { class: "flow-items", hidden: true }, this.heading, bar, this.counts, tools, this.list.root);
  }

  /** The filter and the page stay until another step's items are shown, so a user who returns from an item finds them again. */
  show(path, counts) {
    this.root.hidden = !counts;
    if (!counts) return;
    if (path !== this.path) {
      this.path = path;
      this.filter.value = "";
      this.list.reset();
    }
    setText(this.heading, word("items", counts));
    setText(this.counts, COUNTS.filter((name) => counts[name]).map((name) => `${lookOf(name).text}: ${count(counts[name])}`).join(" · "));
    // Those that need a decision are counted as running too.
    const parts = { ...counts, running: counts.running - counts.needs_decision };
    for (const [number, name] of COUNTS.entries()) this.shares[number].style.flexGrow = parts[name];
    this.list.show();
  }

  async refresh() {
    if (!this.root.hidden) await this.list.refresh();
  }
}
