// Failure injection, where the demo allows it (CHAOS=1): buttons for each service, and the guided experiments.

import { el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { isWord, t } from "/dashboard/i18n.js";
import { EXPERIMENTS, Experiment } from "/dashboard/experiments.js";
import { CONCEPT_EXPERIMENTS } from "/dashboard/experiments-concepts.js";
import { RING_EXPERIMENTS } from "/dashboard/experiments-ring.js";
import { idempotencyKey, request } from "/dashboard/request.js";

/// The name of a mode or an action. Unknown ones are shown as they are.
const word = (kind, name) => (isWord(`${kind}.${name}`) ? t(`${kind}.${name}`) : String(name));

const MODE_AFTER = { start: "running", stop: "stopped", pause: "paused", isolate: "isolated", slow: "slow" };

/// The actions that are repeated beside a change of the ring, so that nobody has to scroll while it runs.
const QUICK_ACTIONS = ["stop", "pause", "start"];

/// Whether an action changes anything in a mode.
function changes(action, mode) {
  if (action === "join" || action === "leave") return true;
  if (mode === "stopped") return action === "start" || action === "wipe";
  return action !== "wipe" && mode !== MODE_AFTER[action];
}

/// Requests `action` on `service`; resolves when the request was accepted.
export function act(service, action) {
  // Repeats do no harm. A gateway may be the one to stop; then lb repeats the request.
  return request(`/chaos/${service}/${action}`, { method: "POST", headers: { "X-Chaos": "1", "Idempotency-Key": idempotencyKey() } });
}

/// The services that can be broken, and their state.
export const services = async () => (await request("/chaos")).services;

export class Chaos {
  constructor({ panel, services: body, experiments, conceptExperiments, ringExperiments, faults, runAll, follow, watchRing }) {
    Object.assign(this, { panel, faultsRow: faults.parentElement, services: [] });
    const show = (row, service) => this.showRow(row, service);
    this.rows = new Keyed(body, (service) => this.makeRow(service), show);
    this.faults = new Keyed(faults, (service) => this.makeFaults(service), show);
    const make = (script) => new Experiment(script, { act, services, follow, refresh: () => this.update(true) });
    const [failures, concepts, growth] = [EXPERIMENTS.map(make), CONCEPT_EXPERIMENTS.map(make), RING_EXPERIMENTS.map(make)];
    experiments.replaceChildren(...failures.map((experiment) => experiment.root));
    conceptExperiments.replaceChildren(...concepts.map((experiment) => experiment.root));
    ringExperiments.replaceChildren(...growth.map((experiment) => experiment.root));
    this.experiments = [...failures, ...concepts, ...growth];
    this.busy = false;
    this.runAllButton = runAll;
    runAll.addEventListener("click", () => this.run(failures));
    for (const experiment of this.experiments) experiment.button.addEventListener("click", () => this.run([experiment]));
    for (const experiment of growth) experiment.button.addEventListener("click", watchRing);
  }

  /// Updates the view. It is hidden when CHAOS is off.
  async update(allowed) {
    this.services = allowed ? await services() : [];
    this.rows.update(this.services, (service) => service.name);
    this.panel.hidden = !allowed;
  }

  /// Shows the kvstores' buttons beside a change of the ring, and after it for as long as one of them has a fault.
  showFaults(change) {
    const stores = this.services.filter((service) => service.kind === "kvstore");
    const isBroken = stores.some((store) => store.mode !== "running");
    const isShown = change && (change.phase !== "settled" || (isBroken && !this.faultsRow.hidden));
    this.faults.update(isShown ? stores : [], (service) => service.name);
    this.faultsRow.hidden = this.faults.views.size === 0;
  }

  /// Runs experiments one after the other, because two at once would interfere.
  async run(experiments) {
    if (this.busy) return;
    this.busy = true;
    const buttons = [this.runAllButton, ...this.experiments.map((experiment) => experiment.button)];
    for (const button of buttons) button.disabled = true;
    for (const experiment of experiments) experiment.wait();
    for (const experiment of experiments) await experiment.run();
    for (const button of buttons) button.disabled = false;
    this.busy = false;
  }

  /// The buttons for some actions, and the place where a rejection is shown.
  makeButtons(service, actions) {
    const buttons = actions.map((action) => {
      const button = el("button", { type: "button", "data-action": action });
      button.addEventListener("click", async () => {
        if (button.getAttribute("aria-disabled") === "true") return;
        button.disabled = true;
        try {
          await act(service.name, action);
          await this.update(true);
          setText(problem, "");
        } catch (error) {
          setText(problem, error.message);
        }
        button.disabled = false;
      });
      return button;
    });
    this.nameButtons(buttons, service.name);
    const problem = el("span", { class: "chaos-problem", role: "status" });
    return { buttons, problem };
  }

  makeFaults(service) {
    const { buttons, problem } = this.makeButtons(service, QUICK_ACTIONS);
    const mode = el("span", { class: "chaos-mode" });
    const root = el("div", { class: "chaos-buttons", "data-service": service.name }, el("span", {}, service.name, " ", mode), ...buttons, problem);
    return { root, mode, buttons };
  }

  makeRow(service) {
    const { buttons, problem } = this.makeButtons(service, service.actions);
    const mode = el("td", { class: "chaos-mode" });
    const root = el("tr", { "data-testid": "chaos-row", "data-service": service.name },
      el("th", { scope: "row" }, service.name), mode, el("td", {}, el("div", { class: "chaos-buttons" }, ...buttons), problem));
    return { root, mode, buttons };
  }

  showRow({ root, mode, buttons }, service) {
    setAttribute(root, "data-mode", service.mode);
    // Not `disabled`, which would take the focus away.
    for (const button of buttons) setAttribute(button, "aria-disabled", !changes(button.dataset.action, service.mode));
    setText(mode, word("mode", service.mode));
  }

  nameButtons(buttons, service) {
    for (const button of buttons) {
      const action = word("action", button.dataset.action);
      setText(button, action);
      setAttribute(button, "aria-label", `${action} ${service}`);
    }
  }

  /// Updates the texts after a change of language.
  words() {
    for (const [name, { root, mode, buttons }] of [...this.rows.views, ...this.faults.views]) {
      this.nameButtons(buttons, name);
      setText(mode, word("mode", root.dataset.mode));
    }
    for (const experiment of this.experiments) experiment.words();
  }
}
