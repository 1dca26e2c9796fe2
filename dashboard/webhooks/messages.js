// The list of messages, a page at a time. Its filters, its page and the open message are part of the address.

import { isShown, remember } from "/dashboard/address.js";
import { timeOf } from "/dashboard/api.js";
import { button, el, setAttribute, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { get, newestOnly } from "/dashboard/view-api.js";
import { isInUse, Rows, setLine, verbatim } from "/dashboard/view-parts.js";
import { isOwn } from "/dashboard/webhooks/api.js";
import { Filters, finder } from "/dashboard/webhooks/filters.js";
import { MessageDialog, showStatus, waitingWords } from "/dashboard/webhooks/message.js";
import { action, panel, word, worded } from "/dashboard/webhooks/parts.js";

const PAGE_ROWS = 25;
const COLUMNS = ["created", "field.type", "field.destination_id", "field.reference", "field.messageStatus", "attempts", "result"];

const idOf = (message) => message.webhook_id;

function makeRow(id, open) {
  const time = button({ class: "pick" }, () => open(id));
  const [type, receiver, reference] = [1, 2, 3].map(() => verbatim("td"));
  const [badge, attempts] = [el("span", { class: "badge" }), el("td")];
  const [waits, result] = [el("span"), el("span", { lang: "en" })];
  const cells = [el("th", { scope: "row" }, time), type, receiver, reference, el("td", {}, badge), attempts, el("td", {}, result, waits)];
  const root = el("tr", { "data-testid": "message" }, ...cells);
  root.addEventListener("click", ({ target }) => {
    if (target === time || !getSelection().isCollapsed) return;
    time.focus();
    open(id);
  });
  return { root, time, type, receiver, reference, badge, attempts, waits, result };
}

function showRow(row, message) {
  const { waiting, error, response_status: code } = message;
  const time = timeOf(message.created_at);
  setText(row.time, time);
  setAttribute(row.time, "aria-label", word("open", { time, type: message.type, name: message.destination }));
  setText(row.type, message.type);
  setText(row.receiver, message.destination);
  setText(row.reference, message.reference ?? "");
  showStatus(row.badge, message);
  setText(row.attempts, count(message.attempts));
  setLine(row.result, (message.status !== "success" && error) || (code && `HTTP ${code}`));
  setLine(row.waits, waiting && waitingWords(waiting));
}

export class Messages {
  constructor() {
    /** `cursors` has the `before` of each page that led here, and last that of this one. */
    Object.assign(this, { listed: null, next: null, cursors: [], opened: null, isPaused: false, isStale: true });
    this.filters = new Filters(() => this.turnTo([]));
    this.pause = action("pause", () => this.setPaused(!this.isPaused), { "aria-pressed": "false" });
    const body = el("tbody", { id: "messages", "data-testid": "messages" });
    const head = el("thead", {}, el("tr", {}, ...COLUMNS.map((key) => worded("th", key, { scope: "col" }))));
    this.table = el("table", { class: "hook-messages", hidden: true }, head, body);
    this.empty = el("p", { class: "empty", hidden: true });
    this.newest = action("newest", () => this.turnPage([]));
    this.newer = action("newer", () => this.turnPage(this.cursors.slice(0, -1)));
    this.older = action("older", () => this.turnPage([...this.cursors, this.next]));
    this.pager = el("div", { class: "chaos-buttons hook-pager", hidden: true }, this.newest, this.newer, this.older);
    const find = finder((message) => this.open(idOf(message)).show(message));
    Object.assign(this, panel("messages", [this.pause], el("div", { class: "hook-search" }, this.filters.root, find), this.table, this.empty, this.pager));
    this.rows = new Rows(body, this.heading, (message) => makeRow(idOf(message), (id) => this.open(id).refresh()), showRow);
    this.read = newestOnly(() => this.readPage(), (page) => this.take(page));
    addEventListener("hashchange", () => isShown("webhooks") || this.opened?.dialog.close());
  }

  /** @param {URLSearchParams} address */
  goTo(address) {
    this.filters.set(Object.fromEntries(address));
    this.cursors = address.get("before") ? [address.get("before")] : [];
    this.isStale = true;
    const id = address.get("message");
    if (id && id !== this.opened?.id) this.open(id);
    else if (!id) this.opened?.dialog.close();
  }

  /** Shows all messages of one receiver. */
  showOf(receiverId) {
    this.filters.set({ destination_id: receiverId });
    return this.turnPage([]);
  }

  async turnPage(cursors) {
    await this.turnTo(cursors);
    this.heading.focus({ preventScroll: true });
    this.root.scrollIntoView();
  }

  turnTo(cursors) {
    Object.assign(this, { cursors, isStale: true });
    remember("webhooks", { ...this.filters.values, before: cursors.at(-1) });
    return this.read().catch((error) => setLine(this.empty, word("outdated", { why: error.message })));
  }

  setPaused(isPaused) {
    this.isPaused = isPaused;
    this.pause.ariaPressed = String(isPaused);
  }

  open(id) {
    const previous = this.opened;
    const opened = new MessageDialog(id, {
      onRead: (message) => this.replace(message),
      onClose: () => {
        if (this.opened !== opened) return;
        this.opened = null;
        remember("webhooks", { message: null });
      },
    });
    this.opened = opened;
    previous?.dialog.close();
    remember("webhooks", { message: id });
    return opened;
  }

  takeReceivers(receivers) {
    this.filters.showReceivers(receivers.filter(isOwn));
  }

  refresh() {
    return Promise.all([this.isPaused && !this.isStale ? null : this.read(), this.opened?.refresh()]);
  }

  async readPage() {
    try {
      return await get("/messages", { ...this.filters.values, before: this.cursors.at(-1), limit: PAGE_ROWS });
    } catch (error) {
      if (error.status === 400 || error.status === 422) return { messages: [], next: null, error };
      // Rows of other filters would pass for the result.
      if (this.isStale) this.table.hidden = true;
      throw error;
    }
  }

  take({ messages, next, error }) {
    // New messages push others off the page. One that the user works with stays, below the rest.
    const fresh = new Set(messages.map(idOf));
    const isHeld = (id) => !fresh.has(id) && (id === this.opened?.id || isInUse(this.rows.views.get(id).root));
    const held = this.isStale ? [] : this.listed.filter((message) => isHeld(idOf(message))).slice(-PAGE_ROWS);
    Object.assign(this, { listed: [...messages, ...held], next, error, isStale: false });
    this.show();
  }

  /** Updates a row with what its dialog has read. */
  replace(message) {
    this.listed &&= this.listed.map((old) => (idOf(old) === idOf(message) ? message : old));
    this.show();
  }

  show() {
    if (!this.listed) return;
    const isBesideField = this.filters.showError(this.error);
    this.rows.update(this.listed, idOf);
    this.table.hidden = this.listed.length === 0;
    const none = this.error ? !isBesideField && this.error.message : word(this.filters.areSet || this.cursors.length ? "noMatch" : "noMessages");
    setLine(this.empty, this.table.hidden && none);
    this.newest.hidden = this.cursors.length < 2;
    this.newer.hidden = this.cursors.length === 0;
    this.older.hidden = !this.next;
    this.pager.hidden = this.newer.hidden && this.older.hidden;
  }
}
