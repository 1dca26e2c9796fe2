// The no-fly zones on the map: tinted while drones avoid them, and only outlined otherwise. Names are in map-zone-tip.js.
//
// Thousands of corners take longer than a frame. So while the view moves, the last picture of them moves with it.

const OPACITY = 0.4; // of the whole picture, so that overlapping zones are no darker than one
const DOT_PX = 3; // smaller zones are drawn as a dot of this size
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
    context.globalAlpha = OPACITY;
    context.drawImage(this.context.canvas, x0 - picture.x0 * zoom, y0 - picture.y0 * zoom, picture.width * zoom, picture.height * zoom);
    context.globalAlpha = 1;
  }

  /** Returns the number of corners drawn. */
  paint(map) {
    const { camera, city, colour, scale } = map;
    const { context } = this;
    Object.assign(context.canvas, { width: Math.max(1, Math.round(camera.width * scale)), height: Math.max(1, Math.round(camera.height * scale)) });
    context.scale(scale, scale);
    context.lineJoin = "bevel";
    const visible = Map.groupBy(city.noFly.filter(({ shape }) => shape.isInView(camera)), ({ state }) => state);
    let corners = 0;
    for (const state of ["off", "soon", "active"]) {
      const isAvoided = state !== "off";
      context.strokeStyle = context.fillStyle = colour[isAvoided ? "map-zone-edge" : "map-label"];
      context.lineWidth = isAvoided ? 2 : 1;
      context.setLineDash(state === "active" ? [] : [5, 4]);
      // One path for each zone, because in a common one overlaps would cancel out.
      const paths = [];
      for (const { shape } of visible.get(state) ?? []) {
        const { left, right, top, bottom } = shape.box(camera);
        if (Math.max(right - left, bottom - top) < DOT_PX) {
          context.fillRect((left + right - DOT_PX) / 2, (top + bottom - DOT_PX) / 2, DOT_PX, DOT_PX);
          corners += 1;
          continue;
        }
        const path = new Path2D();
        corners += shape.trace(path, camera);
        context.stroke(path);
        paths.push(path);
      }
      // Filling last covers the edges within other zones, and leaves the outline of the closed airspace.
      context.fillStyle = colour["map-zone"];
      if (isAvoided) for (const path of paths) context.fill(path, "evenodd");
    }
    return corners;
  }
}
