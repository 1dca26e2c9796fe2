// The no-fly zones on the map: hatched while drones avoid them, and only outlined otherwise.
//
// Thousands of corners take longer than a frame. So while the view moves, the last picture of them moves with it.

import { Labels } from "/dashboard/map-labels.js";

const HATCH_PX = 8; // distance of the lines
const DOT_PX = 3; // smaller zones are drawn as a dot of this size
const NAMED_FROM_PX = 48; // width of a zone
const QUICK_CORNERS = 2000; // so many are drawn anew in every frame
const REST_MS = 150; // the view is at rest after this time
const PICTURE_MAX_MS = 1000; // a view that never rests, as when it follows a drone, still gets new pictures

export class NoFlyLayer {
  constructor() {
    this.context = document.createElement("canvas").getContext("2d");
    this.forget();
  }

  /** The zones or the colours have changed. */
  forget() {
    this.picture = null;
    this.movedMs = Infinity;
  }

  /** Whether the map shows a moved picture, which should now be replaced. */
  get isDue() {
    return performance.now() - this.movedMs > REST_MS;
  }

  /** @param {CanvasRenderingContext2D} context @param {import("/dashboard/map.js").LiveMap} map */
  draw(context, map) {
    const { kx, ky, x0, y0, width, height, version } = map.camera;
    const isUsable = this.picture?.corners > QUICK_CORNERS && performance.now() - this.picture.atMs < PICTURE_MAX_MS;
    if (!isUsable || this.isDue) this.picture = { kx, ky, x0, y0, width, height, version, corners: this.paint(map), atMs: performance.now() };
    const { picture } = this;
    this.movedMs = picture.version === version ? Infinity : performance.now();
    const zoom = kx / picture.kx;
    context.drawImage(this.context.canvas, x0 - picture.x0 * zoom, y0 - picture.y0 * zoom, picture.width * zoom, picture.height * zoom);
  }

  /** Returns the number of corners drawn. */
  paint(map) {
    const { camera, city, colour, scale } = map;
    const { context } = this;
    Object.assign(context.canvas, { width: Math.max(1, Math.round(camera.width * scale)), height: Math.max(1, Math.round(camera.height * scale)) });
    context.scale(scale, scale);
    context.lineWidth = 1;
    const visible = city.noFly.filter(({ shape }) => shape.isInView(camera));
    const hatch = hatchOf(context, colour.failed, scale);
    let corners = 0;
    // One path for each zone, because in a common one overlaps would cancel out.
    for (const { shape, state } of visible.toSorted((a, b) => (a.state !== "off") - (b.state !== "off"))) {
      const { left, right, top, bottom } = shape.box(camera);
      const tone = state === "off" ? colour["map-label"] : colour.failed;
      if (Math.max(right - left, bottom - top) < DOT_PX) {
        context.fillStyle = tone;
        context.fillRect((left + right - DOT_PX) / 2, (top + bottom - DOT_PX) / 2, DOT_PX, DOT_PX);
        corners += 1;
        continue;
      }
      context.beginPath();
      corners += shape.trace(context, camera);
      context.fillStyle = hatch;
      if (state !== "off") context.fill("evenodd");
      context.strokeStyle = tone;
      context.lineWidth = visible.length > 100 ? 1 : 1.5;
      context.setLineDash(state === "active" ? [] : [5, 4]);
      context.stroke();
    }
    context.setLineDash([]);
    drawNames(context, map, visible);
    return corners;
  }
}

function hatchOf(context, tone, scale) {
  const side = Math.round(HATCH_PX * scale);
  const tile = Object.assign(document.createElement("canvas"), { width: side, height: side }).getContext("2d");
  Object.assign(tile, { strokeStyle: tone, lineWidth: scale, globalAlpha: 0.7 });
  for (const shift of [-side, 0, side]) {
    tile.moveTo(shift - 1, side + 1);
    tile.lineTo(shift + side + 1, -1);
  }
  tile.stroke();
  const pattern = context.createPattern(tile.canvas, "repeat");
  pattern.setTransform(new DOMMatrix().scale(1 / scale));
  return pattern;
}

function drawNames(context, map, visible) {
  const { camera, colour } = map;
  const labels = new Labels(context, map);
  for (const { name, shape, state } of visible.toSorted((a, b) => b.shape.size - a.shape.size)) {
    const { left, right, top, bottom } = shape.box(camera);
    if (!name || right - left < NAMED_FROM_PX) continue;
    const x = (Math.max(0, left) + Math.min(camera.width, right)) / 2;
    // The middle may lie in a hole or a bay.
    const heights = [0.5, 0.3, 0.7, 0.1, 0.9].map((part) => Math.max(0, top) * (1 - part) + Math.min(camera.height, bottom) * part);
    const y = heights.find((height) => shape.covers(camera.placeAt(x, height)));
    if (y !== undefined) labels.add(name, x, y, state === "off" ? colour["map-label"] : colour.failed);
  }
}
