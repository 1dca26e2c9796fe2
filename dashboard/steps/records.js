// The three nodes' records after the current step. A field that the step changed is marked, beside its earlier value.

import { el, setText } from "/dashboard/dom.js";
import { panel, word } from "/dashboard/steps/parts.js";
import { recordChanges } from "/dashboard/steps/scenario.js";
import { verbatim } from "/dashboard/view-parts.js";

const FIELDS = ["value", "accepted", "promised", "fence", "hint_for"];
const NOTHING = "–";

const fieldOf = (record, field) => (field === "value" && record?.damaged ? word("damaged") : (record?.[field] ?? NOTHING));

/** Accepting a ballot also promises it. Lessons without a prepare do not need that row. */
const isInformative = (record, field) => record[field] !== null && (field !== "promised" || record.promised !== record.accepted);

function cell(before, after) {
  if (before === after) return verbatim("td", {}, after);
  return verbatim("td", {}, before === NOTHING ? null : el("del", {}, before), " ", el("ins", {}, after));
}

const row = (title, cells) => el("tr", {}, el("th", { scope: "row" }, title), ...cells);

export class Records {
  constructor() {
    this.table = el("table", { "data-testid": "steps-records" });
    this.clock = el("span", { class: "muted" });
    this.root = panel("records", [this.clock], this.table).root;
    this.root.classList.add("steps-records");
  }

  show(run, at) {
    const { nodes, clock_ms } = run.steps[at];
    // The rows are those that the whole run needs, so that nothing moves between steps.
    const states = run.steps.flatMap((step) => step.nodes);
    const records = states.flatMap((node) => node.records);
    const rows = [...new Set(records.map(({ key }) => key))].flatMap((key) => {
      const changes = nodes.map(({ name }) => recordChanges(run, at, name).find((change) => change.key === key) ?? {});
      const fields = FIELDS.filter((field) => field === "value" || records.some((record) => record.key === key && isInformative(record, field)));
      return fields.map((field) =>
        row(field === "value" ? verbatim("strong", {}, key) : word(`field.${field}`), changes.map(({ before, after }) => cell(fieldOf(before, field), fieldOf(after, field)))));
    });
    if (states.some(({ floor }) => floor)) {
      const earlier = run.steps[Math.max(0, at - 1)].nodes;
      rows.push(row(word("field.floor"), nodes.map((node, index) => cell(fieldOf(earlier[index], "floor"), fieldOf(node, "floor")))));
    }
    const heads = nodes.map(({ name, up, role }) =>
      el("th", { scope: "col", "data-role": up ? role : "down" }, verbatim("strong", {}, name), " ", el("span", {}, word(`role.${up ? role : "down"}`))));
    this.table.replaceChildren(el("thead", {}, el("tr", {}, el("td"), ...heads)), el("tbody", {}, ...rows));
    setText(this.clock, word("clock", { ms: clock_ms }));
  }
}
