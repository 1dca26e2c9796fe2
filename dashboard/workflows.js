// Starts the Workflows view, and shows in every view how many approvals wait.

import { isShown, pause } from "/dashboard/address.js";
import { runView } from "/dashboard/api.js";
import { addWords, onLanguage, t } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";

addWords({ "workflows.waiting": ["Approvals waiting: {count}", "Approvazioni in attesa: {count}"] });

/** While the view is shown, it reports the number itself, and more often. */
const COUNT_EVERY_MS = 15_000;
const BADGE_MAX = 99;

const link = document.querySelector('.views a[href^="#workflows"]');
let waiting = 0;

/** Shows the number on the view's link. */
export function showWaiting(count) {
  waiting = count;
  if (count) {
    link.dataset.waiting = count > BADGE_MAX ? `${BADGE_MAX}+` : count;
    link.title = t("workflows.waiting", { count });
  } else {
    delete link.dataset.waiting;
    link.removeAttribute("title");
  }
}

export const countWaiting = async () => (await request("/api/v1/workflows/approvals?limit=1")).total;

async function followWaiting() {
  for (;;) {
    try {
      if (!document.hidden && !isShown("workflows")) showWaiting(await countWaiting());
    } catch (error) {
      // This installation has no workflow service. After other failures the last number stays.
      if (error.status === 404) return;
    }
    await pause(COUNT_EVERY_MS);
  }
}

onLanguage(() => showWaiting(waiting));
followWaiting();
runView("workflows", "/dashboard/workflows/view.js", "/dashboard/workflows/view.css");
