// The elements that the parts of the Webhooks view share.

import { button, el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { addWords, t } from "/dashboard/i18n.js";
import { ownTenant } from "/dashboard/session.js";

/** Adds texts, with `webhooks.` before each key. */
export const addViewWords = (words) => addWords(Object.fromEntries(Object.entries(words).map(([key, texts]) => [`webhooks.${key}`, texts])));

/** The text with the key `webhooks.KEY`. */
export const word = (key, values) => t(`webhooks.${key}`, values);

/** An element with that text, which follows the language. */
export const worded = (tag, key, attributes = {}) => el(tag, { "data-i18n": `webhooks.${key}`, ...attributes }, word(key));

/** An element for a user's text, which is in no language. */
export const verbatim = (tag, attributes = {}, ...children) => el(tag, { lang: "zxx", ...attributes }, ...children);

/** Wraps `act`, so that it runs once at a time. `disabled` would take the focus from `control`. */
export function exclusive(control, act) {
  return async () => {
    if (control.ariaDisabled === "true") return;
    control.ariaDisabled = "true";
    try {
      await act();
    } finally {
      control.ariaDisabled = null;
    }
  };
}

/** A button with the text `key`. */
export function action(key, act, attributes = {}) {
  const node = button({ "data-i18n": `webhooks.${key}`, ...attributes }, () => run(), word(key));
  const run = exclusive(node, act);
  return node;
}

/** A panel with the title `key`. Its heading takes the focus when the focused row goes. */
export function panel(key, tools, ...children) {
  const heading = worded("h2", key, { id: `${key}-title`, tabindex: -1 });
  const head = el("div", { class: "panel-head" }, heading, el("div", { class: "tools" }, ...tools));
  return { heading, root: el("section", { class: "panel", "aria-labelledby": heading.id }, head, ...children) };
}

export function setState(badge, text, tone) {
  setText(badge, text);
  setAttribute(badge, "data-tone", tone);
}

/** Shows `text`, and hides the element if there is none. */
export function setLine(node, text) {
  setText(node, text || "");
  node.hidden = !text;
}

/** `Keyed` for rows that move and go: the focus follows its row, or goes to `fallback`. */
export class Rows extends Keyed {
  constructor(parent, fallback, make, show) {
    super(parent, make, show);
    this.fallback = fallback;
  }

  update(items, keyOf) {
    const focused = this.parent.contains(document.activeElement) ? document.activeElement : null;
    super.update(items, keyOf);
    if (!focused) return;
    const target = focused.isConnected && !focused.hidden ? focused : this.fallback;
    if (target !== document.activeElement) target.focus({ preventScroll: true });
  }
}

/** Whether the focus or selected text is in `node`. */
export function isInUse(node) {
  const selection = getSelection();
  return node.contains(document.activeElement) || (!selection.isCollapsed && selection.containsNode(node, true));
}

/** A list of names and values. Returns its element, and a function that shows `[key, text]` pairs, except the empty ones. */
export function facts() {
  const root = el("dl", { class: "hook-facts" });
  const make = ([key]) => {
    const value = verbatim("dd");
    return { root: el("div", {}, worded("dt", key), value), value };
  };
  const rows = new Keyed(root, make, ({ value }, [, text]) => setText(value, text));
  const show = (pairs) => rows.update(pairs.filter(([, text]) => text), ([key]) => key);
  return { root, show };
}

/** Whose row it is, and which key made it. An open installation has neither tenants nor keys. */
export function origin({ tenant, created_by: key }) {
  if (!ownTenant()) return "";
  return word(key ? "origin" : "origin.unknown", { tenant, key: key?.name });
}
