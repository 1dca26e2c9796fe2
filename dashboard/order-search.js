// Finds orders by their reference. The page has only the newest orders, so it sends the search text to the gateway.

import { byId, el, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { causeOf, request } from "/dashboard/request.js";
import { ORDERS_AT_ONCE } from "/dashboard/store.js";

addWords({
  "search.waiting": ["Searching older orders …", "Ricerca negli ordini meno recenti …"],
  "search.incomplete": [
    "Older orders with this reference may be missing: they are still being indexed, or the archive is unavailable.",
    "Possono mancare ordini meno recenti con questo riferimento: l’indice è in costruzione o l’archivio non è disponibile.",
  ],
  "search.more": [
    "Only the newest orders with this reference are listed, at most {count}.",
    "Sono elencati solo gli ordini più recenti con questo riferimento, al massimo {count}.",
  ],
  "search.failed": ["Older orders could not be searched: {why}.", "Impossibile cercare negli ordini meno recenti: {why}."],
});

const TYPING_PAUSE_MS = 250;
const REFRESH_MS = 5000;
const REFERENCE_MAX_BYTES = 1024;

export const fitsReference = (text) => new TextEncoder().encode(text).length <= REFERENCE_MAX_BYTES;

export class OrderSearch {
  /** @param {() => void} onChange called when the result has changed */
  constructor(onChange) {
    Object.assign(this, { onChange, query: null, items: [], say: null, timer: 0 });
    this.note = el("p", { class: "partial", id: "orders-search-note", role: "status", hidden: true });
    byId("orders-partial").after(this.note);
  }

  /** The orders found so far that have exactly this reference. An empty one ends the search. */
  find(reference, status) {
    const parameters = { reference, limit: ORDERS_AT_ONCE, ...(status && { status }) };
    const query = reference && fitsReference(reference) ? String(new URLSearchParams(parameters)) : null;
    if (query !== this.query) {
      clearTimeout(this.timer);
      Object.assign(this, { query, items: [], say: query && (() => t("search.waiting")) });
      if (query) this.timer = setTimeout(() => this.load(query), TYPING_PAUSE_MS);
    }
    this.note.hidden = !this.say;
    setText(this.note, this.say?.() ?? "");
    return this.items;
  }

  async load(query) {
    const result = document.hidden ? {} : await this.fetch(query);
    if (query !== this.query) return;
    Object.assign(this, result);
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.load(query), REFRESH_MS);
    this.onChange();
  }

  async fetch(query) {
    try {
      const { items, next, complete } = await request(`/deliveries?${query}`);
      if (!complete) return { items, say: () => t("search.incomplete") };
      return { items, say: next && (() => t("search.more", { count: count(ORDERS_AT_ONCE) })) };
    } catch (error) {
      return { say: () => t("search.failed", { why: causeOf(error) }) };
    }
  }
}
