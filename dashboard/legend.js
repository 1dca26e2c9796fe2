// The legend: every sign of the map, and what it means.

import { el, svg } from "/dashboard/dom.js";
import { addWords } from "/dashboard/i18n.js";
import { DRONE_STATUSES } from "/dashboard/store.js";

addWords({
  "legend": ["Legend", "Legenda"],
  "legend.drones": ["Drones", "Droni"],
  "legend.places": ["Places", "Luoghi"],
  "legend.battery": ["battery left", "batteria rimasta"],
  "legend.low": ["battery at 30 % or less", "batteria al 30 % o meno"],
  "legend.heading": ["trail and heading", "scia e direzione"],
  "legend.number": ["number of a busy drone", "numero di un drone occupato"],
  "legend.chosen": ["selected", "selezionato"],
  "legend.parked": ["number of drones here", "tanti sono fermi qui"],
  "legend.trouble": ["in trouble", "in difficoltà"],
  "legend.ofThem": ["of them in trouble, out of service", "di cui in difficoltà, fuori servizio"],
  "legend.closed": ["closed charge point", "punto di ricarica chiuso"],
  "legend.soon": ["in force soon", "presto in vigore"],
  "legend.waiting": ["waits for a drone", "attende un drone"],
  "legend.pickup": ["pick-up; a drone is coming", "ritiro; un drone sta arrivando"],
  "legend.destination": ["destination", "destinazione"],
  "legend.eta": ["time until it arrives", "tempo all’arrivo"],
  "legend.later": ["route after the pick-up", "tratta dopo il ritiro"],
  "legend.route": ["selected order, from A to B", "ordine selezionato, da A a B"],
  "legend.charge": ["charge point", "punto di ricarica"],
  "legend.here": ["drones that charge there / slots", "droni lì in carica / posti"],
  "legend.queue": ["drones that wait for a slot", "droni in coda"],
  "legend.coming": ["drones on their way there", "droni in arrivo"],
  "legend.zone": ["border of a zone", "confine di una zona"],
  "legend.outside": ["not served", "non servito"],
  "legend.river": ["river", "fiume"],
  "legend.park": ["park", "parco"],
  "legend.road": ["road", "strada"],
  "legend.wall": ["city wall", "mura"],
});

/** The shapes of the types of drones, in a square of 16. */
export const TYPE_SHAPES = { light: "M8 2 14.5 13.5h-13Z", medium: "M8 1 15 8 8 15 1 8Z", heavy: "M4.5 2h7L15 8l-3.5 6h-7L1 8Z" };

const circle = (radius) => `M${8 - radius} 8a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0`;
const LINE = "M-6 8h28";
const BOX = "M-4 2h24v12h-24Z";
const BOLT = "M9 3 5 9h3l-1 4 4-6H8Z";
const tinted = (d) => svg("path", { d, fill: "currentColor", opacity: 0.2 });
const solid = (d) => svg("path", { d, fill: "currentColor" });
const drawn = (d, width = 2, dashes = null) => svg("path", { d, fill: "none", stroke: "currentColor", "stroke-width": width, "stroke-dasharray": dashes });
const written = (text) => svg("text", { x: 8, y: 12, fill: "currentColor", "text-anchor": "middle", "font-size": 11, "font-weight": 600 }, text);

/** By heading: the key of a sign's words, its colour, and its parts. */
const SIGNS = {
  "legend.drones": [
    ...Object.entries(TYPE_SHAPES).map(([type, shape]) => [`type.${type}`, "muted", solid(shape)]),
    ...DRONE_STATUSES.map((status) => [`status.${status}`, status, solid(circle(5))]),
    ["withheld.out", "failed", drawn(`${circle(7)}M3 3l10 10`)],
    ["legend.battery", "idle", drawn("M8 1a7 7 0 1 1-7 7")],
    ["legend.low", "failed", drawn("M8 1a7 7 0 0 1 7 7")],
    ["legend.heading", "busy", drawn("M-6 8h16", 1), solid("M14 3l7 5-7 5Z")],
    ["legend.number", "text", written("14")],
    ["legend.chosen", "accent", drawn(circle(7), 2.5)],
    ["legend.trouble", "critical", drawn(circle(7)), written("!")],
    ["legend.parked", "text", written("P 40")],
    ["legend.ofThem", "critical", written("!1 Ø2")],
  ],
  "orders": [
    ["legend.waiting", "pending", drawn(circle(4)), drawn("M12 8h10", 0.5)],
    ["legend.pickup", "in_flight", drawn(circle(4))],
    ["legend.destination", "in_flight", solid("M4 4h8v8h-8Z")],
    ["legend.eta", "in_flight", written("0:25")],
    ["leg.to_origin", "in_flight", drawn(LINE, 1.5, "1 5")],
    ["legend.later", "in_flight", drawn(LINE, 1, "3 5")],
    ["leg.to_destination", "in_flight", drawn(LINE, 1.5)],
    ["legend.route", "accent", written("A—B")],
  ],
  "legend.places": [
    ["legend.charge", "charging", drawn(circle(7.5), 1), solid(BOLT)],
    ["legend.closed", "map-label", drawn(circle(7.5), 1), solid(BOLT), drawn("M1 1l14 14")],
    ["legend.here", "charging", written("2/4")],
    ["legend.queue", "failed", written("‖3")],
    ["legend.coming", "map-label", written("+1")],
    ["no.fly", "map-zone-edge", tinted(BOX), drawn(BOX, 0.5)],
    ["legend.soon", "map-zone-edge", tinted(BOX), drawn(BOX, 1, "3 2")],
    ["no.fly.off", "map-label", drawn(BOX, 1, "3 2")],
    ["legend.zone", "map-line", drawn(BOX, 1)],
    ["legend.outside", "map-out", solid(BOX)],
    ["legend.river", "map-water", drawn(LINE, 4)],
    ["legend.park", "map-park", solid(BOX)],
    ["legend.road", "map-road", drawn(LINE, 3)],
    ["legend.wall", "map-wall", drawn(LINE, 2, "2 3")],
  ],
};

const OF_SKETCH = new Set(["legend.river", "legend.park", "legend.road", "legend.wall"]);

function item([key, colour, ...parts]) {
  const sign = svg("svg", { viewBox: "-8 -1 32 18", "aria-hidden": "true" }, ...parts);
  sign.style.color = `var(--${colour})`;
  return el("li", { class: OF_SKETCH.has(key) && "sketch" }, sign, el("span", { "data-i18n": key }));
}

export function fillLegend(root) {
  root.append(...Object.entries(SIGNS).map(([heading, signs]) => el("div", {}, el("h3", { "data-i18n": heading }), el("ul", {}, ...signs.map(item)))));
}
