// The elements that the Protocol, Webhooks and Workflows views share.

import { button, el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { addWords, t } from "/dashboard/i18n.js";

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

/** The elements whose texts belong to one view. */
export function partsOf(view) {
  /** Adds texts, with the view's name before each key. */
  const addViewWords = (words) => addWords(Object.fromEntries(Object.entries(words).map(([key, texts]) => [`${view}.${key}`, texts])));

  /** The text with the key `VIEW.KEY`. */
  const word = (key, values) => t(`${view}.${key}`, values);

  /** An element with that text, which follows the language. */
  const worded = (tag, key, attributes = {}) => el(tag, { "data-i18n": `${view}.${key}`, ...attributes }, word(key));

  /** A button with the text `key`. */
  function action(key, act, attributes = {}) {
    const node = button({ "data-i18n": `${view}.${key}`, ...attributes }, () => run(), word(key));
    const run = exclusive(node, act);
    return node;
  }

  /** A panel with the title `key`. Its heading takes the focus when the focused row goes. */
  function panel(key, tools, ...children) {
    const heading = worded("h2", key, { id: `${key}-title`, tabindex: -1 });
    const head = el("div", { class: "panel-head" }, heading, el("div", { class: "tools" }, ...tools));
    return { heading, root: el("section", { class: "panel", "aria-labelledby": heading.id }, head, ...children) };
  }

  /** A list of names and values. Returns its element, and a function that shows `[key, text]` pairs, except the empty ones. */
  function facts() {
    const root = el("dl", { class: "view-facts" });
    const make = ([key]) => {
      const value = verbatim("dd");
      return { root: el("div", {}, worded("dt", key), value), value };
    };
    const rows = new Keyed(root, make, ({ value }, [, text]) => setText(value, text));
    const show = (pairs) => rows.update(pairs.filter(([, text]) => text), ([key]) => key);
    return { root, show };
  }

  return { addViewWords, word, worded, action, panel, facts };
}
