// The panel beside the diagram: it shows one guided experiment, and runs one at a time, because two would interfere.

import { onAddress, remember } from "/dashboard/address.js";
import { byId, el, setAttribute, setText } from "/dashboard/dom.js";
import { EXPERIMENTS, Experiment, MARKS } from "/dashboard/experiments.js";
import { CONCEPT_EXPERIMENTS } from "/dashboard/experiments-concepts.js";
import { Pace } from "/dashboard/experiments-pace.js";
import { RING_EXPERIMENTS } from "/dashboard/experiments-ring.js";
import { t } from "/dashboard/i18n.js";

/** The scripts by the key of their group's name. */
const GROUPS = { chaos: EXPERIMENTS, learn: CONCEPT_EXPERIMENTS, grow: RING_EXPERIMENTS };

export class ExperimentPanel {
  constructor(tools) {
    Object.assign(this, { choice: byId("experiment-choice"), runAll: byId("chaos-run-all"), engine: "kvstore" });
    this.controls = { step: byId("experiment-step"), run: byId("experiment-run"), end: byId("experiment-end") };
    this.pace = null;
    this.running = Promise.resolve();
    this.entries = Object.entries(GROUPS).flatMap(([group, scripts]) =>
      scripts.map((script) => ({ id: script.id, group, experiment: new Experiment(script, tools), option: el("option", { value: script.id }) })),
    );
    this.groups = Object.keys(GROUPS).map((group) => ({ group, root: el("optgroup") }));
    byId("experiments").append(...this.entries.map(({ experiment }) => experiment.root));
    this.controls.step.addEventListener("click", () => {
      if (!this.shownPace) return this.begin([this.shown], true);
      this.pace.resume?.();
      revealDiagram();
    });
    this.controls.run.addEventListener("click", () => {
      if (this.shownPace) this.pace.runToEnd();
      else this.begin([this.shown], false);
      this.show();
    });
    this.controls.end.addEventListener("click", () => this.end());
    this.runAll.addEventListener("click", () => this.begin(this.offered().filter(({ group }) => group === "chaos"), false));
    this.choice.addEventListener("change", () => {
      // It would wait unseen, with its faults.
      if (this.pace?.isStepwise) this.pace.cancel();
      this.choose(this.choice.value);
    });
    this.fillChoice();
    onAddress("cluster", (address) => {
      this.chosen = address.get("experiment") ?? this.chosen;
      this.show();
    });
  }

  /** etcd has no ring, so only the experiments that leave the KV alone run on it. */
  offered() {
    return this.entries.filter(({ group, experiment }) => this.engine !== "etcd" || (group === "chaos" && !experiment.script.node));
  }

  setEngine(engine) {
    if (engine === this.engine) return;
    this.engine = engine;
    this.fillChoice();
    this.show();
  }

  fillChoice() {
    for (const { group, root } of this.groups) {
      root.replaceChildren(...this.offered().flatMap((entry) => (entry.group === group ? [entry.option] : [])));
    }
    this.choice.replaceChildren(...this.groups.map(({ root }) => root).filter((root) => root.hasChildNodes()));
  }

  choose(id) {
    this.chosen = id;
    remember("cluster", { experiment: id });
    this.show();
  }

  /** Also updates the texts after a change of language. */
  show() {
    const { shown } = this;
    this.choice.value = shown.id;
    this.runAll.hidden = shown.group !== "chaos";
    this.showControls();
    for (const { group, root } of this.groups) setAttribute(root, "label", t(group));
    for (const { experiment, option } of this.entries) {
      const { result } = experiment.root.dataset;
      experiment.root.hidden = experiment !== shown.experiment;
      experiment.words();
      setText(option, result === "waiting" ? t(experiment.key) : `${t(experiment.key)} ${MARKS[result]}`);
    }
  }

  get shown() {
    return this.offered().find(({ id }) => id === this.chosen) ?? this.offered()[0];
  }

  /** The pace of the shown experiment, if that runs. */
  get shownPace() {
    return this.shown.experiment.root.dataset.result === "running" && !this.pace.isCancelled ? this.pace : null;
  }

  showControls() {
    const { shownPace: pace, controls } = this;
    const { result } = this.shown.experiment.root.dataset;
    byId("experiment-controls").hidden = false;
    setAttribute(byId("experiment-panel"), "data-begun", result !== "waiting");
    setText(controls.step, t(pace ? "exp.next" : "exp.first"));
    setAttribute(controls.step, "aria-disabled", Boolean(pace && !pace.resume));
    setAttribute(controls.run, "aria-disabled", Boolean(pace && !pace.isStepwise));
    setText(controls.end, t(result === "ok" || result === "failed" ? "exp.close" : "exp.cancel"));
    setAttribute(controls.end, "aria-disabled", result === "waiting");
  }

  /** Ends the running experiment, which repairs what it has broken. */
  cancel() {
    this.pace?.cancel();
    this.show();
  }

  end() {
    const { experiment } = this.shown;
    if (experiment.root.dataset.result === "running") this.pace.cancel();
    else experiment.wait();
    this.show();
  }

  /** Takes over from a running experiment. */
  begin(entries, isStepwise) {
    this.cancel();
    const pace = new Pace(isStepwise, () => this.show());
    this.pace = pace;
    this.running = this.running.then(() => this.run(entries, pace));
  }

  /** A failure ends the series, so that its reason stays on the screen. */
  async run(entries, pace) {
    if (pace.isCancelled) return;
    for (const { experiment } of entries) experiment.wait();
    for (const { id, experiment } of entries) {
      const running = experiment.run(pace);
      this.choose(id);
      revealDiagram();
      if (!(await running)) break;
    }
    this.show();
  }
}

/** In the narrow layout, the panel is far below the diagram. From now on it sticks to the bottom of the screen. */
function revealDiagram() {
  const isSticky = getComputedStyle(byId("experiment-panel")).position === "sticky";
  if (isSticky) byId("diagram-panel").scrollIntoView({ block: "start" });
}
