// The sequence diagram. Time runs downwards, and each step has a row of its own, so labels never overlap.
//
// A message leaves its sender as a thin line along the sender's lane, and crosses to the receiver in the row where it arrives.
// Messages in flight wait below the current step. Screen readers get the same facts from the narration, the records and the moves.

import { el, svg } from "/dashboard/dom.js";
import { labelled, word } from "/dashboard/steps/parts.js";
import { hasReturned, inFlight, recordChanges, wrongOperation } from "/dashboard/steps/scenario.js";
import { verbatim } from "/dashboard/view-parts.js";

// Lengths are sixteenths of a rem, so that the diagram grows with the page's font.
const UNITS_PER_REM = 16;
const ROW = 32;
const TAG_ROW = 22;
const GUTTER = 20;
/** The width of a character of the labels' monospace font. */
const CHARACTER = 7.3;
/** A message that has not arrived ends this part of a lane's width before its receiver. */
const SHORTFALL = 0.25;

/** A change of a record in a few words; null if the diagram does not show it. */
function describeChange({ key, before, after }) {
  if (!after) return word("tag.removed", { key });
  if (after.damaged) return before?.damaged ? null : word("tag.damaged", { key });
  if (after.accepted && (after.accepted !== before?.accepted || after.value !== before?.value)) return `${key}=${after.value} @${after.accepted}`;
  return after.promised && after.promised !== before?.promised ? word("tag.promised", { ballot: after.promised }) : null;
}

/** The shapes of a run up to step `at`, laid out from the top. */
class Drawing {
  constructor(run, at, width) {
    Object.assign(this, { run, at, width, bottom: 4, stepY: [], responseY: new Map(), bands: [], trails: [] });
    this.nodes = run.steps[0].nodes.map(({ name }) => name);
    const rows = run.steps.slice(1, at + 1).map((step, index) => this.step(step, index + 1));
    this.nowY = this.bottom;
    const waiting = this.waiting();
    this.shapes = [...this.bands, ...this.lanes(), ...this.trails, ...this.operations(), ...rows, ...waiting];
  }

  x(lane) {
    const { lanes } = this.run;
    return GUTTER + (this.width - GUTTER) * (lane ? (lanes.indexOf(lane) + 0.5) / lanes.length : 0.5);
  }

  /** Adds a row, and returns the height at which its arrow or tag is drawn. */
  addRow(height) {
    this.bottom += height;
    return this.bottom - TAG_ROW / 2;
  }

  /** A text in a box around `x`, moved or squeezed so that it stays in the picture. */
  tag(kind, text, x, y, lane) {
    const natural = text.length * CHARACTER + 10;
    const width = Math.min(natural, this.width - GUTTER - 2);
    const left = Math.max(GUTTER, Math.min(x - width / 2, this.width - width - 2));
    const height = kind === "label" ? 14 : 18;
    return svg("g", { class: "steps-tag", "data-kind": kind, "data-lane": lane },
      svg("rect", { x: left, y: y - height / 2, width, height, rx: kind === "record" ? 3 : 9 }),
      svg("text", { x: left + width / 2, y: y + 4, textLength: width < natural && width - 10, lengthAdjust: "spacingAndGlyphs" }, text));
  }

  arrow(message, fate, y) {
    const [from, to] = [this.x(message.from), this.x(message.to)];
    const direction = Math.sign(to - from);
    const start = from + direction * (7 + 3 * (message.id % 3));
    const end = to - direction * (fate === "in_flight" || fate === "dropped" ? (SHORTFALL * this.width) / this.run.lanes.length : 5);
    const isLost = fate === "dropped" || fate === "node_down";
    const isReply = this.nodes.includes(message.from);
    const lane = isReply ? message.to : message.from;
    const label = isLost || fate === "replayed" ? `${message.label} (${word(`fate.${fate}`)})` : message.label;
    this.trails.push(svg("path", { class: "steps-trail", "data-lane": lane, d: `M${from} ${this.stepY[message.sent]}L${start} ${this.stepY[message.sent] + 8}V${y}` }));
    return svg("g", { class: "steps-arrow", "data-lane": lane, "data-fate": fate, "data-reply": isReply, "data-leftwards": direction < 0 },
      this.tag("label", label, (from + to) / 2, y - 11),
      svg("g", { class: "steps-stroke" },
        svg("path", { class: "steps-shaft", d: `M${start} ${y}H${end}` }),
        svg("path", isLost ? { class: "steps-cross", d: `M${end - 4} ${y - 4}l8 8m0 -8l-8 8` } : { class: "steps-tip", d: `M${end} ${y}l${-8 * direction} -3.5v7z` })));
  }

  /** The arrow or the tag that stands for the step itself. */
  event(step, index, y) {
    const message = this.run.messages[step.message - 1];
    if (message) return this.arrow(message, step.kind === "replay" ? "replayed" : message.fate, y);
    const operation = this.run.operations.find(({ called }) => called === index);
    return this.tag(step.kind, operation?.request ?? step.command, this.x(step.lane), y, step.lane);
  }

