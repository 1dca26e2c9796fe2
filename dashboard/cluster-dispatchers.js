// The details of the dispatchers in the cluster view: how many run, and when each was last seen.

import { byId, fillTable, setAttribute, setText } from "/dashboard/dom.js";
import { age, clock } from "/dashboard/format.js";
import { t } from "/dashboard/i18n.js";
import { causeOf } from "/dashboard/request.js";

const SHARED_KEY_MAX_SEC = 6; // `dispatcher_alive` may outlive the last record by this time

function summary({ error, running, dispatching, items, now }) {
  if (error) return ["unknown", t("dispatchers.unknown", { why: causeOf(error) })];
  if (running) return ["running", t(running === 1 ? "dispatchers.one" : "dispatchers.many", { count: running })];
  const isExplained = items.some(({ seen_at: seen }) => now - seen < SHARED_KEY_MAX_SEC);
  return dispatching && !isExplained ? ["running", t("dispatchers.unlisted")] : ["none", t("dispatchers.none")];
}

/** Shows a response of `/cluster/dispatchers`, or the error in its place. */
export function showDispatchers(list, error) {
  const last = error ? { error } : list;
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
  byId("dispatchers-list").hidden = items.length === 0;
}
