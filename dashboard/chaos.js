// Failure injection, where the demo allows it (CHAOS=1): buttons for each service, and the guided experiments.

import { el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { isWord, t } from "/dashboard/i18n.js";
import { EXPERIMENTS, Experiment } from "/dashboard/experiments.js";
import { idempotencyKey, request } from "/dashboard/request.js";

/// The name of a mode or an action. Unknown ones are shown as they are.
const word = (kind, name) => (isWord(`${kind}.${name}`) ? t(`${kind}.${name}`) : String(name));

const MODE_AFTER = { start: "running", stop: "stopped", pause: "paused", isolate: "isolated", slow: "slow" };

/// Whether an action changes anything in a mode.
function changes(action, mode) {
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
  constructor({ panel, services: body, experiments, runAll, follow }) {
    this.panel = panel;
    this.rows = new Keyed(body, (service) => this.makeRow(service), (row, service) => this.showRow(row, service));
    this.experiments = EXPERIMENTS.map((script) => new Experiment(script, { act, services, follow, refresh: () => this.update(true) }));
    experiments.replaceChildren(...this.experiments.map((experiment) => experiment.root));
    this.busy = false;
    this.runAllButton = runAll;
    runAll.addEventListener("click", () => this.run(this.experiments));
    for (const experiment of this.experiments) experiment.button.addEventListener("click", () => this.run([experiment]));
  }

  /// Updates the view. It is hidden when CHAOS is off.
  async update(allowed) {
    if (allowed) this.rows.update(await services(), (service) => service.name);
    this.panel.hidden = !allowed;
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

  makeRow(service) {
    const mode = el("td", { class: "chaos-mode" });
    const buttons = service.actions.map((action) => {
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
    for (const [name, { root, mode, buttons }] of this.rows.views) {
      this.nameButtons(buttons, name);
      setText(mode, word("mode", root.dataset.mode));
    }
    for (const experiment of this.experiments) experiment.words();
  }
}
