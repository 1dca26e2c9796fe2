// The Webhooks view: receivers, messages, rules and subscriptions. It polls the distributor, through lb.

import { isShown, onAddress, remember } from "/dashboard/address.js";
import { byId, el, setAttribute, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { onLanguage, translate } from "/dashboard/i18n.js";
import { causeOf } from "/dashboard/request.js";
import { get, newestOnly, onChange } from "/dashboard/view-api.js";
import { seesAllTenants } from "/dashboard/webhooks/api.js";
import "/dashboard/webhooks/form-words.js";
import { Messages } from "/dashboard/webhooks/messages.js";
import { word, worded } from "/dashboard/webhooks/parts.js";
import { isFailing, Receivers } from "/dashboard/webhooks/receivers.js";
import { RoutingList, RULES, SUBSCRIPTIONS } from "/dashboard/webhooks/routing.js";
import "/dashboard/webhooks/words.js";

/** Rules and subscriptions change rarely, and each request counts against the tenant's rate limit. */
const ROUTING_EVERY_MS = 10_000;

const messages = new Messages();
const receivers = new Receivers((id) => messages.showOf(id));
const routing = [new RoutingList(RULES), new RoutingList(SUBSCRIPTIONS)];
const allTenants = el("input", { type: "checkbox" });
const tiles = Object.fromEntries(
  ["failing", "waiting", "all", "arrived", "failed"].map((name) => [name, el("dd", { "data-testid": `webhooks-${name}` }, "–")]),
);
const figures = {};
let failed = null;
let routingDueMs = 0;

function showFigures(changed) {
  for (const [name, value] of Object.entries(Object.assign(figures, changed))) {
    setText(tiles[name], count(value));
    setAttribute(tiles[name], "data-any", value > 0);
  }
}

const list = (path) => () => get(path, { all_tenants: allTenants.checked });

const refreshReceivers = newestOnly(list("/destinations/list"), (response) => {
  const all = response.destinations;
  receivers.take(response);
  messages.takeReceivers(all);
  showFigures({ failing: all.filter(isFailing).length, waiting: all.reduce((sum, one) => sum + one.delivery_health.backlog, 0) });
});

const refreshTotals = newestOnly(
  () => get("/distribution/list", { limit: 1 }),
  ({ summary }) => showFigures({ all: summary.total_distributions, arrived: summary.completed_distributions, failed: summary.failed_distributions }),
);

const routingRefreshers = routing.map((part) => newestOnly(list(part.kind.listPath), (response) => part.take(response)));

async function refreshRouting() {
  if (performance.now() < routingDueMs) return;
  await Promise.all(routingRefreshers.map((run) => run()));
  routingDueMs = performance.now() + ROUTING_EVERY_MS;
}

function showError() {
  setText(byId("webhooks-error"), failed ? word("outdated", { why: causeOf(failed) }) : "");
}

/** Reads everything that is shown. A part that fails keeps what it had. */
export async function refresh() {
  const results = await Promise.allSettled([refreshReceivers(), refreshTotals(), refreshRouting(), messages.refresh(), receivers.followTests()]);
  failed = results.find(({ status }) => status === "rejected")?.reason;
  showError();
}

function refreshNow() {
  routingDueMs = 0;
  refresh();
}

/** Builds the view in `root`. */
export function mount(root) {
  const tile = ([name, value]) => el("dl", { class: "tile" }, worded("dt", `tile.${name}`), value);
  root.append(
    el("section", { class: "cluster-tiles", "data-i18n-label": "webhooks.figures" }, ...Object.entries(tiles).map(tile)),
    el("label", { class: "hook-tenants", hidden: !seesAllTenants() }, allTenants, worded("span", "allTenants")),
    receivers.root,
    messages.root,
    el("div", { class: "cluster-pair" }, ...routing.map((part) => part.root)),
  );
  translate(root);
  allTenants.addEventListener("change", () => {
    remember("webhooks", { tenants: allTenants.checked && "all" });
    refreshNow();
  });
  onAddress("webhooks", (address) => {
    allTenants.checked = seesAllTenants() && address.get("tenants") === "all";
    routingDueMs = 0;
    messages.goTo(address);
  });
  onChange(() => isShown("webhooks") && refreshNow());
  onLanguage(() => {
    for (const part of [receivers, messages, ...routing]) part.show();
    showFigures({});
    showError();
  });
}
