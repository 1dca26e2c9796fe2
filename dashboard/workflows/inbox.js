// What waits for a person. An approval that was decided keeps its place, so that no other one slides under a finger.

import { timeOf } from "/dashboard/api.js";
import { el, setText } from "/dashboard/dom.js";
import { get } from "/dashboard/view-api.js";
import { verbatim } from "/dashboard/view-parts.js";
import { Approval } from "/dashboard/workflows/approval.js";
import { PagedList } from "/dashboard/workflows/list.js";
import { itemName, panel, runAddress, setLink, word } from "/dashboard/workflows/parts.js";

/** Each row has its run's input, of up to 256 KiB. */
const PAGE_ROWS = 20;

function makeRow(task) {
  const [title, times, link, approval] = [verbatim("h3"), el("span", { class: "muted" }), el("a"), new Approval(task)];
  return { root: el("li", { "data-testid": "approval" }, el("div", { class: "view-title" }, title, times, link), approval.root), title, times, link, approval };
}

function showRow({ title, times, link, approval }, task) {
  const index = task.parent?.index;
  setText(title, [task.definition, task.business_key, index !== undefined && itemName(index), task.step].filter(Boolean).join(" · "));
  setText(times, word(task.expires_at ? "since.until" : "since", { since: timeOf(task.since), until: timeOf(task.expires_at) }));
  setLink(link, word("openRun"), runAddress(task.workflow_id, task.step));
  approval.show(task);
}

export class Inbox {
  constructor() {
    Object.assign(this, panel("approvals", []));
    this.list = new PagedList("approvals", {
      read: (after) => get("/workflows/approvals", { after, limit: PAGE_ROWS }),
      // After a retry, the same step asks anew.
      keyOf: (task) => `${task.workflow_id} ${task.step} ${task.since}`,
      make: makeRow,
      show: showRow,
      none: () => "noApprovals",
      heading: this.heading,
      onlyGrows: true,
    });
    this.root.querySelector(".tools").append(this.list.update);
    this.root.append(this.list.root);
  }

  goTo() {
    this.list.reset();
  }

  refresh() {
    return this.list.refresh();
  }

  show() {
    this.list.show();
  }
}
