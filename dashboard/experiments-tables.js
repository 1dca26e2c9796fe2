// Snapshots of replicas, which stay under the steps of a guided experiment.

import { el } from "/dashboard/dom.js";
import { t } from "/dashboard/i18n.js";

const word = (tag, key, attributes = {}) => el(tag, { "data-i18n": key, ...attributes }, t(key));
const data = (...content) => el("span", { class: "code", lang: "zxx" }, ...content);

function table(headings, rows) {
  const head = el("tr", {}, ...headings.map((key) => word("th", key, { scope: "col" })));
  const body = rows.map((cells) => el("tr", {}, ...cells.map((content) => el("td", {}, ...content))));
  return el("table", { class: "replicas" }, el("thead", {}, head), el("tbody", {}, ...body));
}

/** What each node stores for one key. Of a version it shows the timestamp, without the writer's id. */
export function copiesTable(copies) {
  const row = ({ name, role, has, value, version, hint_for: home }) => [
    [data(name), word("small", home ? "exp.hinted" : `role.${role}`)],
    [data(value ?? "–")],
    [word("span", `has.${has}`, { class: "has", "data-has": has }), el("small", {}, data(version?.split("-")[0] ?? ""))],
  ];
  return table(["node", "exp.value", "journey.version"], copies.map(row));
}

export const homesOf = ({ nodes }) => nodes.filter(({ role }) => role === "home").map(({ name }) => name);

/** The homes of several keys, with the node `marked` highlighted. */
export function homesTable(journeys, marked) {
  const home = (name) => [name === marked ? el("mark", {}, name) : name, " "];
  const row = (journey) => [[data(journey.key)], [data(String(journey.partition))], [data(...homesOf(journey).flatMap(home))]];
  return table(["journey.key", "exp.partition", "exp.homes"], journeys.map(row));
}
