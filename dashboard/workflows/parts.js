// What the parts of the Workflows view share: words, addresses, statuses and boxes for data.

import { el, setAttribute, setText } from "/dashboard/dom.js";
import { isWord } from "/dashboard/i18n.js";
import { pretty } from "/dashboard/view-api.js";
import { partsOf, setState, verbatim } from "/dashboard/view-parts.js";

export const { addViewWords, word, worded, action, panel, facts } = partsOf("workflows");

/** The word for a name that the server sent. A name that this page does not know is shown as it is. */
export const named = (group, name) => (isWord(`workflows.${group}.${name}`) ? word(`${group}.${name}`) : String(name));

export const runPath = (id) => `/workflows/${encodeURIComponent(id)}`;
export const stepPath = (id, step) => `${runPath(id)}/steps/${encodeURIComponent(step)}`;

/** Null if there is nothing at that path. */
export const orMissing = (sent) => sent.catch((error) => ([400, 404, 414].includes(error.status) ? null : Promise.reject(error)));

/** The present address with these changes. Empty parameters are removed. */
export function addressWith(changes) {
  const present = Object.fromEntries(new URLSearchParams(location.hash.replace(/^[^?]*/, "")));
  const query = new URLSearchParams(Object.entries({ ...present, ...changes }).filter(([, value]) => value));
  return `#workflows${query.size ? "?" : ""}${query}`;
}

export const runAddress = (workflow, step) => addressWith({ tab: null, workflow, step });

/** Goes there in a way that the browser's Back button undoes. */
export const go = (address) => location.assign(address);

export function setLink(link, text, address) {
  setText(link, text);
  setAttribute(link, "href", address);
}

/** The tone and the sign of each state. The sign and the word tell it without the colour. */
const LOOKS = {
  pending: ["quiet", "○"],
  running: ["in_flight", "▸"],
  retrying: ["pending", "↻"],
  approval: ["pending", "?"],
  needs_decision: ["failed", "!"],
  compensating: ["assigned", "↩"],
  compensated: ["assigned", "↩"],
  completed: ["delivered", "✓"],
  failed: ["failed", "✕"],
  cancelled: ["quiet", "⊘"],
  skipped: ["quiet", "»"],
  active: ["delivered", "✓"],
  draft: ["pending", "○"],
  started: ["delivered", "✓"],
  error: ["failed", "✕"],
  missed: ["pending", "!"],
};

export function lookOf(state) {
  const [tone, sign] = LOOKS[state] ?? ["quiet", "–"];
  return { tone, sign, text: named("is", state) };
}

export function showState(badge, state) {
  const { tone, sign, text } = lookOf(state);
  setState(badge, text, tone);
  setAttribute(badge, "data-sign", sign);
}

export const runState = (run) => (run.needs_decision ? "needs_decision" : run.status);

/** Whether a person can decide the step now. */
export const asks = (step, progress) => step.type === "human_task" && !progress.items && progress.status === "running";

/** A step's status, or what it waits for. */
export function stepState(step, progress) {
  if (progress.needs_decision) return "needs_decision";
  if (progress.retry) return "retrying";
  return asks(step, progress) ? "approval" : progress.status;
}

/** The steps of a document, which may lie inside `{"workflow": …}`. */
export const stepsOf = (document) => (document.workflow ?? document).steps ?? [];

/** What a step does, in a few words. */
export function describe(step) {
  if (step.for_each) return word("kind.for_each");
  if (step.type === "workflow") return word("kind.workflow", { name: step.workflow });
  if (step.type === "event_wait") return word("kind.event_wait", { name: step.event });
  return ["wait", "human_task"].includes(step.type) ? word(`kind.${step.type}`) : `${step.service} · ${step.action}`;
}

/** An item's position as the API and the expression `index` count it. */
export const itemName = (index) => word("item.name", { index: String(index) });

/** A button that cannot be used stays in its place and keeps the focus. */
export const setUsable = (control, isUsable) => setAttribute(control, "aria-disabled", !isUsable);

export const isUsable = (control) => control.ariaDisabled !== "true";

/** A titled box for a user's JSON or text. It is hidden while there is none. */
export function dataBox(key) {
  const text = verbatim("pre", { tabindex: 0 });
  const root = el("figure", { class: "flow-data", hidden: true }, worded("figcaption", key), text);
  let shown;
  const show = (value) => {
    root.hidden = value === undefined || value === null;
    if (!root.hidden && value !== shown) setText(text, typeof value === "string" ? value : pretty(value));
    shown = value;
  };
  return { root, show };
}

/** A part that the user unfolds. */
export const fold = (key, ...children) => el("details", { class: "flow-fold" }, worded("summary", key), ...children);

/** On a phone, the list and its chosen row take turns. The focus goes along if its element has just been hidden or removed. */
export function catchFocus(heading) {
  const { activeElement: focused } = document;
  if (focused === document.body || !focused.checkVisibility()) heading.focus();
}
