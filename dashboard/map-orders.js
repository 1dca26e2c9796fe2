// The layer of the map that changes a few times a second: charge points, parked drones, orders, and the selected route.

import { count } from "/dashboard/format.js";

export const CHARGE_PX = 10; // radius of a charge point's symbol
export const AT_CHARGE_DEG = 0.0006;
const PIN_PX = 9;
const LINES_MAX = 150; // more lines than this hide the city

/** @typedef {import("/dashboard/map.js").LiveMap} LiveMap */

/** @param {CanvasRenderingContext2D} context @param {LiveMap} map */
export function drawOrders(context, map) {
  if (map.zones) for (const point of chargePoints(map.zones, map.scene.drones)) drawCharge(context, map, point);
  for (const crowd of map.crowds) drawLabel(context, map, map.camera.x(crowd.lon), map.camera.y(crowd.lat) - 27, [[`P ${count(crowd.count)}`, map.colour["map-label"]]]);
  if (map.showsOrders) drawOpen(context, map);
  drawRoute(context, map, map.draft ? [map.draft.origin, map.draft.destination] : map.selected.route);
}

/** The way of one order from A to B. A draft may lack either end. */
function drawRoute(context, { camera, colour, font }, places) {
  context.strokeStyle = colour.accent;
  context.lineWidth = 2.5;
  context.beginPath();
  for (const place of places) if (place) context.lineTo(camera.x(place.lon), camera.y(place.lat));
  context.stroke();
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
function drawWays(context, { colour }, visible) {
  const line = (dash, alpha, tone, chosen) => {
    context.setLineDash(dash);
    context.globalAlpha = alpha;
    context.lineWidth = 1;
    context.strokeStyle = colour[tone];
    context.beginPath();
    for (const way of visible) {
      if (!chosen(way.order)) continue;
      context.moveTo(way.x, way.y);
      context.lineTo(way.toX, way.toY);
    }
    context.stroke();
  };
  line([], 0.16, "pending", (order) => order.status === "pending");
  line([3, 5], 0.4, "in_flight", (order) => order.status !== "pending" && order.leg !== "to_destination");
  context.setLineDash([]);
  context.globalAlpha = 1;
}

/**
 * Every charge point with the drones that charge there, that wait there for a slot (sorted by turn), and that
 * are on their way to it.
 * @param {any} zones answer of GET /zones @param {Map<string, any>} drones
 */
export function chargePoints(zones, drones) {
  const points = zones.zones.map((zone) => ({ zone, charge: zone.charge, here: [], waiting: [], coming: [] }));
  const far = ({ charge: { lat, lon } }, pos) => (lat - pos.lat) ** 2 + ((lon - pos.lon) * 0.744) ** 2;
  for (const drone of drones.values()) {
    const { status, at_charge, pos, charge_at, charge_queue } = drone;
    if ((status !== "charging" && status !== "retiring") || !pos) continue;
    const target = at_charge ? pos : (charge_at ?? pos);
    let best = points[0];
    for (const point of points) if (far(point, target) < far(best, target)) best = point;
    if (!best) break;
    if (!at_charge) best.coming.push(drone);
    else if (Math.abs(pos.lat - best.charge.lat) < AT_CHARGE_DEG && Math.abs(pos.lon - best.charge.lon) < AT_CHARGE_DEG) {
      (charge_queue > 0 ? best.waiting : best.here).push(drone);
    }
  }
  for (const { waiting } of points) waiting.sort((a, b) => a.charge_queue - b.charge_queue);
  return points;
}

/** The symbol of a charge point, with the numbers of drones that charge, wait (‖) and approach (+). */
function drawCharge(context, { colour, camera, font, selected }, { zone, charge, here, waiting, coming }) {
  const x = camera.x(charge.lon);
  const y = camera.y(charge.lat);
  context.fillStyle = colour["map-halo"];
  context.strokeStyle = selected.charge === zone.name ? colour.accent : colour.charging;
  context.lineWidth = selected.charge === zone.name ? 3 : 1.5;
  context.beginPath();
  context.arc(x, y, CHARGE_PX, 0, 2 * Math.PI);
  context.fill();
  context.stroke();
  context.fillStyle = colour.charging;
  context.beginPath();
  for (const [dx, dy] of [[1, -6.5], [-4, 1.5], [-0.4, 1.5], [-1, 6.5], [4, -1.5], [0.4, -1.5]]) context.lineTo(x + dx, y + dy);
  context.fill();
  const parts = [[String(here.length), colour.charging], [`‖${waiting.length}`, colour.failed], [`+${coming.length}`, colour["map-label"]]];
  const said = parts.filter((_, index) => [here, waiting, coming][index].length || (index === 0 && waiting.length + coming.length));
  if (said.length) drawLabel(context, { colour, font }, x, y + 12, said);
}

/** Words on a small plate. `x` is its middle, `top` its upper edge. @param {[string, string][]} said words and their colours */
function drawLabel(context, { colour, font }, x, top, said) {
  context.font = `600 11px ${font}`;
  const widths = said.map(([words]) => context.measureText(words).width);
  const width = widths.reduce((sum, wide) => sum + wide + 4, 6);
  context.fillStyle = colour["map-halo"];
  context.beginPath();
  context.roundRect(x - width / 2, top, width, 15, 7);
  context.fill();
  let left = x - width / 2 + 5;
  said.forEach(([words, tone], index) => {
    context.fillStyle = tone;
    context.fillText(words, left, top + 11);
    left += widths[index] + 4;
  });
}
