// The list of stored definitions, beside the chosen one.

import { el, setAttribute, setText } from "/dashboard/dom.js";
import { get } from "/dashboard/view-api.js";
import { DefinitionPane, mainVersion } from "/dashboard/workflows/definition.js";
import { makeRow, PagedList } from "/dashboard/workflows/list.js";
import { addressWith, catchFocus, go, panel, showState, word } from "/dashboard/workflows/parts.js";

const PAGE_ROWS = 50;

export class Definitions {
  constructor() {
    const { heading, root } = panel("definitions", []);
    this.heading = heading;
    this.pane = new DefinitionPane();
    this.list = new PagedList("definitions", {
      read: (after) => this.readPage(Number(after ?? 0)),
      keyOf: ({ id }) => id,
      make: ({ id }) => makeRow("definition", () => go(addressWith({ show: id }))),
      show: (view, definition) => this.showRow(view, definition),
      none: () => "noDefinitions",
      heading,
    });
    root.querySelector(".tools").append(this.list.update);
    root.append(this.list.root);
    this.root = el("div", { class: "flow-pair" }, root, this.pane.root);
  }

  /** The server lists all versions at once. */
  async readPage(first) {
    const { definitions } = await get("/workflow-definitions");
    this.pane.listed = definitions;
    const all = [...Map.groupBy(definitions, ({ id }) => id).values()].map(mainVersion);
    const end = first + PAGE_ROWS;
    return { items: all.slice(first, end), next: end < all.length ? end : null };
  }

  showRow({ control, name, badge, note, time }, { id, version, status, schedule, trigger }) {
    setText(name, id);
    showState(badge, status);
    setText(note, [schedule?.cron, trigger?.event].filter(Boolean).join(" · "));
    setText(time, word("version.short", { version }));
    setAttribute(control, "aria-current", id === this.pane.id);
  }

  /** @param {URLSearchParams} address */
  goTo(address) {
    const [left, id] = [this.pane.id, address.get("show") || null];
    setAttribute(this.root, "data-chosen", id !== null);
    this.pane.goTo(id);
    this.list.show();
    if (left && !id) catchFocus(this.list.rows.views.get(left)?.control ?? this.heading);
  }

  async refresh() {
    await this.list.refresh();
    await this.pane.refresh();
  }

  show() {
    this.list.show();
    this.pane.show();
  }
}
