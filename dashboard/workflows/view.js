// The Workflows view: runs, approvals and definitions, each in a tab. It polls the workflow service, through lb.

import { isShown, onAddress } from "/dashboard/address.js";
import { byId, el, setAttribute, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { onLanguage, translate } from "/dashboard/i18n.js";
import { causeOf } from "/dashboard/request.js";
import { onChange } from "/dashboard/view-api.js";
import { countWaiting, showWaiting } from "/dashboard/workflows.js";
import { Definitions } from "/dashboard/workflows/definitions.js";
import { Inbox } from "/dashboard/workflows/inbox.js";
import { addressWith, word, worded } from "/dashboard/workflows/parts.js";
import { Runs } from "/dashboard/workflows/runs.js";
import { live, removeSlack, steadily } from "/dashboard/workflows/steady.js";
import "/dashboard/workflows/words.js";

const parts = { runs: new Runs(), approvals: new Inbox(), definitions: new Definitions() };
const waiting = el("span", { class: "flow-count", role: "status", "data-testid": "waiting" });
const tabs = Object.fromEntries(Object.keys(parts).map((name) => [name, el("a", {}, worded("span", name), name === "approvals" ? waiting : null)]));
let shown = "runs";
let failed = null;

const refreshCount = live(countWaiting, (number) => {
  setText(waiting, number ? count(number) : "");
  showWaiting(number);
});

function showError() {
  setText(byId("workflows-error"), failed ? word("outdated", { why: failed.status === 404 ? word("noService") : causeOf(failed) }) : "");
}

/** Reads what is shown. A part that fails keeps what it had. */
export async function refresh() {
  const results = await Promise.allSettled([parts[shown].refresh(), refreshCount()]);
  failed = results.find(({ status }) => status === "rejected")?.reason;
  steadily(showError);
}

/** Each tab keeps the others' filters and choices. */
function linkTabs() {
  for (const [name, tab] of Object.entries(tabs)) setAttribute(tab, "href", addressWith({ tab: name !== "runs" && name }));
}

function goTo(address) {
  shown = Object.hasOwn(parts, address.get("tab")) ? address.get("tab") : "runs";
  removeSlack();
  for (const [name, part] of Object.entries(parts)) {
    part.root.hidden = name !== shown;
    tabs[name].ariaCurrent = name === shown ? "page" : null;
  }
  linkTabs();
  parts[shown].goTo(address);
  refresh();
}

/** Builds the view in `root`. */
export function mount(root) {
  const nav = el("nav", { class: "flow-tabs", "data-i18n-label": "workflows.tabs" }, ...Object.values(tabs));
  // Filters and the chosen step change the address without an event.
  for (const type of ["pointerover", "focusin"]) nav.addEventListener(type, linkTabs);
  root.append(nav, ...Object.values(parts).map((part) => part.root));
  translate(root);
  onAddress("workflows", goTo);
  onChange(() => isShown("workflows") && refresh());
  onLanguage(() => {
    for (const part of Object.values(parts)) part.show();
    showError();
  });
}
