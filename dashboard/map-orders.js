// The layer of the map that changes a few times a second: charge points, parked drones, orders, and the selected route.

import { count } from "/dashboard/format.js";
import { Labels } from "/dashboard/map-labels.js";
import { isStanding } from "/dashboard/map-parking.js";

export const CHARGE_PX = 10; // radius of a charge point's symbol
const CHARGERS_MAX = 60; // with more in view, those without drones are dots
const DOT_PX = 5;
const ABOVE_PX = 19; // from a symbol to the middle of the plate over it
const PLATE_PX = { wide: 32, high: 16 }; // the room of a short count
const NAMES_FROM_PX = 420; // a narrower map names chargers only when zoomed in
const PIN_PX = 9;
const LINES_MAX = 150; // more lines than this hide the city

/** @typedef {import("/dashboard/map.js").LiveMap} LiveMap */

/** @param {CanvasRenderingContext2D} context @param {LiveMap} map */
export function drawOrders(context, map) {
  outlineZone(context, map, map.tip.zones[0], "map-zone-edge", 2);
  outlineZone(context, map, map.noFlyZone(map.selected.nofly), "accent", 3);
  if (map.showsOrders) drawOpen(context, map);
  drawChargers(context, map);
  drawRoute(context, map, map.draft ? [map.draft.origin, map.draft.destination] : map.selected.route);
}

function outlineZone(context, map, zone, tone, width) {
  if (!zone) return;
  context.strokeStyle = map.colour[tone];
  context.lineWidth = width;
  context.lineJoin = "round";
  context.beginPath();
  zone.shape.trace(context, map.camera);
  context.stroke();
}

function drawChargers(context, map) {
  const { camera, colour } = map;
  const visible = chargePoints(map).map((point) => ({ ...point, x: camera.x(point.charger.pos.lon), y: camera.y(point.charger.pos.lat) }))
    .filter((point) => isInView(camera, point));
  const labels = new Labels(context, map);
  for (const point of visible) {
    const { charger, here, waiting, parked, coming, x, y } = point;
    if (visible.length > CHARGERS_MAX && !(here.length + waiting.length + parked.length + coming.length) && charger.id !== map.selected.charge) {
      context.fillStyle = toneOf(charger, colour);
      context.fillRect(x - DOT_PX / 2, y - DOT_PX / 2, DOT_PX, DOT_PX);
      continue;
    }
    drawCharge(context, map, point);
    labels.avoid(x, y, CHARGE_PX);
  }
  drawCrowds(context, map, labels);
  if (visible.length > CHARGERS_MAX || camera.width * camera.zoom < NAMES_FROM_PX) return;
  for (const { charger, x, y } of visible) {
    const crowd = map.crowds.find((one) => one.charger === charger);
    if (charger.name) labels.add(charger.name, x, y - (crowd ? heightOf(crowd) + PLATE_PX.high : ABOVE_PX), toneOf(charger, colour));
  }
}

const isInView = (camera, { x, y }) => x > -CHARGE_PX && y > -CHARGE_PX && x < camera.width + CHARGE_PX && y < camera.height + CHARGE_PX;
const toneOf = (charger, colour) => (charger.isClosed ? colour["map-label"] : colour.charging);
/** A drone's picture needs more room than a charger's symbol. */
const heightOf = (crowd) => ABOVE_PX + (crowd.hasSelected || !crowd.charger ? 9 : 0);

