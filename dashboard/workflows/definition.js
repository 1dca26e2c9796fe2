// One stored definition: its steps as a graph, what starts it, and what its trigger and its schedule did lately.

import { timeOf } from "/dashboard/api.js";
import { el, Keyed, setText } from "/dashboard/dom.js";
import { get } from "/dashboard/view-api.js";
import { setLine, verbatim } from "/dashboard/view-parts.js";
import { Graph } from "/dashboard/workflows/graph.js";
import { PagedList } from "/dashboard/workflows/list.js";
import { addressWith, catchFocus, dataBox, facts, fold, named, orMissing, runAddress, setLink, showState, stepsOf, word, worded } from "/dashboard/workflows/parts.js";
import { live } from "/dashboard/workflows/steady.js";

/** The version that a start without one would use, or else the newest. */
export function mainVersion(versions) {
  const newestFirst = versions.toSorted((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at));
  return newestFirst.find(({ status }) => status === "active") ?? newestFirst[0];
}

function makeTraceRow() {
  const view = { cause: verbatim("strong"), badge: el("span", { class: "badge" }), time: el("span", { class: "muted" }), link: el("a"), reason: el("p", { lang: "en" }) };
  view.root = el("li", { "data-testid": "trigger" }, view.cause, view.badge, view.time, view.link, view.reason);
  return view;
}

function showTraceRow({ cause, badge, time, link, reason }, entry) {
  setText(cause, entry.event ? [entry.event, entry.event_id].filter(Boolean).join(" · ") : word("tick", { time: timeOf(entry.scheduled_at) }));
  showState(badge, entry.outcome);
  setText(time, timeOf(entry.at));
  link.hidden = !entry.workflow_id;
  setLink(link, word("openRun"), runAddress(entry.workflow_id));
  setLine(reason, entry.reason);
  reason.classList.toggle("flow-error", entry.is_problem);
}

export class DefinitionPane {
  constructor() {
    Object.assign(this, { id: null, versions: null, isMissing: false, drawn: null, listed: [] });
    this.heading = verbatim("h2", { id: "definition-title", tabindex: -1 });
    [this.badge, this.runs, this.back] = [el("span", { class: "badge" }), el("a"), el("a", { class: "flow-back", "data-to": "list" })];
    this.version = el("select", { "data-i18n-label": "workflows.version" });
    this.version.addEventListener("change", () => this.show());
    this.options = new Keyed(this.version, ({ version }) => ({ root: el("option", { value: version }) }), ({ root }, { version, status }) => {
      setText(root, word("version.name", { version, status: named("is", status) }));
    });
    this.graph = new Graph("definition-steps", (id) => this.choose(id));
    [this.facts, this.step, this.document] = [facts(), dataBox("written"), dataBox("document")];
    const traceHeading = worded("h3", "trace", { tabindex: -1 });
    this.trace = new PagedList("triggers", {
      read: async () => ({ items: (await orMissing(get(`${this.path}/triggers`)))?.items ?? [], next: null }),
      keyOf: (entry) => JSON.stringify(entry),
      make: makeTraceRow,
      show: showTraceRow,
      none: () => "noTrace",
      heading: traceHeading,
    });
    const side = el("div", { class: "flow-side flow-stack" }, this.step.root, this.facts.root, el("div", { class: "flow-item-tools" }, traceHeading, this.trace.update), this.trace.root);
    const head = el("div", { class: "flow-head" }, el("div", { class: "flow-name" }, this.heading, this.badge), el("div", { class: "view-field flow-item-tools" }, this.version, this.runs));
    const about = el("div", { class: "flow-about" }, fold("document", this.document.root));
    this.body = el("div", { hidden: true }, head, el("div", { class: "flow-body" }, this.graph.root, side, about));
    this.empty = el("p", { class: "empty", tabindex: -1 });
    this.root = el("section", { class: "panel flow-detail", "data-testid": "definition-pane", "data-i18n-label": "workflows.definition" }, this.back, this.body, this.empty);
    this.read = live(() => this.id && orMissing(get(this.path)), (response) => this.take(response));
  }

  get path() {
    return `/workflow-definitions/${encodeURIComponent(this.id)}`;
  }

  goTo(id) {
    if (id !== this.id) {
      Object.assign(this, { id, versions: null, isMissing: false, drawn: null });
      this.trace.reset();
    }
    this.show();
  }

  async refresh() {
    await this.read();
    if (this.versions) await this.trace.refresh();
  }

  take(response) {
    const isFirst = !this.versions && !this.isMissing;
    this.versions = response?.versions ?? null;
    this.isMissing = !this.versions && this.id !== null;
    this.show();
    if (isFirst && this.id) catchFocus(this.versions ? this.heading : this.empty);
  }

  choose(id) {
    this.graph.show(null, id);
    this.step.show(this.graph.steps.get(id));
    this.step.root.scrollIntoView({ block: "nearest" });
  }

  show() {
    setLink(this.back, word("toDefinitions"), addressWith({ show: null }));
    this.body.hidden = !this.versions;
    this.empty.hidden = Boolean(this.versions);
    setText(this.empty, word(this.isMissing ? "noDefinition" : this.id ? "loading" : "chooseDefinition"));
    if (!this.versions) return;
    const shown = (this.drawn && this.versions.find(({ version }) => version === this.version.value)) || mainVersion(this.versions);
    this.options.update(this.versions, ({ version }) => version);
    if (this.version.value !== shown.version) this.version.value = shown.version;
    if (this.drawn !== shown.version) {
      this.drawn = shown.version;
      this.graph.setSteps(stepsOf(shown.document));
      this.step.show(null);
    }
    this.graph.show(null, this.graph.chosen);
    setText(this.heading, this.id);
    showState(this.badge, shown.status);
    setLink(this.runs, word("itsRuns"), `#workflows?${new URLSearchParams({ definition: this.id })}`);
    this.showFacts(shown);
    this.document.show(shown.document);
    this.trace.show();
  }

  showFacts(shown) {
    const written = shown.document.workflow ?? shown.document;
    // Only the version that starts by default has them.
    const { schedule, trigger } = this.listed.find(({ id, version }) => id === shown.id && version === shown.version) ?? {};
    this.facts.show([
      ["description", written.description],
      ["stored", timeOf(shown.created_at)],
      ["schedule", schedule && `${schedule.cron} (${schedule.timezone})`],
      ["nextStart", schedule?.next_at && timeOf(schedule.next_at)],
      ["trigger", trigger?.event],
      ["condition", trigger && written.trigger.condition],
      ["warnings", shown.warnings?.join("\n")],
    ]);
  }
}
