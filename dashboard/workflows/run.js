// One run: its graph, its chosen step, and what a person can do with it. Items and child workflows are runs too.

import { remember } from "/dashboard/address.js";
import { timeOf } from "/dashboard/api.js";
import { reasonField, reasonOf } from "/dashboard/control-dialog.js";
import { el, setAttribute, setText } from "/dashboard/dom.js";
import { notice } from "/dashboard/notice.js";
import { isAdmin, mayOperate } from "/dashboard/session.js";
import { get, send } from "/dashboard/view-api.js";
import { verbatim } from "/dashboard/view-parts.js";
import { Graph } from "/dashboard/workflows/graph.js";
import { Items } from "/dashboard/workflows/items.js";
import { action, catchFocus, dataBox, facts, fold, go, itemName, orMissing, runAddress, runPath, setLink, setUsable, showState, stepState, stepsOf, word, worded } from "/dashboard/workflows/parts.js";
import { live } from "/dashboard/workflows/steady.js";
import { confirmed, StepPanel } from "/dashboard/workflows/step.js";

/** The states that open a step while the user has chosen none, the most urgent first. */
const URGENT = ["needs_decision", "approval", "retrying", "failed"];
const ENDED = ["completed", "failed", "cancelled"];

const logLine = ({ at, event, step, details }) => [timeOf(at), step, event, details].filter(Boolean).join("  ");

export class RunPane {
  /** @param {(run: object) => void} onRead */
  constructor(onRead) {
    Object.assign(this, { onRead, id: null, stepId: null, run: null, isMissing: false, step: null, items: new Items() });
    this.heading = verbatim("h2", { id: "run-title", tabindex: -1 });
    this.badge = el("span", { class: "badge", role: "status", "data-testid": "run-status" });
    this.summary = el("p", { class: "flow-summary muted" });
    this.back = el("a", { class: "flow-back" });
    this.graph = new Graph("steps", (id) => this.choose(id));
    this.hint = worded("p", "chooseStep", { class: "muted" });
    this.side = el("div", { class: "flow-side" }, this.hint);
    this.facts = facts();
    this.boxes = Object.fromEntries(["item", "input", "output", "log", "document"].map((key) => [key, dataBox(key)]));
    const { item, input, output, log, document: written } = this.boxes;
    this.log = fold("log", log.root);
    const about = el("div", { class: "flow-about flow-stack" }, this.facts.root, fold("data", item.root, input.root, output.root), this.log, fold("document", written.root));
    const head = el("div", { class: "flow-head" }, el("div", { class: "flow-name" }, this.heading, this.badge), this.makeButtons(), this.summary);
    this.body = el("div", { hidden: true }, head, el("div", { class: "flow-body" }, this.graph.root, this.side, about));
    this.empty = el("p", { class: "empty", tabindex: -1 });
    this.root = el("section", { class: "panel flow-detail", "data-testid": "run", "data-i18n-label": "workflows.run" }, this.back, this.body, this.empty);
    this.read = live(() => this.readRun(), (run) => this.take(run));
  }

  makeButtons() {
    const post = (what) => {
      const path = `${runPath(this.id)}/${what}`;
      return (values) => send("POST", path, { reason: reasonOf(values) });
    };
    this.cancel = confirmed("cancel", () => ({ fields: [reasonField()], send: post("cancel") }));
    this.retry = confirmed("retry", () => ({ send: post("retry") }));
    this.delete = confirmed("delete", () => ({ send: this.remove.bind(this, this.id) }));
    const changes = mayOperate() ? [this.cancel, this.retry, isAdmin() ? this.delete : null] : [];
    return el("div", { class: "chaos-buttons" }, action("copy", () => this.copyLink()), ...changes);
  }

  async remove(id) {
    await send("DELETE", runPath(id));
    go(runAddress(null));
  }

  /** The link leaves out the list's filters. Browsers offer the clipboard only with HTTPS or on localhost. */
  async copyLink() {
    const query = new URLSearchParams({ workflow: this.id, ...(this.step && { step: this.stepId }) });
    const link = new URL(`#workflows?${query}`, location.href).href;
    try {
      await navigator.clipboard.writeText(link);
      notice(() => word("copied"));
    } catch {
      prompt(word("copy"), link);
    }
  }

  goTo(id, stepId) {
    if (id !== this.id) Object.assign(this, { id, run: null, isMissing: false, step: null });
    this.stepId = stepId;
    this.show();
  }

