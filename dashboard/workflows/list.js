// A list that is read a page at a time. While the user points at it or moves through it, rows are updated but keep their places.

import { button, el } from "/dashboard/dom.js";
import { Rows, setLine, verbatim } from "/dashboard/view-parts.js";
import { action, word } from "/dashboard/workflows/parts.js";
import { live } from "/dashboard/workflows/steady.js";

/** Most rows of a list that only grows. */
const KEPT_MAX = 200;

/** A row of the list of runs or of definitions: a name, a badge, and a line with two texts. */
export function makeRow(testId, choose) {
  const view = { name: verbatim("strong"), badge: el("span", { class: "badge" }), note: verbatim("span"), time: el("span", { class: "muted" }) };
  view.control = button({ class: "flow-row" }, choose, view.name, view.badge, view.note, view.time);
  view.root = el("li", { "data-testid": testId }, view.control);
  return view;
}

/**
 * @typedef {object} ListSpec
 * @property {(after: string|undefined) => Promise<{items: object[], next: unknown}>} read
 * @property {(item: object) => string} keyOf
 * @property {(item: object) => {root: HTMLElement}} make
 * @property {(view: object, item: object) => void} show an item that the server no longer lists has `isGone`
 * @property {() => string} none the key of the text for an empty list
 * @property {HTMLElement} heading takes the focus when the focused row goes
 * @property {boolean} [onlyGrows] rows never move by themselves, and new ones are added at the end
 */

export class PagedList {
  /** @param {string} name @param {ListSpec} spec */
  constructor(name, spec) {
    /** `cursors` has the `after` of each page that led here, and last that of this one. */
    Object.assign(this, { spec, listed: null, newest: [], next: null, cursors: [] });
    this.list = el("ul", { id: name, class: "flow-list" });
    this.rows = new Rows(this.list, spec.heading, spec.make, spec.show);
    this.empty = el("p", { id: `${name}-empty`, class: "empty", hidden: true });
    this.update = action("update", () => this.catchUp(), { class: "primary flow-update", "data-idle": true });
    this.previous = action("previous", () => this.turn(this.cursors.slice(0, -1)));
    this.following = action("next", () => this.turn([...this.cursors, String(this.next)]));
    this.pager = el("div", { class: "chaos-buttons flow-pager", hidden: true }, this.previous, this.following);
    this.root = el("div", {}, this.list, this.empty, this.pager);
    this.refresh = live(() => spec.read(this.cursors.at(-1)), (page) => this.take(page));
  }

  /** Forgets the rows, which would pass for those of the next request. */
  reset(cursors = []) {
    Object.assign(this, { cursors, listed: null, newest: [], next: null });
    this.show();
  }

  /** Reads another page, or the first one of other filters. The view's next refresh reports a failure. */
  async restart(cursors) {
    this.reset(cursors);
    await this.refresh().catch(() => {});
  }

  turn(cursors) {
    this.spec.heading.focus();
    return this.restart(cursors);
  }

  catchUp() {
    this.spec.heading.focus({ preventScroll: true });
    this.listed = this.newest;
    this.show();
  }

  take({ items, next }) {
    const { keyOf, onlyGrows } = this.spec;
    const isHeld = this.listed?.length && (onlyGrows || this.root.matches(":hover, :has(:focus-visible)"));
    const fresh = new Map(items.map((item) => [keyOf(item), item]));
    const held = isHeld ? this.listed.map((old) => fresh.get(keyOf(old)) ?? { ...old, isGone: true }) : [];
    const added = isHeld && !onlyGrows ? [] : items.filter((item) => !held.includes(item));
    Object.assign(this, { listed: [...held, ...added].slice(0, KEPT_MAX), newest: items, next });
    this.show();
  }

  show() {
    const listed = this.listed ?? [];
    this.rows.update(listed, this.spec.keyOf);
    setLine(this.empty, this.listed?.length === 0 && word(this.spec.none()));
    this.update.toggleAttribute("data-idle", listed.length === this.newest.length && !listed.some(({ isGone }) => isGone));
    this.previous.toggleAttribute("data-idle", this.cursors.length === 0);
    this.following.toggleAttribute("data-idle", this.next === null);
    this.pager.hidden = this.cursors.length === 0 && this.next === null;
  }
}
