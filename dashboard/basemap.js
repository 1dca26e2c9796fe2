// The static layer of the map: the city, the zones and the scale. It is drawn again only when the view changes.

import { zoneName } from "/dashboard/i18n.js";
import { PARKS, PLACES, RIVERS, ROADS, WALLS } from "/dashboard/rome.js";

const RIVER_KM = 0.16; // wider than in reality, so that it looks like a river
const RIVER_MIN_PX = 2.5;
const ROAD_PX = { 1: 3, 2: 1.5 };
const SCALE_KM = [0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500];
const SCALE_MAX_PX = 120;
const TILES_VEIL = { light: 0.4, dark: 0.72 }; // opacity of the background colour over tiles, most of which are made for light pages
const SKETCH_OVER_TILES = 0.25;

/** A smooth line through points [lat, lon]. */
function path(context, camera, points, isRing = false) {
  const at = points.map(([lat, lon]) => [camera.x(lon), camera.y(lat)]);
  if (isRing) at.push(at[0]);
  context.moveTo(...at[0]);
  for (let index = 1; index < at.length - 1; index += 1) {
    const [x, y] = at[index];
    const [nextX, nextY] = at[index + 1];
    context.quadraticCurveTo(x, y, (x + nextX) / 2, (y + nextY) / 2);
  }
  context.lineTo(...at.at(-1));
}

/** @param {CanvasRenderingContext2D} context @param {import("/dashboard/map.js").LiveMap} map */
export function drawBase(context, map) {
  const { camera, colour, font, city, tiles, scale } = map;
  context.fillStyle = colour["map-bg"];
  context.fillRect(0, 0, camera.width, camera.height);
  if (!city) return;
  const isTiled = tiles.draw(context, camera, scale);
  if (isTiled) {
    // Drones and orders must stand out from any tiles, in both colour schemes.
    context.globalAlpha = matchMedia("(prefers-color-scheme: dark)").matches ? TILES_VEIL.dark : TILES_VEIL.light;
    context.fillRect(0, 0, camera.width, camera.height);
    context.globalAlpha = SKETCH_OVER_TILES;
  }
  if (city.isRome) drawSketch(context, camera, colour);
  context.globalAlpha = 1;
  if (map.showsFleet) drawCells(context, camera, colour, font, city);
  drawArea(context, camera, colour, city);
  if (city.noFly.length) map.noFly.draw(context, map);
  if (city.isRome && !isTiled) drawPlaces(context, camera, colour, font);
  if (isTiled && tiles.by) drawBy(context, camera, colour, font, tiles.by);
  drawScale(context, camera, colour, font);
}

function drawSketch(context, camera, colour) {
  const grow = Math.sqrt(camera.zoom);
  context.lineJoin = context.lineCap = "round";

  context.fillStyle = colour["map-park"];
  context.beginPath();
  for (const park of PARKS) path(context, camera, park, true);
  context.fill();

  for (const rank of [2, 1]) {
    context.strokeStyle = colour["map-road"];
    context.lineWidth = ROAD_PX[rank] * grow;
    context.beginPath();
    for (const road of ROADS) if (road.rank === rank) path(context, camera, road.points);
    context.stroke();
  }
  context.strokeStyle = colour["map-wall"];
  context.lineWidth = 1.5 * grow;
  context.setLineDash([1, 3.5 * grow]);
  context.beginPath();
  path(context, camera, WALLS);
  context.stroke();
  context.setLineDash([]);

  context.strokeStyle = colour["map-water"];
  for (const river of RIVERS) {
    context.lineWidth = Math.max(RIVER_MIN_PX, RIVER_KM * camera.perKm * river.width);
    context.beginPath();
    path(context, camera, river.points);
    context.stroke();
  }
}

function addRectangle(context, camera, bounds) {
  context.rect(camera.x(bounds.lon_min), camera.y(bounds.lat_max), (bounds.lon_max - bounds.lon_min) * camera.kx, (bounds.lat_min - bounds.lat_max) * camera.ky);
}

function drawCells(context, camera, colour, font, { bounds, cells }) {
  context.strokeStyle = colour["map-line"];
  context.lineWidth = 1;
  context.beginPath();
  for (const cell of cells) addRectangle(context, camera, cell.bounds);
  context.stroke();
  if (cells.length * 90 > (bounds.lon_max - bounds.lon_min) * camera.kx * 1.5) return; // names would cover each other
  context.font = `600 11px ${font}`;
  context.fillStyle = colour["map-label"];
  for (const cell of cells) context.fillText(zoneName(cell), camera.x(cell.bounds.lon_min) + 8, camera.y(cell.bounds.lat_max) + 18);
}

/** Dims the map outside of the served area, and outlines an area of the city's own. */
function drawArea(context, camera, colour, { bounds, area }) {
  const outline = new Path2D();
  if (!area.length) addRectangle(outline, camera, bounds);
  for (const shape of area) if (shape.isInView(camera)) shape.trace(outline, camera);
  const outside = new Path2D(outline);
  outside.rect(0, 0, camera.width, camera.height);
  context.fillStyle = colour["map-out"];
  context.fill(outside, "evenodd");
  if (!area.length) return;
  context.strokeStyle = colour["map-label"];
  context.lineWidth = 1.5;
  context.lineJoin = "bevel";
  context.stroke(outline);
}

function drawPlaces(context, camera, colour, font) {
  const isSmall = camera.width < 480;
  context.font = `italic 11px ${font}`;
  context.textAlign = "center";
  context.lineWidth = 3;
  context.strokeStyle = colour["map-bg"];
  context.fillStyle = colour["map-place"];
  for (const { name, at: [lat, lon], zoom } of PLACES) {
    if (camera.zoom < zoom || (isSmall && camera.zoom < zoom * 1.6)) continue;
    context.strokeText(name, camera.x(lon), camera.y(lat));
    context.fillText(name, camera.x(lon), camera.y(lat));
  }
  context.textAlign = "start";
}

/** The attribution of the tiles. */
function drawBy(context, camera, colour, font, by) {
  context.font = `11px ${font}`;
  context.textAlign = "right";
  context.lineWidth = 3;
  context.strokeStyle = colour["map-bg"];
  context.fillStyle = colour["map-label"];
  context.strokeText(by, camera.width - 14, camera.height - 36, camera.width - 90);
  context.fillText(by, camera.width - 14, camera.height - 36, camera.width - 90);
  context.textAlign = "start";
}

function drawScale(context, camera, colour, font) {
  const km = SCALE_KM.findLast((length) => length * camera.perKm <= SCALE_MAX_PX) ?? SCALE_KM[0];
  const right = camera.width - 14;
  const left = right - km * camera.perKm;
  const y = camera.height - 14;
  context.strokeStyle = context.fillStyle = colour["map-label"];
  context.lineWidth = 1.5;
  context.beginPath();
  context.moveTo(left, y - 4);
  context.lineTo(left, y);
  context.lineTo(right, y);
  context.lineTo(right, y - 4);
  context.stroke();
  context.font = `11px ${font}`;
  context.textAlign = "right";
  context.fillText(km < 1 ? `${km * 1000} m` : `${km} km`, right - 4, y - 5);
  context.textAlign = "start";
}
