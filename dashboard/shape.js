// A polygon with holes, in degrees: tests of places and lines, and a path for the canvas with no more detail than is visible.

export const KM_PER_DEGREE = 111.195;
const DETAIL_PX = 1.5; // corners closer than this to the last one are not drawn
const OFF_VIEW_PX = 4; // beyond the width of any outline
const EDGE_DEG = 1e-8; // about a millimetre

/** The longitude that means the same, and is nearest to `near`. So an area may lie across longitude 180°. */
export const lonNear = (lon, near) => lon + 360 * Math.round((near - lon) / 360);

/** How much shorter a degree of longitude is than one of latitude. */
export const squeezeAt = (lat) => Math.cos((lat * Math.PI) / 180);

/** Positive if (x, y) is left of the line from a to b, negative if right. */
const side = (ax, ay, bx, by, x, y) => (bx - ax) * (y - ay) - (by - ay) * (x - ax);

export class Shape {
  /** @param {{vertices: object[], holes?: object[][]}} polygon @param {number} near a longitude of the city */
  constructor({ vertices, holes = [] }, near) {
    this.near = near;
    /** Longitudes and latitudes in turn. */
    this.rings = [vertices, ...holes].map((ring) => Float64Array.from(ring.flatMap(({ lat, lon }) => [lonNear(lon, near), lat])));
    [this.west, this.east, this.south, this.north] = [Infinity, -Infinity, Infinity, -Infinity];
    const [outer] = this.rings;
    for (let at = 0; at < outer.length; at += 2) {
      this.west = Math.min(this.west, outer[at]);
      this.east = Math.max(this.east, outer[at]);
      this.south = Math.min(this.south, outer[at + 1]);
      this.north = Math.max(this.north, outer[at + 1]);
    }
    this.size = (this.east - this.west) * (this.north - this.south);
  }

  /** Whether `test` holds for any edge, given as longitude and latitude of both ends. */
  someEdge(test) {
    return this.rings.some((ring) => {
      for (let at = 0, last = ring.length - 2; at < ring.length; last = at, at += 2) {
        if (test(ring[last], ring[last + 1], ring[at], ring[at + 1])) return true;
      }
      return false;
    });
  }

  /** Whether the place is inside, or on an edge. */
  covers({ lat: y, lon }) {
    const x = lonNear(lon, this.near);
    if (x < this.west || x > this.east || y < this.south || y > this.north) return false;
    let isInside = false;
    const isOnEdge = this.someEdge((ax, ay, bx, by) => {
      const left = side(ax, ay, bx, by, x, y);
      if (ay > y !== by > y && left > 0 === by > ay) isInside = !isInside;
      return (x - ax) * (x - bx) + (y - ay) * (y - by) <= 0 && Math.abs(left) <= EDGE_DEG * Math.hypot(bx - ax, by - ay);
    });
    return isInside || isOnEdge;
  }

  /** Whether the straight line between two places meets an edge. */
  isCrossed(from, to) {
    const [px, py, qx, qy] = [lonNear(from.lon, this.near), from.lat, lonNear(to.lon, this.near), to.lat];
    if (Math.max(px, qx) < this.west || Math.min(px, qx) > this.east || Math.max(py, qy) < this.south || Math.min(py, qy) > this.north) return false;
    return this.someEdge((ax, ay, bx, by) =>
      side(px, py, qx, qy, ax, ay) > 0 !== side(px, py, qx, qy, bx, by) > 0 && side(ax, ay, bx, by, px, py) > 0 !== side(ax, ay, bx, by, qx, qy) > 0);
  }

  /** The rectangle around it, in the camera's pixels. */
  box({ kx, ky, x0, y0 }) {
    return { left: this.west * kx + x0, right: this.east * kx + x0, top: this.north * ky + y0, bottom: this.south * ky + y0 };
  }

  isInView(camera) {
    const { left, right, top, bottom } = this.box(camera);
    return right >= 0 && bottom >= 0 && left <= camera.width && top <= camera.height;
  }

  /** Adds its rings to a path, which is to be filled by the rule `evenodd`. Returns the number of corners added. */
  trace(path, camera) {
    return this.rings.reduce((corners, ring) => corners + traceRing(path, camera, ring), 0);
  }
}

function traceRing(path, { kx, ky, x0, y0, width, height }, ring) {
  /** A bit for each side of the view beyond which a corner lies. */
  const beyond = (at) => {
    const x = ring[at] * kx + x0;
    const y = ring[at + 1] * ky + y0;
    return (x < -OFF_VIEW_PX) | ((x > width + OFF_VIEW_PX) << 1) | ((y < -OFF_VIEW_PX) << 2) | ((y > height + OFF_VIEW_PX) << 3);
  };
  let last = 0;
  let corners = 1;
  path.moveTo(ring[0] * kx + x0, ring[1] * ky + y0);
  for (let at = 2; at < ring.length; at += 2) {
    const isNear = Math.abs((ring[at] - ring[last]) * kx) < DETAIL_PX && Math.abs((ring[at + 1] - ring[last + 1]) * ky) < DETAIL_PX;
    if (isNear || beyond(last) & beyond(at) & beyond((at + 2) % ring.length)) continue;
    path.lineTo(ring[at] * kx + x0, ring[at + 1] * ky + y0);
    last = at;
    corners += 1;
  }
  path.closePath();
  return corners;
}
