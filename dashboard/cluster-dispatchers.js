// The card of the dispatchers in the cluster view: how many run, and when each was last seen.

import { isShown, pause } from "/dashboard/address.js";
import { byId, fillTable, setAttribute, setText } from "/dashboard/dom.js";
import { age, clock } from "/dashboard/format.js";
import { addWords, onLanguage, t } from "/dashboard/i18n.js";
import { causeOf, request } from "/dashboard/request.js";

addWords({
  dispatchers: ["Dispatchers", "Assegnatori (dispatcher)"],
  "dispatchers.none": ["None running: orders wait", "Nessuno attivo: gli ordini attendono"],
  "dispatchers.one": ["1 running", "1 attivo"],
  "dispatchers.many": ["{count} running", "{count} attivi"],
  "dispatchers.unlisted": ["At least one runs; it is older, or its clock differs", "Almeno uno attivo; è più vecchio, o il suo orologio differisce"],
  "dispatchers.unknown": ["Not known: {why}", "Non noto: {why}"],
  "dispatchers.host": ["Machine", "Macchina"],
  "dispatchers.address": ["Address", "Indirizzo"],
  "dispatchers.seen": ["Last seen", "Ultimo segnale"],
  "dispatchers.started": ["Started", "Avviato"],
  "dispatchers.ago": ["{age} ago", "{age} fa"],
  "dispatchers.running": ["running", "attivo"],
  "dispatchers.silent": ["silent", "non risponde"],
  "dispatchers.stopped": ["stopped", "fermo"],
});

const PERIOD_MS = 1000;
const SHARED_KEY_MAX_SEC = 6; // `dispatcher_alive` may outlive the last record by this time

/** The last response, or the error in its place. */
let last = null;

function summary({ error, running, dispatching, items }) {
  if (error) return ["unknown", t("dispatchers.unknown", { why: causeOf(error) })];
  if (running) return ["running", t(running === 1 ? "dispatchers.one" : "dispatchers.many", { count: running })];
  const isExplained = items.some(({ seen_at: seen }) => last.now - seen < SHARED_KEY_MAX_SEC);
  return dispatching && !isExplained ? ["running", t("dispatchers.unlisted")] : ["none", t("dispatchers.none")];
}

function show() {
  if (!last) return;
  const [state, words] = summary(last);
  setAttribute(byId("dispatchers"), "data-state", state);
  setText(byId("dispatchers-count"), words);
  const items = last.items ?? [];
  const body = byId("dispatchers-table");
  fillTable(body, items.map((one) => [one.host, t(`dispatchers.${one.state}`), t("dispatchers.ago", { age: age(last.now - one.seen_at) }), clock(one.started_at), one.address]));
  items.forEach((one, index) => {
    setAttribute(body.rows[index], "data-state", one.state);
    for (const column of [0, 4]) setAttribute(body.rows[index].cells[column], "lang", "zxx");
  });
  byId("dispatchers-scroll").hidden = items.length === 0;
}

export async function followDispatchers() {
  onLanguage(show);
  for (;;) {
    if (isShown("cluster")) {
      last = await request("/cluster/dispatchers").catch((error) => ({ error }));
      show();
    }
    await pause(PERIOD_MS);
  }
}
