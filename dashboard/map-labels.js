// Names on the map. A name that would cover an earlier one is left out.

const CHARS_MAX = 28;
const HEIGHT_PX = 15;

export class Labels {
  /** @param {CanvasRenderingContext2D} context @param {import("/dashboard/map.js").LiveMap} map */
  constructor(context, { camera, colour, font }) {
    Object.assign(this, { context, camera, colour, font, placed: [] });
  }

  /** Keeps names away from a sign with its middle at (x, y). */
  avoid(x, y, half) {
    this.placed.push({ x, y, half });
  }

  /** Writes a name with its middle at (middle, y), or as near as fits into the view. */
  add(name, middle, y, tone) {
    const { context, placed } = this;
    const letters = [...name];
    const text = letters.length > CHARS_MAX ? `${letters.slice(0, CHARS_MAX - 1).join("")}…` : name;
    context.font = `600 11px ${this.font}`;
    const half = context.measureText(text).width / 2 + 4;
    const x = Math.max(half, Math.min(this.camera.width - half, middle));
    if (placed.some((other) => Math.abs(other.x - x) < other.half + half && Math.abs(other.y - y) < HEIGHT_PX)) return;
    placed.push({ x, y, half });
    context.fillStyle = this.colour["map-halo"];
    context.beginPath();
    context.roundRect(x - half, y - HEIGHT_PX / 2, 2 * half, HEIGHT_PX, 4);
    context.fill();
    context.fillStyle = tone;
    context.fillText(text, x - half + 4, y + 4);
  }
}