  step(step, index) {
    const top = this.bottom;
    const y = this.addRow(step.message ? ROW : TAG_ROW + 4);
    this.stepY[index] = y;
    const shapes = [svg("text", { class: "steps-number", x: 3, y: y + 3 }, index), this.event(step, index, y)];
    const addTag = (kind, text, lane) => shapes.push(this.tag(kind, text, this.x(lane), this.addRow(TAG_ROW) - 2, lane));
    for (const node of this.nodes) {
      for (const text of recordChanges(this.run, index, node).map(describeChange)) if (text) addTag("record", text, node);
    }
    // A rejection changes no record, and its reply may arrive much later.
    if (this.run.messages.some(({ sent, label }) => sent === index && label.startsWith("rejected"))) addTag("rejection", word("tag.rejects"), step.lane);
    if (step.rule_missed) addTag("missed", word("tag.missed"), step.lane);
    for (const operation of this.run.operations.filter(({ returned }) => returned === index)) {
      const text = `${operation.request} → ${operation.response}`;
      if (operation === wrongOperation(this.run)) addTag("wrong", `✗ ${text}`, operation.client);
      else addTag("response", text, operation.client);
      this.responseY.set(operation, this.bottom - TAG_ROW / 2);
    }
    const marks = { "data-step": index, "data-current": index === this.at };
    this.addBand(top, marks);
    this.currentY = top;
    return svg("g", marks, ...shapes);
  }

  /** The background of the rows since `top`, which takes their clicks. */
  addBand(top, attributes) {
    this.bands.push(svg("rect", { class: "steps-band", y: top, width: this.width, height: this.bottom - top, ...attributes }));
  }

  waiting() {
    const messages = inFlight(this.run, this.at);
    if (!messages.length) return [];
    const title = this.tag("label", word("tag.flight"), this.width, this.addRow(TAG_ROW));
    return [title, ...messages.map((message) => {
      const [top, marks] = [this.bottom, { "data-command": `deliver m${message.id}` }];
      const arrow = this.arrow(message, "in_flight", this.addRow(ROW));
      this.addBand(top, marks);
      return svg("g", marks, arrow);
    })];
  }

  /** The lifelines, marked where a node is down. */
  lanes() {
    const lines = this.run.lanes.map((lane) => svg("line", { class: "steps-lifeline", x1: this.x(lane), x2: this.x(lane), y2: "100%" }));
    const outages = this.run.steps.slice(0, this.at + 1).flatMap(({ nodes }, index) =>
      nodes.filter(({ up }) => !up).map(({ name }) => svg("path", { class: "steps-outage", d: `M${this.x(name)} ${this.stepY[index]}V${this.stepY[index + 1] ?? this.bottom}` })));
    return [...lines, ...outages];
  }

  /** A bar from each request to its response. Operations whose bars overlap are concurrent. */
  operations() {
    return this.run.operations.filter(({ called }) => called <= this.at).map((operation) => {
      const end = hasReturned(operation, this.at) ? this.responseY.get(operation) : this.nowY;
      return svg("path", { class: "steps-span", "data-lane": operation.client, d: `M${this.x(operation.client)} ${this.stepY[operation.called]}V${end}` });
    });
  }
}

export class Diagram {
  /** @param {{seek: (step: number) => void, choose: (command: string) => void}} actions */
  constructor({ seek, choose }) {
    this.head = el("div", { class: "steps-lanes" });
    this.picture = svg("svg", { "aria-hidden": "true" });
    this.hint = el("p", { class: "steps-hint" });
    this.root = el("div", { class: "steps-diagram", "data-testid": "steps-diagram", role: "group", tabindex: 0, ...labelled("diagram") }, this.head, verbatim("div", {}, this.picture), this.hint);
    this.picture.addEventListener("click", ({ target }) => {
      const { step, command } = target.closest("[data-step], [data-command]")?.dataset ?? {};
      if (step) seek(Number(step));
      else if (command) choose(command);
    });
    new ResizeObserver(() => this.draw()).observe(this.root);
  }

  show(run, at) {
    this.root.toggleAttribute("data-advanced", at === this.at + 1);
    Object.assign(this, { run, at });
    this.head.replaceChildren(...run.lanes.map((lane) => {
      const node = run.steps[at].nodes.find(({ name }) => name === lane);
      const role = node?.up === false ? "down" : (node?.role ?? (lane === "repair" ? "repair" : "client"));
      return el("div", { "data-lane": lane, "data-role": role }, verbatim("strong", {}, lane), el("span", {}, word(`role.${role}`)));
    }));
    this.hint.textContent = word(run.steps.length > 1 ? "hint" : "hint.empty");
    this.hint.hidden = at > 0;
    this.draw();
  }

  draw() {
    if (!this.run || !this.root.clientWidth) return;
    const scale = Number.parseFloat(getComputedStyle(document.documentElement).fontSize) / UNITS_PER_REM;
    const [width, visible] = [this.root.clientWidth / scale, (this.root.clientHeight - this.head.offsetHeight - 1) / scale];
    const { shapes, bottom, currentY = 0 } = new Drawing(this.run, this.at, width);
    this.picture.setAttribute("viewBox", `0 0 ${width} ${Math.max(bottom, visible)}`);
    this.picture.replaceChildren(...shapes);
    // The messages in flight are shown too, unless they would push the current step out.
    this.root.scrollTop = Math.min(bottom - visible, currentY - ROW) * scale;
  }
}