  /** The document and the input never change, and the log is read only while it is open. */
  async readRun() {
    const { id, run } = this;
    // Browsers would read dots as a step in the path.
    if (/^\.*$/.test(id ?? "")) return null;
    if (!run || this.log.open) return orMissing(get(runPath(id))).then((found) => (found?.document ? found : null));
    const status = await orMissing(get(`${runPath(id)}/status`));
    return status && { document: run.document, input: run.input, item: run.item, log: run.log, warnings: run.warnings, ...status };
  }

  async refresh() {
    await this.read();
    await this.step?.refresh();
  }

  take(run) {
    if (run && run.workflow_id !== this.id) return;
    const isFirst = !this.run && !this.isMissing;
    const hadFocus = this.body.contains(document.activeElement);
    Object.assign(this, { run, isMissing: !run && this.id !== null });
    if (!run) this.step = null;
    this.body.hidden = !run;
    if (run && isFirst) this.graph.setSteps(stepsOf(run.document));
    this.show();
    if (run && isFirst) this.graph.reveal(this.stepId ?? run.current_step);
    if (this.id && (isFirst || (hadFocus && !run))) catchFocus(run ? this.heading : this.empty);
    if (run) this.onRead({ ...run, needs_decision: this.needsDecision });
  }

  get needsDecision() {
    return Object.values(this.run.steps).some((step) => step.needs_decision);
  }

  choose(stepId) {
    this.stepId = stepId;
    remember("workflows", { step: stepId });
    this.show();
    // Where the step lies below the graph, it may be out of sight.
    if (this.side.offsetTop > this.graph.root.offsetTop) this.step.heading.focus();
    // The view's next refresh reports a failure.
    this.step.refresh().catch(() => {});
  }

  mostUrgent() {
    const steps = [...this.graph.steps.values()];
    const inState = (state) => steps.find((step) => stepState(step, this.run.steps[step.id]) === state);
    return (URGENT.map(inState).find(Boolean) ?? steps.find(({ id }) => this.run.steps[id].items?.running))?.id ?? null;
  }

  showStep() {
    if (!this.graph.steps.has(this.stepId)) this.stepId = this.mostUrgent();
    const step = this.graph.steps.get(this.stepId);
    if (step !== this.step?.step) this.step = step ? new StepPanel(this.id, step, this.items) : null;
    const wanted = this.step?.root ?? this.hint;
    if (this.side.firstChild !== wanted) this.side.replaceChildren(wanted);
    this.step?.show(this.run);
    this.graph.show(this.run.steps, this.stepId);
  }

  show() {
    const { run } = this;
    const parent = run?.parent;
    setLink(this.back, parent ? word("toParent", parent) : word("toRuns"), runAddress(parent?.workflow_id, parent?.step));
    setAttribute(this.back, "data-to", parent ? "parent" : "list");
    this.body.hidden = !run;
    this.empty.hidden = Boolean(run);
    setText(this.empty, word(this.isMissing ? "noRun" : this.id ? "loading" : "chooseRun"));
    if (!run) return;
    const steps = Object.values(run.steps);
    const ended = word("stepsEnded", { ended: steps.filter(({ status }) => !["pending", "running"].includes(status)).length, total: steps.length });
    setText(this.heading, [run.definition, run.business_key, parent?.index !== undefined && itemName(parent.index)].filter(Boolean).join(" · "));
    showState(this.badge, this.needsDecision ? "needs_decision" : run.status);
    setText(this.summary, [ended, run.reason].filter(Boolean).join(" · "));
    setUsable(this.cancel, ["pending", "running"].includes(run.status));
    // An item or a child is retried and deleted with its parent.
    setUsable(this.retry, !parent && ["failed", "cancelled"].includes(run.status));
    setUsable(this.delete, !parent && ENDED.includes(run.status));
    this.showStep();
    this.showAbout(run);
  }

  showAbout(run) {
    this.facts.show([
      ["reason", run.reason],
      ["businessKey", run.business_key],
      ["started", timeOf(run.started_at)],
      ["ended", run.completed_at && timeOf(run.completed_at)],
      ["id", run.workflow_id],
      ["warnings", run.warnings?.join("\n")],
    ]);
    const values = { ...run, log: run.log.map(logLine).join("\n") };
    for (const [key, box] of Object.entries(this.boxes)) box.show(values[key]);
  }
}
