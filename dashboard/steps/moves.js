// The ways to leave the script. They are exactly the step's `choices`, which the property test of the crate `scenario` walks.

import { button, el, setText } from "/dashboard/dom.js";
import { isWord } from "/dashboard/i18n.js";
import { action, code, labelled, localized, panel, word, worded } from "/dashboard/steps/parts.js";
import { inFlight, startStep } from "/dashboard/steps/scenario.js";
import { Rows, setLine } from "/dashboard/view-parts.js";

const describeMessage = ({ from, to, label }) => `${from}→${to} ${label}`;

/** The control that offers a command. A request begins with its client's name, and any other command with a verb. */
function controlOf(command, { nodes }) {
  const [verb, target] = command.split(" ");
  if (["deliver", "drop", "run"].includes(verb)) return "network";
  if (["crash", "restart"].includes(verb) && nodes.some(({ name }) => name === target)) return "nodes";
  if (verb === "timeout") return "nodes";
  return isWord(`steps.move.${verb}`) ? "events" : "requests";
}

function describe(command, { messages }) {
  const [verb, target, key] = command.split(" ");
  return word(`move.${verb}`, { target: verb === "replay" ? describeMessage(messages[target.slice(1) - 1]) : target, key });
}

/** A list of commands, and the button that runs the selected one. */
class Menu {
  constructor(key, choose, optionAttributes = {}) {
    this.optionAttributes = optionAttributes;
    this.select = el("select", { id: `steps-${key}` });
    const submit = action(`${key}.submit`, () => choose(this.select.value), { class: "small" });
    this.root = el("div", { class: "steps-menu" }, worded("label", key, { for: this.select.id }), this.select, submit);
  }

  show(commands, textOf) {
    const selected = this.select.value;
    this.select.replaceChildren(...commands.map((value) => el("option", { value, selected: value === selected, ...this.optionAttributes }, textOf(value))));
    this.root.hidden = !commands.length;
  }
}

export class Moves {
  constructor({ limits }, { choose, rejoin }) {
    Object.assign(this, { limits, choose });
    const [list, nodes] = [el("ul", { class: "steps-flight", ...labelled("flight") }), el("div", { class: "steps-row" })];
    const waiting = el("ul", { class: "steps-waiting", "data-testid": "steps-waiting" });
    this.status = el("p", { class: "muted" });
    this.deliverAll = action("move.run", () => choose("run"), { class: "small" });
    this.rejoin = button({ class: "small strong" }, rejoin);
    this.requests = new Menu("request", choose, { lang: "zxx" });
    this.events = new Menu("event", choose);
    const body = el("div", { class: "steps-body" }, waiting, this.status, list, nodes, this.requests.root, this.events.root);
    Object.assign(this, panel("moves", [this.rejoin, this.deliverAll], body));
    this.messages = new Rows(list, this.heading, (message) => this.makeMessage(message), (row, message) => this.showMessage(row, message));
    this.waiting = new Rows(waiting, this.heading, () => ({ root: el("li") }), ({ root }, wait) => this.showWait(root, wait));
    const makeButton = () => ({ root: button({ class: "small" }, ({ currentTarget }) => choose(currentTarget.value)) });
    this.nodes = new Rows(nodes, this.heading, makeButton, ({ root }, value) => Object.assign(root, { value, textContent: describe(value, this.run) }));
  }

  showWait(root, { client, text, moves }) {
    // One delivery is enough here, because the list of messages offers them all.
    const advice = moves.filter((command, index) => index === 0 || !command.startsWith("deliver"));
    const buttons = advice.map((command) => button({ class: "small" }, () => this.choose(command), code(command)));
    root.dataset.lane = client;
    root.replaceChildren(el("span", {}, localized(text)), ...buttons);
  }

  makeMessage({ id }) {
    const text = code();
    text.id = `steps-m${id}`;
    const buttons = ["deliver", "drop"].map((verb) => {
      const value = `${verb} m${id}`;
      return action(`move.${verb}`, () => this.choose(value), { class: "small", value, "aria-describedby": text.id });
    });
    return { root: el("li", { "data-testid": "steps-message" }, text, ...buttons), text, buttons };
  }

  showMessage({ text, buttons }, message) {
    setText(text, `m${message.id} ${describeMessage(message)}`);
    for (const control of buttons) control.hidden = !this.choices.includes(control.value);
  }

  show(run, at) {
    const focused = document.activeElement;
    const { choices, waiting } = run.steps[at];
    Object.assign(this, { run, choices });
    const offeredBy = (control) => choices.filter((command) => controlOf(command, run.steps[at]) === control);
    const messages = inFlight(run, at);
    setLine(this.status, choices.length ? !messages.length && word("flight.none") : word(at < startStep(run) ? "challenge.setup" : at < this.limits.steps ? "challenge.stuck" : "limit"));
    this.waiting.update(waiting, ({ client }) => client);
    this.messages.update(messages, ({ id }) => id);
    // By target, so that the focus stays when "crash" becomes "restart".
    this.nodes.update(offeredBy("nodes"), (command) => command.split(" ")[1]);
    this.requests.show(offeredBy("requests"), (command) => command);
    this.events.show(offeredBy("events"), (command) => describe(command, run));
    this.deliverAll.hidden = !choices.includes("run");
    setText(this.rejoin, word(run.scenario.challenge ? "challenge.restart" : "rejoin"));
    this.rejoin.hidden = !run.scenario.moves;
    if (this.root.contains(focused) && focused.closest("[hidden]")) this.heading.focus({ preventScroll: true });
  }
}
