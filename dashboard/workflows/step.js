// The chosen step of a run: how it stands, what a person can do about it, and what it sent and received.

import { timeOf } from "/dashboard/api.js";
import { confirmAction } from "/dashboard/control-dialog.js";
import { button, el, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { mayOperate } from "/dashboard/session.js";
import { get, send } from "/dashboard/view-api.js";
import { setLine, verbatim } from "/dashboard/view-parts.js";
import { Approval } from "/dashboard/workflows/approval.js";
import { Attempts } from "/dashboard/workflows/attempts.js";
import { asks, dataBox, describe, facts, fold, isUsable, orMissing, runAddress, setLink, setUsable, showState, stepPath, stepState, word } from "/dashboard/workflows/parts.js";
import { live } from "/dashboard/workflows/steady.js";

/** A button that asks before it sends. `name` begins the keys of its words, and `request` gives what `confirmAction` needs. */
export function confirmed(name, request, attributes = {}) {
  const ask = () => isUsable(control) && confirmAction({ name: `workflows.${name}`, fields: [], ...request() });
  const control = button({ "data-i18n": `workflows.${name}.yes`, ...attributes }, ask, word(`${name}.yes`));
  return control;
}

function retryFacts(retry) {
  if (!retry) return [];
  return [
    ["attempts", count(retry.attempts)],
    ["lastError", retry.last_error],
    ["nextTry", retry.next_attempt_at ? timeOf(retry.next_attempt_at) : word("underWay")],
  ];
}

/** There is one for each step that the user opens. A control that has appeared stays, so that the focus is never lost. */
export class StepPanel {
  /** @param {string} runId @param {object} step as the document has it @param {import("/dashboard/workflows/items.js").Items} items */
  constructor(runId, step, items) {
    Object.assign(this, { step, items, path: stepPath(runId, step.id), approval: null, calls: { attempts: [] } });
    this.heading = verbatim("h3", { id: "step-title", tabindex: -1 }, step.id);
    [this.badge, this.kind] = [el("span", { class: "badge", role: "status" }), verbatim("p", { class: "muted" })];
    this.problem = el("p", { lang: "en", class: "flow-error" });
    const change = (what) => confirmed(`${what}Step`, () => ({ values: { step: step.id }, send: () => send("POST", `${this.path}/${what}`, {}) }));
    this.choices = el("div", { class: "chaos-buttons", hidden: true }, change("retry"), change("skip"));
    this.child = el("a", { hidden: true });
    this.asked = el("div", { hidden: true });
    [this.facts, this.attempts, this.result] = [facts(), new Attempts(), dataBox("result")];
    const written = dataBox("document");
    written.show(step);
    const head = el("div", { class: "view-title" }, this.heading, this.badge);
    const parts = [head, this.kind, this.problem, this.choices, this.child, this.asked, this.facts.root, items.root, this.attempts.root, this.result.root];
    this.root = el("section", { class: "flow-stack", "data-testid": "step-panel", "aria-labelledby": this.heading.id }, ...parts, fold("written", written.root));
    const take = (calls) => {
      this.calls = calls ?? this.calls;
      this.attempts.show(this.calls);
    };
    this.readCalls = live(() => orMissing(get(this.path)), take);
  }

  refresh() {
    return Promise.all([this.step.action && this.items.root.hidden && this.readCalls(), this.items.refresh()]);
  }

  show(run) {
    const progress = run.steps[this.step.id];
    showState(this.badge, stepState(this.step, progress));
    setText(this.kind, describe(this.step));
    setLine(this.problem, progress.needs_decision ?? (!progress.retry && progress.error));
    if (progress.needs_decision && mayOperate()) this.choices.hidden = false;
    for (const control of this.choices.children) setUsable(control, Boolean(progress.needs_decision));
    this.child.hidden = !progress.child;
    if (progress.child) setLink(this.child, word("openChild"), runAddress(progress.child));
    this.showApproval(run, progress);
    this.facts.show([
      ["question", !this.approval && progress.question],
      ["started", progress.started_at && timeOf(progress.started_at)],
      ["ended", progress.completed_at && timeOf(progress.completed_at)],
      ...retryFacts(progress.retry),
      ["condition", typeof this.step.condition === "string" && this.step.condition],
      ["warnings", progress.warnings?.join("\n")],
    ]);
    this.items.show(this.path, progress.items);
    this.attempts.show(this.calls);
    this.result.show(progress.result);
  }

  showApproval(run, progress) {
    const { id, options, role } = this.step;
    const isOpen = asks(this.step, progress) && run.status === "running";
    const task = { workflow_id: run.workflow_id, step: id, options, role, question: progress.question, item: run.item, input: run.input, isGone: !isOpen };
    // After a retry of the run, the same step asks anew.
    if (isOpen && this.askedAt !== progress.started_at) {
      Object.assign(this, { approval: new Approval(task), askedAt: progress.started_at });
      this.asked.replaceChildren(this.approval.root);
      this.asked.hidden = false;
    }
    this.approval?.show(task);
  }
}
