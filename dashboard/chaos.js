// Fault injection, where the demo allows it (CHAOS=1): the buttons of the part that is selected in the diagram.

import { el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { isWord, t, wordOr } from "/dashboard/i18n.js";
import { notice } from "/dashboard/notice.js";
import { idempotencyKey, request } from "/dashboard/request.js";

const MODE_AFTER = { start: "running", stop: "stopped", pause: "paused", isolate: "isolated", slow: "slow" };

const isFaulty = ({ wanted }) => wanted !== "running";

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
  /// `onChange` is called with each new list of services.
  constructor(box, onChange) {
    Object.assign(this, { onChange, services: [] });
    this.rows = new Keyed(box, (service) => this.makeRow(service), (row, service) => this.showRow(row, service));
  }

  async update(allowed) {
    this.services = allowed ? await services() : [];
    this.onChange();
  }

  get hasFaults() {
    return this.services.some(isFaulty);
  }

  /// Starts every service that has a fault, whoever injected it. One failure does not keep the others stopped.
  async endAll() {
    const fail = (error) => notice(() => t("chaos.notEnded", { why: error.message }));
    for (const { name } of (await services().catch(() => this.services)).filter(isFaulty)) await act(name, "start").catch(fail);
    await this.update(true).catch(fail);
  }

  /// Shows the buttons of one part. A single drone belongs to the fleet.
  show(part) {
    this.part = part;
    this.rows.update(this.services, (service) => service.name);
  }

  makeRow(service) {
    const problem = el("span", { class: "chaos-problem", role: "status" });
    const buttons = service.actions.map((action) => {
      const button = el("button", { type: "button", "data-action": action });
      button.addEventListener("click", async () => {
        if (button.getAttribute("aria-disabled") === "true") return;
        try {
          await act(service.name, action);
          await this.update(true);
          setText(problem, "");
          if (action === "wipe") notice(() => t("chaos.wiped", { name: service.name }));
        } catch (error) {
          setText(problem, error.message);
        }
      });
      return button;
    });
    const mode = el("span", { class: "chaos-mode", role: "status" });
    const root = el("div", { class: "chaos-buttons", "data-testid": "chaos-row", "data-service": service.name },
      service.kind === "drone" ? service.name : null, mode, ...buttons, problem);
    return { root, mode, buttons };
  }

  showRow({ root, mode, buttons }, service) {
    root.hidden = service.kind === "drone" ? this.part?.kind !== "drones" : service.name !== this.part?.name;
    setAttribute(root, "data-mode", service.mode);
    setText(mode, wordOr("mode", service.mode));
    for (const button of buttons) {
      const { action } = button.dataset;
      setText(button, wordOr("action", action));
      setAttribute(button, "aria-label", `${wordOr("action", action)} ${service.name}`);
      if (isWord(`effect.${action}`)) setAttribute(button, "title", t(`effect.${action}`));
      // Not `disabled`, which would take the focus away.
      setAttribute(button, "aria-disabled", !changes(action, service.mode));
    }
  }
}