/** The numbers of drones that stand (P), are in trouble (!) and are out of service (Ø). Counts that would cover each other are added. */
function drawCrowds(context, map, labels) {
  const { camera, colour } = map;
  const plates = [];
  for (const crowd of map.crowds) {
    const [x, y] = [camera.x(crowd.lon), camera.y(crowd.lat)];
    if (!isInView(camera, { x, y })) continue;
    const near = plates.find((plate) => Math.abs(plate.x - x) < PLATE_PX.wide && Math.abs(plate.y - y) < PLATE_PX.high);
    if (near) for (const number of ["drones", "troubled", "critical", "out"]) near[number] += crowd[number];
    else plates.push({ ...crowd, x, y });
  }
  for (const plate of plates) {
    const numbers = [["P ", plate.drones], ["!", plate.troubled], ["Ø", plate.out]].filter(([, number]) => number);
    const said = numbers.map(([sign, number]) => [sign + count(number), colour["map-halo"]]);
    const y = Math.max(PLATE_PX.high / 2, plate.y - heightOf(plate));
    labels.avoid(plate.x, y, drawLabel(context, map, plate.x, y - 7, said, plate.critical ? "critical" : plate.troubled ? "warning" : "text") / 2);
  }
}

/** The way of one order from A to B. A draft may lack either end. */
function drawRoute(context, { camera, colour, font, draft, selected }, places) {
  context.strokeStyle = colour.accent;
  context.lineWidth = 2.5;
  context.beginPath();
  for (const place of places) if (place) context.lineTo(camera.x(place.lon), camera.y(place.lat));
  if (draft || !selected.hasNoWay) context.stroke();
  context.font = `700 11px ${font}`;
  for (const [letter, place] of [["A", places[0]], ["B", places.at(-1)]]) {
    if (!place) continue;
    const [x, y] = [camera.x(place.lon), camera.y(place.lat)];
    context.fillStyle = colour.accent;
    context.beginPath();
    context.arc(x, y, PIN_PX, 0, 2 * Math.PI);
    context.fill();
    context.fillStyle = colour["map-halo"];
    context.fillText(letter, x - context.measureText(letter).width / 2, y + 4);
  }
}

function drawOpen(context, map) {
  const { camera, colour, scene } = map;
  const visible = [];
  const { width, height } = camera;
  for (const order of scene.open.values()) {
    const x = camera.x(order.origin.lon);
    const y = camera.y(order.origin.lat);
    const toX = camera.x(order.destination.lon);
    const toY = camera.y(order.destination.lat);
    if (Math.max(x, toX) < 0 || Math.min(x, toX) > width || Math.max(y, toY) < 0 || Math.min(y, toY) > height) continue;
    visible.push({ order, x, y, toX, toY });
  }
  const many = visible.length > LINES_MAX;
  if (!many) drawWays(context, map, visible);
  const size = many ? 2.5 : 4;
  for (const tone of many ? ["pending"] : ["pending", "in_flight"]) {
    const isPending = tone === "pending";
    context.fillStyle = colour["map-halo"];
    context.strokeStyle = colour[tone];
    context.lineWidth = many ? 1.25 : 2;
    context.beginPath();
    for (const { order, x, y } of visible) {
      if (isPending !== (order.status === "pending") || order.leg === "to_destination") continue;
      context.moveTo(x + size, y);
      context.arc(x, y, size, 0, 2 * Math.PI);
    }
    context.fill();
    context.stroke();
    if (isPending) continue;
    context.fillStyle = colour[tone];
    for (const { order, toX, toY } of visible) if (order.status !== "pending") context.fillRect(toX - size + 0.5, toY - size + 0.5, size * 2 - 1, size * 2 - 1);
  }
}

/** Lines from origins to destinations. */
function drawWays(context, { camera, colour, ways }, visible) {
  const line = (dash, alpha, tone, chosen) => {
    context.setLineDash(dash);
    context.globalAlpha = alpha;
    context.lineWidth = 1;
    context.strokeStyle = colour[tone];
    context.beginPath();
    for (const way of visible) {
      if (!chosen(way.order)) continue;
      context.moveTo(way.x, way.y);
      for (const { lat, lon } of ways.ofOrder(way.order) ?? []) context.lineTo(camera.x(lon), camera.y(lat));
    }
    context.stroke();
  };
  line([], 0.16, "pending", (order) => order.status === "pending");
  line([3, 5], 0.4, "in_flight", (order) => order.status !== "pending" && order.leg !== "to_destination");
  context.setLineDash([]);
  context.globalAlpha = 1;
}

