// Draws steps as buttons with arrows between them. A status never changes the size or the place of a step.

import { button, el, setAttribute, setText, svg } from "/dashboard/dom.js";
import { Rows, verbatim } from "/dashboard/view-parts.js";
import { layOut, STEP_HEIGHT } from "/dashboard/workflows/layout.js";
import { describe, lookOf, stepState, word } from "/dashboard/workflows/parts.js";

/** In rem. Two narrow steps fit a phone. */
const STEP_WIDTH = { narrow: 8.75, wide: 12 };
const WIDE_FROM = 27;
/** Most dependencies that a step's label names. */
const NAMED_MAX = 5;
const KEYS = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1, PageDown: 10, PageUp: -10, End: Infinity, Home: -Infinity };

const setLengths = (node, lengths) => Object.assign(node.style, Object.fromEntries(Object.entries(lengths).map(([name, rem]) => [name, `${rem}rem`])));

/** The line of a step that says how it stands. */
function statusLine(step, progress) {
  const { text } = lookOf(stepState(step, progress));
  if (progress.items) return `${word("items.short", progress.items)} · ${text}`;
  return progress.retry?.attempts ? `${text} (${progress.retry.attempts})` : text;
}

export class Graph {
  /** @param {string} id @param {(step: string) => void} onChoose */
  constructor(id, onChoose) {
    Object.assign(this, { onChoose, steps: new Map(), progress: null, chosen: null, layout: layOut([], 0, 0), room: 0 });
    this.arrows = svg("svg", { "aria-hidden": "true" });
    this.list = el("ol", { id, "data-i18n-label": "workflows.graph" });
    this.sheet = el("div", { class: "flow-sheet" }, this.arrows, this.list);
    this.root = el("div", { class: "flow-graph", tabindex: -1 }, this.sheet);
    this.nodes = new Rows(this.list, this.root, (place) => this.makeNode(place), (node, place) => this.showNode(node, place));
    this.list.addEventListener("keydown", (event) => this.move(event));
    this.list.addEventListener("focusin", () => this.setTabStop());
    new ResizeObserver(() => this.root.clientWidth !== this.room && requestAnimationFrame(() => this.arrange())).observe(this.root);
  }

  /** Begins another graph. */
  setSteps(steps) {
    Object.assign(this, { steps: new Map(steps.map((step) => [step.id, step])), progress: null, chosen: null });
    this.arrange();
    this.root.scrollTo(-this.layout.left * this.rem - this.room / 2, 0);
  }

  get rem() {
    return Number.parseFloat(getComputedStyle(document.documentElement).fontSize);
  }

  arrange() {
    this.room = this.root.clientWidth;
    const room = this.room / this.rem;
    const stepWidth = room < WIDE_FROM ? STEP_WIDTH.narrow : STEP_WIDTH.wide;
    this.layout = layOut([...this.steps.values()], stepWidth, room);
    const { left, width, height, frames, places } = this.layout;
    setLengths(this.sheet, { width, height });
    setAttribute(this.arrows, "viewBox", `${left} 0 ${width} ${height}`);
    const boxes = frames.filter(({ padding }) => padding).map(({ x, y, width, height }) => svg("rect", { x: x - width / 2, y, width, height, rx: 0.75 }));
    for (const frame of frames) frame.arrows = svg("path", { d: frame.path });
    this.arrows.replaceChildren(...boxes, ...frames.map(({ arrows }) => arrows));
    this.show(this.progress, this.chosen);
    for (const { id, x, y } of places) setLengths(this.nodes.views.get(id).root, { left: x, top: y, width: stepWidth, height: STEP_HEIGHT });
  }

  makeNode({ id }) {
    const [sign, status, kind] = [el("span", { class: "flow-sign" }), el("span", { class: "flow-status" }), verbatim("span", { class: "muted" })];
    const control = button({ "data-testid": "step", "data-step": id }, () => this.onChoose(id), sign, verbatim("strong", { title: id }, id), status, kind);
    return { root: el("li", {}, control), control, sign, status, kind };
  }

  showNode({ control, sign, status, kind }, { id, after }) {
    const [step, progress] = [this.steps.get(id), this.progress?.[id]];
    const state = progress ? stepState(step, progress) : "";
    const look = lookOf(state);
    const line = progress ? statusLine(step, progress) : "";
    const sources = after.length > NAMED_MAX ? word("after.many", { count: after.length }) : after.length && word("after", { steps: after.join(", ") });
    setText(sign, look.sign);
    setText(status, line);
    setText(kind, describe(step));
    setAttribute(control, "data-tone", look.tone);
    setAttribute(control, "data-state", state);
    setAttribute(control, "aria-current", id === this.chosen);
    setAttribute(control, "aria-label", [word("step.name", { id }), line, describe(step), sources].filter(Boolean).join(", "));
  }

  /** @param {object|null} progress by step; a definition has none @param {string|null} chosen */
  show(progress, chosen) {
    Object.assign(this, { progress, chosen });
    this.nodes.update(this.layout.places, ({ id }) => id);
    for (const { ids, arrows } of this.layout.frames) setAttribute(arrows, "data-passed", ids.some((id) => progress?.[id]?.status === "completed"));
    this.setTabStop();
  }

  get controls() {
    return [...this.list.querySelectorAll("button")];
  }

  /** Tab passes the graph in one stop, and the arrow keys move within it. */
  setTabStop() {
    const { controls } = this;
    const stop = controls.find((control) => control === document.activeElement) ?? this.nodes.views.get(this.chosen)?.control ?? controls[0];
    for (const control of controls) setAttribute(control, "tabindex", control === stop ? 0 : -1);
  }

  move(event) {
    if (!(event.key in KEYS) || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    const { controls } = this;
    controls[Math.max(0, Math.min(controls.length - 1, controls.indexOf(event.target) + KEYS[event.key]))].focus();
  }

  /** Scrolls the graph, but not the page, to a step. */
  reveal(id) {
    const node = this.nodes.views.get(id)?.root;
    if (!node) return;
    const { clientWidth, clientHeight } = this.root;
    this.root.scrollTo(node.offsetLeft - (clientWidth - node.offsetWidth) / 2, node.offsetTop - (clientHeight - node.offsetHeight) / 2);
  }
}