/**
 * Every charge point with the drones that charge there, that wait there for a slot (sorted by turn), that are parked
 * there, and that are on their way to it.
 * @param {LiveMap} map
 */
export function chargePoints({ city, chargers, scene }) {
  const byCharger = new Map(chargers.map((charger) => [charger, { charger, here: [], waiting: [], parked: [], coming: [] }]));
  const open = chargers.filter(({ isClosed }) => !isClosed);
  for (const drone of chargers.length ? scene.drones.values() : []) {
    const { status, at_charge, pos, charge_at, charge_queue } = drone;
    if (!pos) continue;
    if ((status !== "charging" && status !== "retiring") || (isStanding(drone) && !at_charge)) {
      if (isStanding(drone)) byCharger.get(city.chargerAt(pos))?.parked.push(drone);
      continue;
    }
    const target = at_charge ? pos : (charge_at ?? pos);
    const point = byCharger.get(city.chargerAt(target) ?? (at_charge ? undefined : city.nearestCharger(target, open)));
    point?.[!at_charge ? "coming" : charge_queue > 0 ? "waiting" : "here"].push(drone);
  }
  const points = [...byCharger.values()];
  for (const { waiting } of points) waiting.sort((a, b) => a.charge_queue - b.charge_queue);
  return points;
}

/** The symbol of a charge point, with the numbers of drones that charge, wait (‖) and approach (+). A closed one is struck out. */
function drawCharge(context, { colour, font, selected }, { charger, x, y, here, waiting, coming }) {
  context.fillStyle = colour["map-halo"];
  context.strokeStyle = selected.charge === charger.id ? colour.accent : toneOf(charger, colour);
  context.lineWidth = selected.charge === charger.id ? 3 : 1.5;
  context.beginPath();
  context.arc(x, y, CHARGE_PX, 0, 2 * Math.PI);
  context.fill();
  context.stroke();
  context.fillStyle = toneOf(charger, colour);
  context.beginPath();
  for (const [dx, dy] of [[1, -6.5], [-4, 1.5], [-0.4, 1.5], [-1, 6.5], [4, -1.5], [0.4, -1.5]]) context.lineTo(x + dx, y + dy);
  context.fill();
  if (charger.isClosed) {
    context.strokeStyle = colour.failed;
    context.lineWidth = 2.5;
    context.beginPath();
    context.moveTo(x - CHARGE_PX, y - CHARGE_PX);
    context.lineTo(x + CHARGE_PX, y + CHARGE_PX);
    context.stroke();
  }
  const parts = [[charger.slots ? `${here.length}/${charger.slots}` : String(here.length), colour.charging], [`‖${waiting.length}`, colour.failed], [`+${coming.length}`, colour["map-label"]]];
  const said = parts.filter((_, index) => [here, waiting, coming][index].length || (index === 0 && !charger.isClosed && (charger.slots || waiting.length + coming.length)));
  if (said.length) drawLabel(context, { colour, font }, x, y + 12, said);
}

/** Words on a small plate. `x` is its middle, `top` its upper edge. Returns its width. @param {[string, string][]} said words and their colours */
function drawLabel(context, { colour, font }, x, top, said, ground = "map-halo") {
  context.font = `600 11px ${font}`;
  const widths = said.map(([words]) => context.measureText(words).width);
  const width = widths.reduce((sum, wide) => sum + wide + 4, 6);
  context.fillStyle = colour[ground];
  context.beginPath();
  context.roundRect(x - width / 2, top, width, 15, 7);
  context.fill();
  let left = x - width / 2 + 5;
  said.forEach(([words, tone], index) => {
    context.fillStyle = tone;
    context.fillText(words, left, top + 11);
    left += widths[index] + 4;
  });
  return width;
}
